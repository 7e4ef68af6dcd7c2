// Makes the requests that the queue has chosen, and gives each change its outcome.

import { TallyError } from '../errors.js'
import { inPage, mayResend, monotonicMs } from '../platform.js'
import { isRefused } from '../transport/request.js'
import { KEY_AGE_MAX_MS, NEW_KEYS_MAX } from '../calls/caller.js'
import { batchRequest, byCaller, singleRequest } from '../requests/change.js'
import { Flight } from './flight.js'
import { cancelRequests, sameRule } from './operations.js'
import { Pace } from './pace.js'
import { mintUUIDv7 } from '../calls/uuidv7.js'

/**
 * @typedef {import('../requests/change.js').Operation} Operation
 * @typedef {import('../identity/credentials.js').Identity} Identity
 * @typedef {import('./pending.js').Pending} Pending
 * @typedef {import('../scope.js').Scope} Scope
 */

// The default of --user-operations-max.
const OPERATIONS_MAX = 20
// How long to wait if a refusal has no Retry-After, and at least.
const RETRY_MS = 1000
const RETRY_MIN_MS = 20

/** Ends the attempts of a request that a node refuses, although an earlier one may have been applied. */
class Doubted extends Error {
  /** @param {TallyError} refusal */
  constructor(refusal) {
    super()
    this.refusal = refusal
  }
}

// Caller would go on after such a refusal, and hold up later changes. Only a token is worth waiting for.
const AS_CALL = {
  retrying(/** @type {TallyError} */ error) {
    if (isRefusedByNode(error) && error.status !== 401) throw new Doubted(error)
  },
}
const AS_LEFTOVER = {
  patient: true,
  retrying(/** @type {TallyError} */ error) {
    AS_CALL.retrying(error)
    if (isRefusedByNode(error)) throw TallyError.outcomeUnknown(error)
  },
}

/** Ends the attempts of a request, because another page may have acted on one of its changes. */
class Outdated extends Error {}

export class Sender {
  pace = new Pace()
  /** @type {TallyError | undefined} why the last request was postponed */
  obstacle
  /** The most operations of the next batch. */
  batchSize = OPERATIONS_MAX
  /** The most operations that the nodes take. */
  #sizeMax = OPERATIONS_MAX
  #resumeMs = 0
  #session

  /** @param {import('../session.js').Session} session */
  constructor(session) {
    this.#session = session
  }

  /** How long the nodes have asked the queue to wait, as for the rate limit. */
  get restMs() {
    return this.#resumeMs - monotonicMs()
  }

  /** @param {TallyError} error of a request that has changed nothing, and can be made again */
  postpone(error) {
    if (error.reason !== 'aborted') this.obstacle = error
    if (error.status === 429) this.#resumeMs = monotonicMs() + Math.max(error.retryAfterMs ?? RETRY_MS, RETRY_MIN_MS)
  }

