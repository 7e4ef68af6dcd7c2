import { TallyError, givenUp } from '../errors.js'
import { TIMEOUT_MAX_MS } from '../parameters.js'
import { inPage, mayResend, newWorkSet } from '../platform.js'
import { isRefused } from '../transport/request.js'
import { Scope, backoff, pause } from '../scope.js'
import { sendAlone } from './attempt.js'
import { mintUUIDv7, timeOfUUIDv7 } from './uuidv7.js'

/**
 * @typedef {import('./attempt.js').Attempt} Attempt
 * @typedef {import('../transport/request.js').Request} Request
 * @typedef {import('../identity/credentials.js').Identity} Identity
 *
 * @typedef {object} CallOptions
 * @property {AbortSignal} [signal]
 * @property {number} [timeout] milliseconds for the whole call
 * @property {string} [idempotencyKey] of an earlier call whose outcome is unknown
 *
 * What the attempts of a request tell the queue.
 * @typedef {object} Journal
 * @property {() => boolean} isShared whether another page may send the request, too
 * @property {(key: string) => void} sending called before each attempt, and again after its probe; it can throw to end the call
 */

// How often a call may take a new key because the old one has a wrong time. The first time
// corrects the clock. The second is for a device whose clock was set in between.
export const NEW_KEYS_MAX = 2
// The age at which the cluster forgets a key, unless its table is full earlier.
export const KEY_AGE_MAX_MS = 600_000
// The cluster refuses a key while its time is further ahead than this.
const KEY_AHEAD_MAX_MS = 60_000
// If an attempt takes longer, the device has slept, and the time in the response is out of date.
const ASLEEP_MS = 60_000
// The longest Retry-After that is followed after a failure, which may be over long before.
const RETRY_AFTER_MAX_MS = 5000
// Up to this share is added to Retry-After at random, so that a crowd does not return at once. It is
// smaller for an election, where it would prolong the outage.
const JITTER = 0.5
const ELECTION_JITTER = 0.1
// The code of a timeout, which a call that found no room in time has too.
const NETWORK_TIMEOUT = 2801

/**
 * Completes one call, with several nodes and attempts but one idempotency key.
 * docs/using/retries.md has the rules.
 */
export class Caller {
  #endpoints
  #clock
  #attemptMs
  #unauthenticated
  /** @type {import('../batching/dispatcher.js').Dispatcher | undefined} */
  #dispatcher
  /** @type {import('../workers.js').WorkSet<Scope>} Node.js would warn if the pauses of many calls listened to one signal */
  #pauses = newWorkSet()

  /**
   * @param {import('../transport/endpoints.js').Endpoints} endpoints
   * @param {import('./clock.js').Clock} clock
   * @param {number} attemptMs how long to wait for the reply of one node
   * @param {(identity: Identity) => void} unauthenticated called when a node refuses the identity of a call
   */
  constructor(endpoints, clock, attemptMs, unauthenticated) {
    this.#endpoints = endpoints
    this.#clock = clock
    this.#attemptMs = attemptMs
    this.#unauthenticated = unauthenticated
  }

  /** @param {import('../batching/dispatcher.js').Dispatcher} dispatcher sends all attempts from now on */
  limitBy(dispatcher) {
    this.#dispatcher = dispatcher
  }

