// One change in the queue. Only its own methods change it. Its state says what it waits for:
//
//   preparing   its call waits for a token or a watch
//   waiting     its call waits for its turn
//   sending     a request with it is under way
//   foreign     its call runs in another page
//   stored      it has no call, and any page of its user sends it
//   abandoned   it is never sent again, but a request with it may still arrive
//   done        it has left the queue
//
// Its custody says which pages know it:
//
//   memory      only its client
//   overflow    only its client, and for good, because the outbox was full
//   owned       it is saved, but only its page sends it, under any key and in any batch
//   shared      its page was hidden or its call is over; pages use only the saved key, so they need no lock
//   gone        it was shared, and has been completed, replaced or cancelled elsewhere

import { TallyError } from '../errors.js'
import { isPrivileged } from '../identity/token.js'
import { inPage, monotonicMs } from '../platform.js'
import { isRefused } from '../transport/request.js'
import { conflict, isDesiredState, replaces } from './operations.js'
import * as outbox from './outbox.js'
import { SETTLED } from './queued.js'

/**
 * @typedef {import('../identity/credentials.js').Identity} Identity
 * @typedef {import('./outbox.js').Item} Item
 *
 * @typedef {object} Call
 * @property {import('../scope.js').Scope} scope
 * @property {boolean} patient it waits for the rate limit and joins batches; false with Tencent's names
 * @property {boolean} hurried it does not wait for other calls to join it
 * @property {number} clockOffsetMs when it began
 * @property {string} [key] of the request that the program repeats with this call
 * @property {boolean} [signedOut] its user has signed out, and would not see a failure
 * @property {TallyError} [failure] why it still waits
 * @property {Identity} [identity]
 * @property {(reply: any) => void} [resolve]
 * @property {(error: unknown) => void} [reject]
 */

/** How long a change stays with its page after the time of its call. Timers of hidden tabs are late. */
export const GRACE_MS = 2000
// For how long a change that was handed over still counts as a fresh click.
const FRESH_MS = 1000

/** @type {(identity: Identity) => string} */
export const ownerOf = ({ user, subject }) => JSON.stringify([user, subject])

/** @type {(identity: Identity) => boolean} the changes of other callers are not saved */
export const isVisitor = ({ user, headers }) => user !== undefined && !isPrivileged(headers.Authorization)

export class Pending {
  /** @type {string | undefined} the key that this page has used up, so that no request with it was applied */
  cancelledKey
  /** @type {'preparing' | 'waiting' | 'sending' | 'foreign' | 'stored' | 'abandoned' | 'done'} */
  #state = 'preparing'
  /** @type {'memory' | 'overflow' | 'owned' | 'shared' | 'gone'} */
  #custody
  #item
  #call
  #renewals = 0
  #succeeded = false
  /** @type {unknown} */
  #failure
  #sinceMs = monotonicMs()

  /**
   * @param {Item} item
   * @param {Call} [call] missing if the item was loaded
   */
  constructor(item, call) {
    this.#item = item
    this.#call = call
    this.#custody = call ? 'memory' : 'owned'
  }

  get state() {
    return this.#state
  }

  /** @returns {Readonly<Item>} */
  get item() {
    return this.#item
  }

  /** @returns {Readonly<Call> | undefined} */
  get call() {
    return this.#call
  }

  /** How often its key has expired. */
  get renewals() {
    return this.#renewals
  }

  /** For how long this page has known it. */
  get ageMs() {
    return monotonicMs() - this.#sinceMs
  }

  /** True if this page knows that it was applied. */
  get succeeded() {
    return this.#succeeded
  }

  /** The error that has ended it. Without a call, this is the only way for a page to learn of it. */
  get failure() {
    return this.#failure
  }

  get gone() {
    return this.#custody === 'gone'
  }

