// Completes the changes of a visitor whose page is closed or offline.
//
// A change is stored when its call begins, and removed when its outcome is known. At first only its
// own page sends it, under any key and in any batch, and stores that key before each attempt. It
// becomes *shared* when the page is left, or when the time of the call is over. From then on any page
// of the same user may send it, but only under the stored key. So no lock is needed.
//
// If the user changes during the call, the page cannot show them a failure. The change then stays
// stored for their return, unless the state machine has decided.

import { TallyError } from '../errors.js'
import { isPrivileged } from '../identity/token.js'
import { inPage } from '../runtime.js'
import { pause } from '../scope.js'
import { isRefused } from '../transport/request.js'
import { batchRequest, byCaller, singleRequest } from './change.js'
import { load, loadAll, remove, save } from './stored.js'
import { mintUUIDv7 } from './uuidv7.js'

/**
 * @typedef {import('./change.js').Operation} Operation
 * @typedef {import('../identity/credentials.js').Identity} Identity
 * @typedef {import('./stored.js').Stored} Stored
 * @typedef {import('../scope.js').Scope} Scope
 *
 * What the attempts of a request tell the storage.
 * @typedef {object} Journal
 * @property {boolean} shared another page may send the request, too
 * @property {string} [key] which the request must have
 * @property {(key: string) => void} sending called before each attempt
 * @property {() => void} refused called when the request has changed nothing, and never will
 */

const CHANGES_MAX = 200
const AGE_MAX_MS = 86_400_000
// How long a change stays with its page after the time of its call. Timers of hidden tabs are late.
const GRACE_MS = 2000
const RETRY_MS = 5000

/** A stored change, while its call runs. It is the journal of the request that has only this change. */
export class Entry {
  #stored
  #saved = false
  #left = false
  #ended = false
  #lent = false
  #signedOut = false

  /** @param {Stored} stored */
  constructor(stored) {
    this.#stored = stored
  }

  get id() {
    return this.#stored.id
  }

  get madeMs() {
    return this.#stored.madeMs
  }

  get owner() {
    return this.#stored.owner
  }

  get operations() {
    return this.#stored.operations
  }