  /**
   * Returns an error if another page has settled a change, and its call cannot ask for the result
   * without the risk of making the change now. A key of a wrong clock can have become valid.
   *
   * @param {Pending} change
   */
  overtaken({ gone, inDoubt, call, publicKey }) {
    if (gone && !inDoubt) return new TallyError('aborted', 'a later change was made while the page was away, so nothing was sent')
    if (!gone || call?.clockOffsetMs === this.#session.clock.offsetMs) return undefined
    return TallyError.forgotten(new TallyError('idempotency_key_expired', 'the clock was wrong'), publicKey)
  }

  /**
   * Sends changes of which at least one has a call.
   *
   * @param {Pending[]} changes
   */
  async sendCalls(changes) {
    const [{ identity, patient }] = changes.flatMap(({ call }) => call ?? [])
    this.batchSize = this.#sizeMax
    await this.#send(changes, /** @type {Identity} */ (identity), new Flight(changes), patient ? AS_CALL : {})
  }

  /**
   * Settles a request whose calls are over. If it has a change that must not be sent later, it is
   * cancelled first. Repeating it then only tells whether it had been applied.
   *
   * @param {Pending[]} changes
   * @param {Identity} identity
   * @param {Scope} scope
   * @param {Pending} [later] waits for them
   */
  async sendLeftovers(changes, identity, scope, later) {
    const [{ item, requestKey }] = changes
    let rest = changes
    if (changes.filter(({ durable }) => durable).length < (item.batch?.operations.length ?? 1)) {
      const operations = byCaller([...(item.batch ?? item).operations, ...(later?.item.operations ?? [])], identity.user)
      if (await this.#cancel(requestKey, operations, identity, scope)) for (const change of changes) change.cancelledKey = requestKey
      rest = stillIn(changes, requestKey)
      // A call in a hidden page must not fail because of its batch. That page sends its change again.
      for (const change of rest) if (!change.durable && (change.item.told || !item.batch)) change.finish()
      rest = stillIn(rest, requestKey)
    }
    const error = rest.length > 0 && await this.#send(rest, identity, new Flight(rest, scope), AS_LEFTOVER)
    if (isUnsettled(error) && !scope.timedOut) throw error
  }

  /**
   * Uses up the key of a request. Rules may forbid some of the ways to do that. Every page tries them
   * in the same order, and so gets the same answer.
   *
   * @param {string} key
   * @param {Operation[]} operations
   * @param {Identity} identity
   * @param {Scope} scope
   * @returns {Promise<boolean>} true if the request certainly was not applied
   */
  async #cancel(key, operations, identity, scope) {
    for (const request of cancelRequests(operations)) {
      const error = await this.#call({ ...request, ...AS_LEFTOVER }, identity, scope, key).catch((error) => error)
      if (error instanceof Doubted) continue
      if (isUnsettled(error)) throw error
      return error instanceof TallyError && error.revision !== undefined && !error.reason.startsWith('idempotency_key')
    }
    return false
  }

  /** @type {import('../calls/caller.js').Caller['call']} */
  #call(request, identity, scope, key) {
    this.pace.sending()
    return this.#session.caller.call({ ...request, answered: inPage() ? this.pace.answered : undefined }, identity, scope, key)
  }

  /**
   * @param {Pending[]} changes
   * @param {Identity} identity
   * @param {Flight} flight
   * @param {Partial<import('../transport/request.js').Request>} options
   * @returns {Promise<unknown>} the error of the request
   */
  async #send(changes, identity, flight, options) {
    const { scope } = flight
    const [{ item, inDoubt, requestKey }] = changes
    const combined = changes.length > 1 || item.batch !== undefined
    const keys = changes.map((change) => change.requestKey)
    // A new batch never takes the key of its first change, which may have been handed over since it was packed.
    const repeats = inDoubt && keys.every((key) => key === requestKey)
    for (const change of changes) change.beginRequest()
    try {
      const operations = item.batch?.operations ?? byCaller(changes.flatMap((change) => change.item.operations), identity.user)
      const request = item.single && !combined ? singleRequest(operations) : batchRequest(operations)
      const journal = this.#journal(changes, keys, combined ? operations : undefined, flight)
      const retrying = (/** @type {TallyError} */ error) => {
        flight.attemptFailed(error)
        options.retrying?.(error)
      }
      const reply = await this.#call({ ...request, ...options, journal, retrying }, identity, scope, repeats ? requestKey : undefined)
        .catch(async (error) => {
          // A key that is taken proves nothing, unless a page has taken it to cancel the request.
          throw isKeyTaken(error) && (changes[0].cancelledKey === keys[0] || await this.#cancel(keys[0], operations, identity, scope)) ? error.cause : error
        })
      this.obstacle = undefined
      for (const change of stillIn(changes, keys[0])) change.succeed(reply)
      return undefined
    } catch (error) {
      if (error instanceof Doubted) return await this.#doubted(stillIn(changes, keys[0]), error.refusal, identity, scope)
      if (error instanceof TallyError) this.#failed(stillIn(changes, keys[0]), error, flight)
      else if (!(error instanceof Outdated)) for (const change of changes) change.finish(error)
      return error
    } finally {
      flight.end()
      this.#keepPause(flight)
      for (const change of changes) change.endRequest()
    }
  }