  get #saved() {
    return this.#custody !== 'memory' && this.#custody !== 'overflow'
  }

  get shared() {
    // Its page stops treating it as its own well before another page may act on it. That is final,
    // even if the clock goes back.
    const marginMs = this.call ? GRACE_MS / 2 : 0
    if (this.#custody === 'owned' && Date.now() >= this.item.ownedMs - marginMs) this.#custody = 'shared'
    return this.#custody === 'shared' || this.gone
  }

  /** True if it can join no batch any more, and gives way to fresh clicks. */
  get isOld() {
    return !this.call || (this.isHandedOver && this.ageMs > FRESH_MS)
  }

  /** True if it can outlast its call. With a storage, it also outlasts its page. */
  get durable() {
    return this.#saved && !this.item.orderOnly
  }

  /** True if it is sent although its call is over. */
  get isLeftover() {
    return !this.call && this.shared
  }

  /** True if the queue will still send it, and a page can tell what it does. */
  get isShown() {
    return !this.item.orderOnly && !this.gone && this.state !== 'done'
  }

  /** True if any page may send it. Time alone makes it true, so a false result holds only for the moment. */
  get isHandedOver() {
    return this.durable && this.shared
  }

  /** True if it may have been applied, so that it must keep its key and its batch. */
  get inDoubt() {
    return !this.item.unsent || this.isHandedOver
  }

  /** True if it can be put into a new batch. */
  get canJoin() {
    return !this.inDoubt && this.item.operations.length === 1
  }

  get isDesiredState() {
    return this.item.operations.every(isDesiredState)
  }

  get requestKey() {
    return this.item.batch?.key ?? this.item.key
  }

  /** The idempotencyKey in its errors. */
  get publicKey() {
    const { batch, key } = this.item
    return batch ? `batch:${batch.key}:${batch.place}` : key
  }

  /** @param {Pending} other */
  #isBefore({ item: other }) {
    const { item } = this
    const sameOwner = item.owner === other.owner || (item.owner === null && other.guest) || (other.owner === null && item.guest)
    return (sameOwner || item.owner === '') && byAge(item, other) < 0
  }

  /** @param {Pending} later must wait until this change has left the queue */
  holdsUp(later) {
    if (!this.#isBefore(later) || this.requestKey === (later.call?.key ?? later.requestKey)) return false
    const { operations } = this.item.batch ?? this.item
    return operations.some((a) => later.item.operations.some((b) => conflict(a, b)))
  }

  /** @param {Pending} later */
  isReplacedBy(later) {
    return later.durable && this.#isBefore(later) && this.item.operations.every((a) => later.item.operations.some((b) => replaces(b, a)))
  }

  // --- transitions ---

  /** Saves a new change. */
  save() {
    this.#update({}, true)
  }

  /** Keeps a new change out of the full outbox. */
  overflow() {
    this.#custody = 'overflow'
  }

  /** Learns what other pages have done with it. */
  reload(item = this.#saved ? outbox.load(this.item.id) : undefined) {
    if (this.state === 'done') return
    if (item) this.#item = item
    else if (this.#saved && (this.shared || !this.call)) this.#custody = 'gone'
    if (!this.call && this.state !== 'sending') this.#rest()
  }

  /**
   * @param {Identity} identity that sends the change
   * @param {boolean} guest
   */
  bind(identity, guest) {
    this.reload()
    const owner = ownerOf(identity)
    const same = this.item.owner === null ? guest : this.item.owner === owner
    if (this.inDoubt && !same) throw new TallyError('aborted', 'the user has changed')
    this.#update({ owner, guest }, isVisitor(identity))
    if (this.call) Object.assign(this.call, { identity, signedOut: false })
  }

  /** Records that the user of its call has signed out. */
  signOut() {
    if (this.#call) this.#call.signedOut = true
  }

  /** @returns {Promise<any>} the reply for its call */
  awaitTurn() {
    this.#rest()
    return new Promise((resolve, reject) => Object.assign(this.#call ?? {}, { resolve, reject }))
  }

  /** Lets other pages complete it, because its own may never run again. */
  handOver() {
    if (this.call) this.#update({ ownedMs: 0 })
  }

  /** Restarts the time limit of its call, unless the program has set one. */
  prolong() {
    const scope = this.call?.scope
    if (scope?.defaultMs === undefined || scope.aborted) return
    scope.extend(scope.defaultMs)
    if (!this.shared) this.#update({ ownedMs: Date.now() + scope.remainingMs + GRACE_MS })
  }

  beginRequest() {
    this.#state = 'sending'
  }

  /**
   * Records that an attempt begins.
   *
   * @param {string} [key]
   * @param {Item['batch']} [batch] if the key is that of a batch
   */
  markSent(key = this.requestKey, batch) {
    if (key !== this.requestKey) this.#update({ unsent: false, ...(batch ? { batch } : { key }) })
    else if (this.item.unsent) this.#update({ unsent: false })
  }

  /** Takes it out of a request that was not applied. */
  markUnsent() {
    this.#update({ unsent: true, batch: undefined })
  }

  /** @param {TallyError} failure why its request has no outcome yet */
  markUnanswered(failure) {
    if (this.#call) this.#call.failure = failure
  }

  /** Records that another page has sent it successfully. */
  markSucceeded() {
    this.#succeeded = true
  }

  /** @param {string} key replaces one that has expired */
  renew(key) {
    this.#renewals++
    this.#update({ key, batch: undefined })
  }

  endRequest() {
    if (this.state === 'sending') this.#rest()
  }

  /** @param {any} reply to its request */
  succeed(reply) {
    const { batch } = this.item
    this.#succeeded = true
    this.call?.resolve?.(batch ? { revision: reply.revision, results: [reply.results[batch.place]] } : reply)
    this.finish()
  }

  /** @param {unknown} error ends the wait of its call, which may return with a new guest */
  reject(error) {
    this.#state = 'preparing'
    this.call?.reject?.(error)
  }

  /** @param {unknown} [error] for its call */
  finish(error) {
    this.#failure = error
    if (error) this.reject(error)
    if (this.#saved) outbox.remove(this.item.id)
    this.#state = 'done'
  }

  /** Ends a change that a later one has replaced, or that no longer keeps any order. */
  discard() {
    this.finish()
    this.#custody = 'gone'
  }

  /**
   * Decides what becomes of the change after its call has failed, and returns the call's error.
   *
   * @param {unknown} cause
   */
  callFailed(cause) {
    this.reload()
    const error = this.#endCall(cause)
    if (this.gone && error instanceof TallyError && !error.definite) Object.defineProperty(error, SETTLED, { value: true })
    return error
  }

  /** @param {unknown} cause */
  #endCall(cause) {
    const { scope, patient, signedOut } = /** @type {Call} */ (this.call)
    if (this.state === 'done' || !(cause instanceof TallyError)) {
      this.finish()
      return cause
    }
    const { inDoubt } = this
    const givenUp = scope.signal.aborted && !scope.timedOut
    const userChanged = signedOut || cause.reason === 'aborted'
    const wanted = inDoubt || userChanged || (this.isDesiredState && (scope.timedOut || isOutage(cause)))
    const sendLater = this.durable && patient && wanted && !givenUp
    this.#call = undefined
    if (sendLater) this.#update({ ownedMs: 0, told: true })
    else if (inDoubt && inPage()) this.#update({ ownedMs: 0, told: true, orderOnly: true, unsent: false })
    else this.finish()
    this.reload()
    return sendLater || inDoubt ? Object.assign(TallyError.outcomeUnknown(cause, this.publicKey), { name: cause.name }) : cause
  }

  /** Sets the state that it has between requests. */
  #rest() {
    if (this.call) this.#state = 'waiting'
    else if (this.gone) this.#state = 'done'
    else if (this.#saved && !this.shared) this.#state = 'foreign'
    else this.#state = this.durable ? 'stored' : 'abandoned'
  }

  /** @param {Partial<Item>} fields */
  #update(fields, save = this.#saved) {
    Object.assign(this.#item, fields)
    if (this.gone || this.#custody === 'overflow' || this.state === 'done' || !inPage()) return
    if (!save) {
      if (this.#saved) outbox.remove(this.item.id)
      this.#custody = 'memory'
      return
    }
    outbox.save(this.#item)
    if (!this.shared) this.#custody = 'owned'
  }
}

/** @type {(a: Item, b: Item) => number} the same order in every page */
export const byAge = (a, b) => a.madeMs - b.madeMs || Number(a.id > b.id) - Number(a.id < b.id)

/** @param {TallyError} error */
function isOutage(error) {
  return !isRefused(error) && (error.reason === 'unreachable' || error.reason === 'timeout' || (error.status ?? 0) >= 500)
}