  /** Ends the pauses between attempts, because the network is back. */
  wake() {
    for (const paused of this.#pauses) paused.abort()
  }

  /**
   * @param {Request} request
   * @param {Identity} identity of the caller; the same user for every attempt, because a key belongs to its caller
   * @param {Scope} scope of the whole call
   * @param {string} [idempotencyKey]
   * @returns {Promise<any>} the reply
   */
  async call(request, identity, scope, idempotencyKey) {
    const attempts = new Attempts(request, idempotencyKey ?? (request.mutates && !request.repeatable ? mintUUIDv7(this.#clock.now()) : undefined), idempotencyKey !== undefined)
    let renewed = false
    const begun = this.#endpoints.visit(request.mutates)
    while (!scope.aborted) {
      const key = attempts.begin()
      /** @type {Attempt} */
      const attempt = { request, headers: identity.headers, key, scope, timeoutMs: this.#attemptMs + (request.extraMs ?? 0), isRetry: attempts.isRetry, visit: undefined }
      try {
        if (!this.#dispatcher || request.extraMs) return await sendAlone(attempt, this.#endpoints)
        const reply = await this.#dispatcher.send(attempt)
        if (reply !== undefined) return reply
        if (begun.othersServed()) attempts.crowdedOut()
      } catch (error) {
        if (!(error instanceof TallyError)) throw error
        const visit = attempt.visit ?? begun
        if (error.reason === 'unauthenticated') {
          /** @type {Identity | void} */
          const next = identity.renew && !renewed ? await scope.wait(identity.renew()).catch((cause) => { error.cause = cause }) : undefined
          renewed = true
          if (next) {
            identity = next
            continue
          }
          this.#unauthenticated(identity)
        }
        if (error.reason === 'idempotency_key_reused' && request.single) {
          // An earlier attempt may have been a batch in a bulk. To the nodes, that is another request.
          request = { ...request, single: undefined }
          continue
        }
        const tookMs = Date.now() - visit.sentMs
        const timely = tookMs <= Math.max(this.#attemptMs, ASLEEP_MS)
        if (timely && error.serverTimeMs !== undefined && error.reason === 'idempotency_key_expired') this.#clock.correct(error.serverTimeMs)
        switch (attempts.failed(error, tookMs)) {
          case 'settled':
            throw error
          case 'forgotten':
            throw attempts.forgotten()
          case 'same key':
            continue
          case 'new key':
            attempts.renew(mintUUIDv7(this.#clock.now()))
            continue
          case 'retry': {
            const reply = error.status === 429 && !attempts.inDoubt && await request.handOver?.(error)
            if (reply) return reply
            this.#judgeNode(visit, attempt, error)
            request.retrying?.(error)
            await this.#pause(attempts.wait(this.#endpoints.count, visit.endpoint !== this.#endpoints.current, scope.remainingMs), scope)
            renewed = false
          }
        }
      }
    }
    throw scope.timedOut ? attempts.outcome() : attempts.aborted(scope.signal.reason)
  }

  /**
   * Leaves the node of a failed attempt, unless it is only busy: it serves other requests. A call that
   * fails twice moves on even then, because the node may be unable to serve this one.
   *
   * @param {import('../transport/endpoints.js').Visit} visit
   * @param {Attempt} attempt
   * @param {TallyError} error
   */
  #judgeNode(visit, { scope, isRetry }, error) {
    const busy = (error.reason === 'overloaded' || error.reason === 'timeout') && visit.othersServed()
    if (scope.aborted) this.#endpoints.abandoned(visit)
    else if (isRetry || !busy) this.#endpoints.failed(visit.endpoint, error)
  }

  /**
   * @param {number} ms
   * @param {Scope} scope
   */
  async #pause(ms, scope) {
    if (scope.aborted) return
    const either = new Scope([scope.signal], Infinity)
    this.#pauses.add(either)
    await pause(ms, either.signal)
    this.#pauses.delete(either)
    either.end()
  }
}

/** What the attempts so far say about a call. */
class Attempts {
  #request
  #key
  #count = 0
  #newKeys = 0
  /** @type {TallyError | undefined} */
  #last
  /** @type {TallyError | undefined} the last no_leader, disk_full or wrong_cluster */
  #outage
  // True when an attempt with this key may have changed something. From then on, the error of a
  // later attempt does not decide the call.
  #uncertain

  /**
   * @param {Request} request
   * @param {string | undefined} key
   * @param {boolean} uncertain the key is from an earlier call
   */
  constructor(request, key, uncertain) {
    this.#request = request
    this.#key = key
    this.#uncertain = uncertain
  }

  get isRetry() {
    return this.#count > 0
  }

  get inDoubt() {
    return this.#uncertain
  }

  /** Records that the call has ended in the client's queue, while the node served other calls. */
  crowdedOut() {
    this.#last ??= new TallyError('overloaded', 'calls arrive faster than the cluster answers them, so this one was not sent', { code: NETWORK_TIMEOUT })
  }

  /** Records that an attempt begins, and returns its idempotency key. */
  begin() {
    if (this.#key !== undefined) this.#request.journal?.sending(this.#key)
    return this.#key
  }

  /**
   * Records a failed attempt and returns what follows for the call.
   *
   * @param {TallyError} failure
   * @param {number} tookMs duration of the attempt
   * @returns {'settled' | 'forgotten' | 'same key' | 'new key' | 'retry'}
   */
  failed(failure, tookMs) {
    this.#count++
    this.#last = failure
    this.#uncertain ||= Boolean(this.#request.journal?.isShared()) // another page may have sent it
    const earlier = this.#uncertain
    this.#uncertain ||= !failure.definite
    const { reason, revision, status, serverTimeMs } = failure
    if (reason === 'no_leader' || reason === 'disk_full' || reason === 'wrong_cluster') this.#outage = failure
    if (reason === 'idempotency_key_expired') {
      // Another attempt can still be applied if the refusal is out of date.
      if (earlier && this.#hasBecomeValid(serverTimeMs, tookMs)) return 'same key'
      // An earlier attempt may have been applied, and the cluster may have forgotten its key since.
      if (earlier) return 'forgotten'
      if (serverTimeMs === undefined || this.#key === undefined) return 'settled'
      // Browsers repeat a request if its connection breaks. The first request may have been applied if
      // the key has expired during this attempt, or if a full table has evicted it at any valid age.
      const ageMs = serverTimeMs - timeOfUUIDv7(this.#key)
      if (ageMs >= (inPage() || mayResend() ? -KEY_AHEAD_MAX_MS : KEY_AGE_MAX_MS) && ageMs <= KEY_AGE_MAX_MS + tookMs) return 'forgotten'
      return this.#newKeys++ < NEW_KEYS_MAX ? 'new key' : 'settled'
    }
    // Nodes add the options of a rule to a request, so after a reload a retry can differ from its first attempt.
    // That attempt can be one that the client never saw, because browsers and proxies resend requests.
    if (reason === 'idempotency_key_reused') return 'forgotten'
    // This is the answer of the state machine, which is the same for all attempts.
    if (revision !== undefined) return 'settled'
    if (status === undefined || status >= 500 || status === 421 || !failure.definite) return 'retry'
    if (reason === 'unreachable' && !isRefused(failure)) return 'retry' // a proxy is busy, or has lost its node
    if (status === 429 && this.#request.patient) return 'retry'
    // The request was refused before it reached the state machine. That says nothing about earlier
    // attempts.
    return earlier ? 'retry' : 'settled'
  }

  /**
   * Reports whether a key that was too far ahead may have become valid during the attempt. Waiting for
   * a key that is not yet valid would make a page's other calls time out.
   *
   * @param {number | undefined} serverTimeMs of the refusal
   * @param {number} tookMs duration of the attempt
   */
  #hasBecomeValid(serverTimeMs, tookMs) {
    if (serverTimeMs === undefined || this.#key === undefined) return false
    const earlyMs = timeOfUUIDv7(this.#key) - KEY_AHEAD_MAX_MS - serverTimeMs
    return earlyMs > 0 && earlyMs <= tookMs
  }

  /** @param {string} key */
  renew(key) {
    this.#key = key
  }

  /**
   * @param {number} endpoints how many there are
   * @param {boolean} moved the next attempt goes to another node
   * @param {number} leftMs of the call
   * @returns {number} milliseconds until the next attempt
   */
  wait(endpoints, moved, leftMs) {
    const { reason, status, retryAfterMs = 0 } = this.#last ?? {}
    const wait = backoff(this.#count, endpoints)
    if (status === 429 && this.#request.patient) return Math.min(retryAfterMs + wait, TIMEOUT_MAX_MS)
    const overloaded = reason === 'overloaded'
    const askedMs = overloaded ? retryAfterMs : Math.min(retryAfterMs, RETRY_AFTER_MAX_MS)
    // Jitter must not use up the time for the next attempt.
    const spareMs = Math.max(0, (leftMs - askedMs) / 2)
    const jitterMs = Math.random() * Math.min(askedMs * (reason === 'no_leader' ? ELECTION_JITTER : JITTER), spareMs)
    // Other nodes are tried first, but the caller's limit is the same on each. Pages wait for an
    // overloaded cluster if they have the time, because nothing else limits a crowd of them.
    const heeds = status === 429 || this.#count >= endpoints || (overloaded && spareMs > 0 && (inPage() || !moved))
    return heeds ? Math.min(Math.max(wait, askedMs + jitterMs), TIMEOUT_MAX_MS) : wait
  }

  /** The error of a call whose key has expired or is not recognized, so its outcome stays unknown. */
  forgotten() {
    return TallyError.forgotten(/** @type {TallyError} */ (this.#last), /** @type {string} */ (this.#key))
  }

  /** The error of a call that has run out of time. */
  outcome() {
    // The last attempt may have gone to a node that is down.
    const last = (this.#last?.reason === 'unreachable' ? this.#outage : undefined) ?? this.#last ?? new TallyError('timeout', 'the time was over before the first attempt')
    return this.#uncertain && this.#request.mutates ? TallyError.outcomeUnknown(last, this.#key) : last
  }

  /**
   * The error of a call that its caller has aborted.
   *
   * @param {unknown} cause
   */
  aborted(cause) {
    const error = givenUp(cause)
    if (!this.#uncertain || !this.#request.mutates) return error
    return Object.assign(TallyError.outcomeUnknown(error, this.#key), { name: error.name })
  }
}