  get shared() {
    // This page stops treating it as its own well before another page may send it.
    return (this.#lent ||= this.#saved && (this.#left || Date.now() > this.#stored.ownedMs - GRACE_MS / 2))
  }

  /** True if it is stored, and its user has signed out since the call began. */
  get orphaned() {
    return this.#saved && this.#signedOut
  }

  get key() {
    return this.shared ? this.#stored.key : undefined
  }

  /** @param {Partial<Stored>} fields */
  update(fields) {
    if (this.#ended) return
    Object.assign(this.#stored, fields)
    if (this.#saved && !load(this.id)) return // another page has completed it
    if (this.#stored.owner !== '') this.#saved = save(this.#stored) || this.shared
  }

  /**
   * @param {Identity} identity that sends the change
   * @param {boolean} isGuest
   */
  bind(identity, isGuest) {
    const owner = ownerOf(identity)
    const same = this.#stored.owner === null ? isGuest : this.#stored.owner === owner
    if (this.shared && !same) throw new TallyError('aborted', 'the user has changed')
    this.#signedOut = false
    if (owner === '') this.end()
    else this.update({ owner })
  }

  signOut() {
    this.#signedOut = true
  }

  /** Lets other pages send it at once. */
  leave() {
    this.#left = true
    this.update({ ownedMs: 0 })
  }

  /** @param {string} key */
  sending(key) {
    if (key !== this.#stored.key) this.update({ key })
  }

  refused() {}

  /** @param {boolean} [unknown] keeps it, so that it is sent later */
  end(unknown) {
    if (unknown) this.update({ ownedMs: 0, told: true })
    else remove(this.id)
    this.#ended = true
  }
}

/**
 * Returns the journal of a batch that combines changes.
 *
 * @param {(Entry | undefined)[]} entries
 * @param {Operation[]} operations one for each
 * @returns {Journal | undefined}
 */
export function journalOf(entries, operations) {
  if (!entries.some(Boolean)) return undefined
  /** @type {string | undefined} */
  let last
  return {
    get shared() {
      return entries.some((entry) => entry?.shared)
    },
    sending(key) {
      if (key !== last) entries.forEach((entry, place) => entry?.update({ batch: { key, operations, place } }))
      last = key
    },
    refused: () => entries.forEach((entry) => entry?.update({ batch: undefined })),
  }
}

export class Outbox {
  #session
  /** @type {Map<string, Entry>} those whose calls run in this client, by ID */
  #running = new Map()
  /** @type {Map<Operation[], Promise<void>>} calls that wait for stored changes, and keep their order */
  #held = new Map()
  #lastMs = 0
  /** @type {Promise<boolean> | undefined} the stored change that is being sent; true if it has been settled */
  #sending
  /** @type {AbortController | undefined} ends the pause of the loop; missing without a loop */
  #rest

  /** @param {import('../session.js').Session} session */
  constructor(session) {
    this.#session = session
    if (!inPage()) return
    session.changes.on('hide', () => this.#running.forEach((entry) => entry.leave()))
    session.changes.on('user', ({ data }) => data.another && this.#running.forEach((entry) => entry.signOut()))
    for (const name of ['user', 'wake', 'storage', 'end']) session.changes.on(name, () => this.#start())
    this.#start()
  }

  /**
   * Stores a change, if it is one that a visitor makes.
   *
   * @param {Operation[]} operations
   * @param {boolean} single
   * @param {Scope} scope of its call
   */
  add(operations, single, scope) {
    if (!inPage() || !operations.every(isOfVisitor)) return undefined
    const { credentials, endpoints, clock, suspended } = this.#session
    const all = loadAll()
    if (all.length >= CHANGES_MAX) return undefined
    const key = mintUUIDv7(clock.now())
    const madeMs = (this.#lastMs = Math.max(Date.now(), this.#lastMs + 1, ...all.map((other) => other.madeMs + 1)))
    const owner = !credentials.isKnown ? '' : credentials.isGuest && credentials.mayBeNobody ? null : ownerOf(credentials.current)
    const entry = new Entry({ id: key, nodes: endpoints.urls, owner, operations, single, key, madeMs, ownedMs: Date.now() + scope.remainingMs + GRACE_MS })
    this.#running.set(key, entry)
    if (suspended) entry.leave()
    else entry.update({})
    return entry
  }

  /**
   * Returns the outcome of a call, and keeps its change only if that outcome is unknown.
   *
   * @param {Entry} entry
   * @param {Promise<any>} call
   * @param {Scope} scope
   */
  async settle(entry, call, scope) {
    try {
      const reply = await call
      entry.end()
      return reply
    } catch (cause) {
      const givenUp = scope.signal.aborted && !scope.timedOut
      if (entry.orphaned && !givenUp) entry.leave()
      // Unless the state machine has decided, another page may have made the change.
      const doubtful = cause instanceof TallyError && cause.definite && cause.revision === undefined && entry.shared
      const error = doubtful ? TallyError.outcomeUnknown(cause, entry.key) : cause
      // A later change that waits in the queue would be sent first, and this one would undo it.
      const later = [...this.#running.values()].filter((other) => other.madeMs > entry.madeMs && (!entry.orphaned || other.owner === entry.owner))
      const overtaken = later.some((other) => conflict(entry.operations, other.operations))
      entry.end(error instanceof TallyError && !error.definite && !givenUp && !overtaken)
      throw error
    } finally {
      this.#running.delete(entry.id)
      if (load(entry.id)) this.#start()
    }
  }

  /**
   * Completes the stored changes that would otherwise undo these operations later.
   *
   * @param {Operation[]} operations
   * @param {Scope} scope of their call
   * @param {Entry} [entry]
   */
  async sendEarlier(operations, scope, entry) {
    if (!inPage()) return
    const ahead = [...this.#held].filter(([others]) => conflict(others, operations)).map(([, done]) => done)
    const done = this.#sendConflicting(operations, scope, entry?.madeMs ?? Infinity, ahead)
    this.#held.set(operations, done)
    await done
    this.#held.delete(operations)
  }

  /**
   * @param {Operation[]} operations
   * @param {Scope} scope
   * @param {number} madeMs
   * @param {Promise<void>[]} ahead
   */
  async #sendConflicting(operations, scope, madeMs, ahead) {
    if (ahead.length > 0) await scope.wait(Promise.all(ahead)).catch(() => {})
    while (!scope.signal.aborted) {
      const earlier = this.#due().find((stored) => stored.madeMs < madeMs && conflict(stored.operations, operations))
      if (!earlier) return
      const settled = await scope.wait(this.#sendOne(earlier)).catch(() => false)
      if (!settled) await pause(RETRY_MS / 10, scope.signal)
    }
  }

  /** Returns the stored changes for this cluster that no call of this client has. */
  #others() {
    const { urls } = this.#session.endpoints
    return loadAll().filter(({ id, nodes, madeMs }) => {
      if (Math.abs(Date.now() - madeMs) <= AGE_MAX_MS) return !this.#running.has(id) && nodes.some((url) => urls.includes(url))
      if (!this.#running.has(id)) remove(id)
      return false
    })
  }

  /** Returns those that this page may send now. */
  #due() {
    return this.#others().filter((stored) => stored.ownedMs <= Date.now() && this.#isMine(stored))
  }

  /** @param {Stored} stored */
  #isMine({ owner }) {
    const { credentials } = this.#session
    return credentials.isKnown && (owner === null ? credentials.isGuest : owner === ownerOf(credentials.current))
  }

  #start() {
    if (this.#rest) this.#rest.abort()
    else void this.#run()
  }

  async #run() {
    const session = this.#session
    const wanted = () => session.ready && !session.suspended && this.#others().some((stored) => !session.credentials.isKnown || this.#isMine(stored))
    while (wanted()) {
      const { signal } = (this.#rest = new AbortController())
      if (!session.credentials.isKnown) await session.credentials.prepare().catch(() => {})
      const [next] = this.#due()
      if (!next || !(await this.#sendOne(next))) await pause(RETRY_MS, signal)
    }
    this.#rest = undefined
  }

  /**
   * Sends one change at a time, so that they keep their order. If another is under way, it only waits.
   *
   * @param {Stored} stored
   */
  #sendOne(stored) {
    return (this.#sending ??= this.#send(stored).finally(() => (this.#sending = undefined)))
  }

  /**
   * @param {Stored} stored
   * @returns {Promise<boolean>} false if it must be tried again later
   */
  async #send(stored) {
    const session = this.#session
    const { credentials } = session
    const send = async (/** @type {Identity} */ identity, /** @type {Scope} */ scope) => {
      if (credentials !== session.credentials || !this.#isMine(stored)) throw new TallyError('aborted', 'the user has changed')
      // No later guest may send it again.
      if (stored.owner === null && load(stored.id)) save(Object.assign(stored, { owner: ownerOf(identity) }))
      try {
        await session.caller.call(requestOf(stored, identity), identity, scope, stored.batch?.key ?? stored.key)
        for (const { id } of this.#sentWith(stored)) remove(id)
      } catch (error) {
        if (error instanceof TallyError && (error.reason === 'outcome_unknown' || error.status === 401)) throw error
        for (const member of this.#sentWith(stored)) this.#refused(member, /** @type {TallyError} */ (error))
      }
    }
    return session.within(undefined, (scope) => credentials.use({ needsUser: true, scope }, (identity) => send(identity, scope))).then(() => true, () => false)
  }

  /**
   * Returns the stored changes that a request has, as far as no other page has settled them.
   *
   * @param {Stored} sent
   */
  #sentWith({ id, key, batch }) {
    return this.#others().filter((other) => (batch ? other.batch?.key === batch.key : other.id === id && other.key === key))
  }

  /**
   * Removes a change whose request was refused, unless it is safe to send it in another one.
   *
   * @param {Stored} stored
   * @param {TallyError} error
   */
  #refused(stored, error) {
    const { batch, operations, told } = stored
    const repeatable = operations.every(isRepeatable)
    if (error.reason === 'idempotency_key_expired') {
      // Only a guest's later changes all pass through this browser. A user may have used another one.
      if (repeatable && this.#session.credentials.isGuest) return save({ ...stored, batch: undefined, key: mintUUIDv7(this.#session.clock.now()) })
    } else if (batch && batch.place !== error.operation && !told && (repeatable || error.revision !== undefined)) {
      // Another change was the reason. A refusal with a revision proves that no attempt was applied.
      return save({ ...stored, batch: undefined })
    }
    return remove(stored.id)
  }
}

/**
 * @param {Stored} stored
 * @param {Identity} identity
 */
function requestOf({ operations, single, batch }, { user }) {
  const request = batch ? batchRequest(batch.operations) : (single ? singleRequest : batchRequest)(byCaller(operations, user))
  return { ...request, patient: true, retrying: giveUpIfRefused }
}

/**
 * A call goes on after a refusal, because it cannot know about earlier attempts. A stored change
 * would hold up the later ones that way.
 *
 * @param {TallyError} error
 */
function giveUpIfRefused(error) {
  if (isRefused(error) && error.reason !== 'unreachable') throw error
}

/**
 * Returns the name under which changes are stored, or '' if those of this caller are not.
 *
 * @param {Identity} identity
 */
function ownerOf({ user, subject, headers }) {
  return user === undefined || isPrivileged(headers.Authorization) ? '' : JSON.stringify([user, subject])
}

/**
 * Reports whether an operation still does what the visitor wanted if it is made hours later.
 *
 * @param {Operation & {ttl?: unknown}} operation
 */
function isOfVisitor(operation) {
  if (operation.hold !== undefined) return false
  return isSum(operation) || operation.op === 'withdraw' || (operation.op === 'contribute' && operation.ttl === undefined)
}

/**
 * Reports whether the order of two changes matters.
 *
 * @param {Operation[]} some
 * @param {Operation[]} others
 */
function conflict(some, others) {
  /** @type {(operation: any) => string[]} */
  const keysOf = ({ keys, counters, exclusive }) => [keys ?? Object.keys(counters ?? {}), exclusive ?? []].flat()
  return some.some((a) => others.some((b) => a.group === b.group && !(isSum(a) && isSum(b)) && keysOf(a).some((key) => keysOf(b).includes(key))))
}

/** @param {Operation} operation */
function isSum({ op }) {
  return op === 'increase' || op === 'decrease' || op === 'increase-contribution'
}

/** @param {Operation} operation */
function isRepeatable({ op }) {
  return op === 'contribute' || op === 'withdraw'
}