  /** @param {Flight} flight may have ended during a Retry-After, whose rest the next request waits for */
  #keepPause({ failure }) {
    if (failure?.error.reason !== 'overloaded' && failure?.error.reason !== 'no_leader') return
    this.obstacle = failure.error
    this.#resumeMs = Math.max(this.#resumeMs, failure.atMs + (failure.error.retryAfterMs ?? 0))
  }

  /**
   * Settles a request that was refused before it reached the idempotency table. The rules may have
   * allowed an earlier attempt, so a batch is cancelled before its changes are sent without it.
   *
   * @param {Pending[]} changes
   * @param {TallyError} refusal
   * @param {Identity} identity
   * @param {Scope} scope
   * @returns {Promise<unknown>} the error of the request
   */
  async #doubted(changes, refusal, identity, scope) {
    if (changes.length === 0) return refusal
    const [{ item: { batch }, requestKey }] = changes
    try {
      const proven = batch !== undefined && await this.#cancel(requestKey, batch.operations, identity, scope)
      for (const change of stillIn(changes, requestKey)) {
        if (proven || !change.call) this.#refused(change, refusal, proven)
        else change.reject(refusal.at(undefined))
      }
      return refusal
    } catch (error) {
      // Calls would come back at once for a token that is still refused.
      if (!scope.signal.aborted) for (const change of changes) if (change.call) change.reject(refusal.at(undefined))
      return error
    }
  }

  /**
   * Returns the journal that saves the key of a request before each attempt.
   *
   * @param {Pending[]} changes
   * @param {string[]} keys the last key of each change; it is kept current
   * @param {Operation[] | undefined} operations of their batch
   * @param {Flight} flight
   * @returns {import('../calls/caller.js').Journal}
   */
  #journal(changes, keys, operations, flight) {
    const stored = changes.filter(({ durable }) => durable) // without a call, the others are cancelled
    const isOutdated = (/** @type {Pending} */ change, /** @type {string} */ key) => {
      if (change.call) return this.overtaken(change) || ((change.gone || change.isHandedOver) && key !== change.requestKey)
      return changes.every(({ call }) => !call) && (change.gone || (!change.durable && stored.includes(change)))
    }
    return {
      isShared: () => flight.isShared,
      sending(key) {
        flight.attemptBegins()
        for (const change of changes) change.reload()
        if (changes.some((change, i) => change.requestKey !== keys[i] || isOutdated(change, key))) throw new Outdated()
        keys.fill(key)
        changes.forEach((change, place) => change.markSent(key, operations && { key, operations, place }))
      },
    }
  }

  /**
   * @param {Pending[]} changes
   * @param {TallyError} error of their request
   * @param {Flight} flight
   */
  #failed(changes, error, { scope, isShared }) {
    const calls = changes.flatMap(({ call }) => call ?? [])
    // Only the state machine knows about the attempts of other pages.
    const proven = error.definite && (error.revision !== undefined || !isShared)
    if (error.reason.startsWith('idempotency_key') && !error.definite) {
      for (const change of changes) this.#expired(change, error)
    } else if (!proven && (calls.length > 0 || scope.aborted || isUnsettled(error))) {
      const last = /** @type {TallyError} */ (error.reason === 'outcome_unknown' ? error.cause : error)
      if (last.reason !== 'aborted') for (const change of changes) change.markUnanswered(last)
      this.obstacle = undefined
    } else if (proven && (scope.signal.aborted || (error.status === 429 && calls[0]?.patient))) {
      // A browser resends a request whose connection breaks, so the refusal may be that of a copy.
      // The request keeps its key, unless it ends here with its only call.
      const keepsKey = (inPage() || mayResend()) && error.revision === undefined && (changes.length > 1 || !scope.signal.aborted)
      if (!keepsKey) for (const change of changes) change.markUnsent()
      this.postpone(error)
    } else {
      for (const change of changes) this.#refused(change, error, proven)
    }
  }

  /**
   * Gives a desired state a new key. After ten minutes that is safe only for a guest, because a user
   * may have clicked again on another device.
   *
   * @param {Pending} change
   * @param {TallyError} error
   */
  #expired(change, error) {
    const { clock, credentials } = this.#session
    const current = (change.item.guest ?? credentials.isGuest) || Date.now() - change.item.madeMs < KEY_AGE_MAX_MS
    const wanted = change.isDesiredState && current && !change.gone && (change.call || change.durable)
    if (!wanted || change.renewals >= NEW_KEYS_MAX) return change.finish(Object.assign(error.at(undefined), { idempotencyKey: change.publicKey }))
    change.renew(mintUUIDv7(clock.now()))
  }

  /**
   * Ends a change that is refused. The other changes of its batch go back into the queue.
   *
   * @param {Pending} change
   * @param {TallyError} error
   * @param {boolean} proven no attempt was applied
   */
  #refused(change, error, proven) {
    const { batch } = change.item
    const culprit = batch && (isClosedTo(batch.operations, batch.place, error) ? batch.place : culpritOf(batch.operations, error))
    if (batch && batch.place !== culprit && error.status !== 401) {
      if (culprit === undefined) this.#shrinkBatch(batch.operations.length, error)
      if (!proven && !(change.isDesiredState && change.durable)) return change.finish() // it may have counted
      return change.markUnsent()
    }
    const own = batch ? error.at(culprit === undefined ? undefined : 0) : error
    if (error.revision !== undefined || !change.call) return change.finish(own)
    change.markUnsent()
    change.reject(own)
  }

  /**
   * Makes the next batch smaller, to find the change that was refused.
   *
   * @param {number} length of the refused batch
   * @param {TallyError} error
   */
  #shrinkBatch(length, error) {
    const half = Math.ceil(length / 2)
    if (error.status === 413) {
      this.#sizeMax = half
      this.batchSize = half
    } else {
      this.batchSize = Math.min(error.operation || half, length - 1)
    }
  }
}

