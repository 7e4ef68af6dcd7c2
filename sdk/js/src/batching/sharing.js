// Concurrent changes of a service share requests to /v1/bulk. Each keeps its own idempotency key and
// its own result. Retries share them too, or a failover would need a request for each call.

import { TallyError } from '../errors.js'
import { newAbortController } from '../platform.js'
import { decodeProblem, isRefused, send } from '../transport/request.js'
import { timeLeftMs, timeoutHeader } from '../calls/attempt.js'

/**
 * @typedef {import('../calls/attempt.js').Attempt} Attempt
 * @typedef {import('../transport/request.js').Request} Request
 * @typedef {{reply?: any, error?: unknown, alone?: boolean}} Result alone: nothing was changed, and its own request may succeed
 * @typedef {Map<Attempt, Result>} Results
 *
 * @typedef {object} Support whether bulks get through to an endpoint
 * @property {number} noBulksMs the end of the time without bulks, by Date.now
 * @property {number} broken how many bulks in a row have broken off, each after a single change got through
 * @property {boolean} answered a single change has succeeded since the last bulk broke off
 */

// The shortest time limit of an attempt that can afford to wait for others.
const WAIT_MIN_MS = 45
// With larger bulks, a few hundred callers would all wait for one response, while the program is idle.
export const CHANGES_MAX = 256
// The size limits of a bulk, and of a change in it. A character has up to three bytes.
export const CHARACTERS_MAX = 256 * 1024
const CHANGE_CHARACTERS_MAX = 8 * 1024
// How long changes are sent alone to an endpoint without bulks.
const NO_BULKS_MS = 60_000
// After so many broken bulks, a proxy seems to pass only single changes.
const BROKEN_MAX = 5

export class Sharing {
  #endpoints
  /** @type {Map<import('../transport/endpoints.js').Endpoint, Support>} */
  #supports = new Map()

  /** @param {import('../transport/endpoints.js').Endpoints} endpoints */
  constructor(endpoints) {
    this.#endpoints = endpoints
  }

  get #support() {
    const { current } = this.#endpoints
    const support = this.#supports.get(current) ?? { noBulksMs: 0, broken: 0, answered: false }
    this.#supports.set(current, support)
    return support
  }

  /**
   * Returns the same name for attempts that can share a bulk, and undefined for one that must go alone.
   *
   * @param {Attempt} attempt
   */
  partyOf(attempt) {
    const { request: { inBulk, body }, headers } = attempt
    if (!inBulk || String(body).length > CHANGE_CHARACTERS_MAX) return undefined
    if (timeLeftMs(attempt) < WAIT_MIN_MS || Date.now() < this.#support.noBulksMs) return undefined
    return `${headers.Authorization ?? ''}\n${headers['X-Tally-User'] ?? ''}`
  }

  /** Returns a function to call if a single change that is sent now succeeds. */
  trackSingle() {
    const support = this.#support
    const { broken } = support
    return () => {
      support.answered ||= broken === support.broken
    }
  }

  /**
   * Sends one request, which lasts while one of its calls waits. It never rejects.
   *
   * @param {Attempt[]} attempts of one party
   * @param {Request['answered']} answered
   * @returns {Promise<Results>}
   */
  async send(attempts, answered) {
    if (attempts.length === 0) return new Map()
    const support = this.#support
    const visit = this.#endpoints.visit(true)
    for (const attempt of attempts) attempt.visit = visit
    const call = whileAnyWaits(attempts)
    try {
      const request = { ...bulkRequest(attempts), answered }
      const { results } = await send(visit.endpoint, request, bulkHeaders(attempts), call, attempts[0].timeoutMs)
      support.broken = 0
      return new Map(attempts.map((attempt, i) => [attempt, resultOf(attempt, results[i])]))
    } catch (error) {
      if (!(error instanceof TallyError)) return new Map(attempts.map((attempt) => [attempt, { error }]))
      if (!call.signal.aborted) recordFailure(support, error)
      // Another refusal may be about the size of the request.
      const alone = error.definite && (lacksBulks(error) || (isRefused(error) && error.status !== 401))
      return new Map(attempts.map((attempt) => [attempt, { error: error.at(undefined), alone }]))
    } finally {
      call.end()
    }
  }
}

/** @param {Attempt[]} attempts */
function whileAnyWaits(attempts) {
  const control = newAbortController()
  let waiting = attempts.length
  const leave = () => {
    waiting--
    if (waiting === 0) control.abort()
  }
  const stops = attempts.map(({ scope }) => scope.listen(leave))
  return {
    signal: control.signal,
    get remainingMs() {
      return Math.max(...attempts.map(({ scope }) => scope.remainingMs))
    },
    end: () => stops.forEach((stop) => stop()),
  }
}

/** @type {(error: TallyError) => boolean} reports whether the node is older, or a proxy does not pass the path */
function lacksBulks(error) {
  return error.status === 404 || error.status === 405 || (isRefused(error) && error.reason === 'unreachable')
}

/** @type {(support: Support, error: TallyError) => void} */
function recordFailure(support, error) {
  if (error.reason === 'unreachable' && support.answered) {
    support.broken++
    support.answered = false
  }
  if (lacksBulks(error) || support.broken >= BROKEN_MAX) {
    support.noBulksMs = Date.now() + NO_BULKS_MS
    support.broken = 0
  }
}

/** @param {Attempt[]} attempts */
function bulkHeaders(attempts) {
  return { ...attempts[0].headers, ...timeoutHeader(Math.min(...attempts.map(timeLeftMs))) }
}

/**
 * @param {Attempt[]} attempts
 * @returns {Request}
 */
function bulkRequest(attempts) {
  const changes = attempts.map(({ key, request }) => `{"idempotencyKey":${JSON.stringify(key)},${String(request.body).slice(1)}`)
  const isResult = (/** @type {any} */ result, /** @type {number} */ i) => (result.error ? decodeProblem(result.error) : attempts[i].request.accepts(result))
  const accepts = (/** @type {any} */ { results }) => results.length === attempts.length && results.every(isResult)
  return { method: 'POST', path: '/v1/bulk?int64=string', body: `{"changes":[${changes.join()}]}`, mutates: true, accepts }
}

/**
 * @param {Attempt} attempt
 * @param {any} reply its element of the response
 * @returns {Result}
 */
function resultOf(attempt, reply) {
  const error = reply.error && decodeProblem(reply.error, reply.retryAfter && reply.retryAfter * 1000)
  if (!error) return { reply }
  if (reply.busy) return { error } // a request for each change would add to the load
  // An earlier attempt may have gone alone. To the nodes, that is another request.
  if (error.reason === 'idempotency_key_reused' && attempt.request.single) return { error, alone: true }
  // A bulk refuses a change that would have to wait for its group. Alone, it can wait, if there is time.
  if (error.reason === 'overloaded' && error.definite && timeLeftMs(attempt) >= WAIT_MIN_MS) return { error, alone: true }
  return { error }
}