/** @type {(changes: Pending[], key: string) => Pending[]} returns those that no other page has moved to another request */
function stillIn(changes, key) {
  for (const change of changes) change.reload()
  return changes.filter(({ state, requestKey }) => state !== 'done' && requestKey === key)
}

/** @type {(error: any) => boolean} reports whether another request has the key of a retry; its cause is the refusal */
export const isKeyTaken = (error) => error?.reason === 'idempotency_key_reused' && !error.definite

/** @type {(error: TallyError) => boolean} */
const isRefusedByNode = (error) => isRefused(error) && error.reason !== 'unreachable'

/** @type {(error: any) => boolean} reports whether a leftover must be tried again */
const isUnsettled = (error) => error?.reason === 'outcome_unknown'

/** @type {(operations: Operation[], index: number, error: TallyError) => boolean} sending that operation again would be useless */
function isClosedTo(operations, index, { reason, operation }) {
  if (reason === 'banned') return true
  return reason === 'group_closed' && operation !== undefined && sameRule(operations[operation], operations[index])
}

/**
 * Returns the index of the operation that would get this refusal alone, too. That is not certain
 * after another operation on its group: bounds and the `max` of rules count them together.
 *
 * @param {Operation[]} operations
 * @param {TallyError} error
 */
export function culpritOf(operations, error) {
  const { operation: index } = error
  if (index === undefined || !isRefused(error) || error.status === 413) return undefined
  return operations.findIndex(({ group }) => group === operations[index]?.group) === index ? index : undefined
}
