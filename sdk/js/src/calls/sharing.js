// Concurrent changes of a service share requests to /v1/bulk. Each keeps its own idempotency key and
// its own result. Retries share them too, or a failover would open a connection for each call.

import { TallyError } from '../errors.js'
import { decodeProblem, isRefused, send } from '../transport/request.js'

/**
 * @typedef {import('../transport/endpoints.js').Endpoint} Endpoint
 * @typedef {import('../transport/request.js').Headers} Headers
 * @typedef {import('../transport/request.js').Request} Request
 *
 * @typedef {object} Attempt
 * @property {Request} batch the change as a batch
 * @property {boolean} single alone, it is no batch
 * @property {Headers} headers with the idempotency key
 * @property {number} endMs when the node must have answered, by Date.now
 * @property {(leftMs: number) => Promise<any>} alone sends the change in its own request
 * @property {(reply: any) => void} resolve
 * @property {(error: unknown) => void} reject
 * @property {boolean} [left] its call has ended
 * @property {() => void} [leave] set once it may have been sent; tells its request that its call has ended
 *
 * @typedef {object} Lane attempts that may share a request
 * @property {string} name
 * @property {Endpoint} endpoint
 * @property {number} timeoutMs
 * @property {number} requests in progress
 * @property {Attempt[]} queue
 * @property {ReturnType<typeof setTimeout>} [patience] runs while the queue waits for the end of a request
 *
 * @typedef {object} Traffic what all lanes of an endpoint know
 * @property {number} requests in progress
 * @property {number} noBulksMs the end of the time without bulks, by Date.now
 * @property {number} broken how many bulks in a row have broken off, each after a single change got through
 * @property {boolean} answered a single change has succeeded since the last bulk broke off
 */

// How many requests of a lane are in progress at once.
const REQUESTS_MAX = 4
// How long calls wait for one of these requests to end. Then the requests no longer count, because a
// slow change or a hanging connection must not hold up later calls.
const PATIENCE_MS = 10
// The wait doubles with each so many requests in progress, because the node itself is slow then.
const REQUESTS_PER_DOUBLING = 16
const PATIENCE_MAX_MS = 250
// The shortest time limit of an attempt that can afford to wait.
const WAIT_MIN_MS = 4 * PATIENCE_MS
// The limits of a bulk, and of a change in it. A character has up to three bytes.
const CHANGES_MAX = 500
const CHARACTERS_MAX = 256 * 1024
const CHANGE_CHARACTERS_MAX = 8 * 1024
// How long changes are sent alone to an endpoint without bulks.
const NO_BULKS_MS = 60_000
// After so many broken bulks, a proxy seems to pass only single changes.
const BROKEN_MAX = 5

export class Sharing {
  /** @type {Map<string, Lane>} by name, without idle ones */
  #lanes = new Map()
  /** @type {Map<Endpoint, Traffic>} */
  #traffic = new Map()

  /** @param {Endpoint} endpoint */
  #trafficOf(endpoint) {
    const traffic = this.#traffic.get(endpoint) ?? { requests: 0, noBulksMs: 0, broken: 0, answered: false }
    this.#traffic.set(endpoint, traffic)
    return traffic
  }

  /**
   * Returns a replacement for `send`, whose reply may be that of the batch.
   *
   * @param {Request} batch
   * @returns {typeof send}
   */
  sender(batch) {
    return (endpoint, request, headers, signal, timeoutMs) => {
      const waitMs = Number.parseInt(headers['X-Tally-Timeout'], 10)
      const traffic = this.#trafficOf(endpoint)
      const alone = async (leftMs = waitMs) => {
        const { broken } = traffic
        const reply = await send(endpoint, request, { ...headers, 'X-Tally-Timeout': `${leftMs}ms` }, signal, timeoutMs)
        traffic.answered ||= broken === traffic.broken
        return reply
      }
      if (waitMs < WAIT_MIN_MS || String(batch.body).length > CHANGE_CHARACTERS_MAX || Date.now() < traffic.noBulksMs) return alone()
      // A bulk ends with the first time limit of its changes, so only similar limits share one.
      const name = [endpoint, headers.Authorization, headers['X-Tally-User'], Math.floor(4 * Math.log2(waitMs))].join('\n')
      const lane = this.#lanes.get(name) ?? { name, endpoint, timeoutMs, requests: 0, queue: [] }
      this.#lanes.set(name, lane)
      if (lane.requests < REQUESTS_MAX) return this.#count(lane, alone)
      return this.#wait(lane, { batch, single: Boolean(request.asBatch), headers, endMs: Date.now() + waitMs, alone }, signal)
    }
  }

  /**
   * @param {Lane} lane
   * @param {Omit<Attempt, 'resolve' | 'reject'>} waiting
   * @param {AbortSignal} signal
   */
  #wait(lane, waiting, signal) {
    const attempt = /** @type {Attempt} */ (waiting)
    const abort = () => {
      attempt.left = true
      attempt.leave?.()
      attempt.reject(new TallyError('timeout', `${lane.endpoint} did not answer in time`, { definite: !attempt.leave, cause: signal.reason }))
    }
    const reply = new Promise((resolve, reject) => lane.queue.push(Object.assign(attempt, { resolve, reject })))
    signal.addEventListener('abort', abort)
    this.#advance(lane)
    return reply.finally(() => signal.removeEventListener('abort', abort))
  }

  /**
   * Counts a request while it is in progress.
   *
   * @param {Lane} lane
   * @param {() => Promise<any>} request
   */
  async #count(lane, request) {
    const traffic = this.#trafficOf(lane.endpoint)
    traffic.requests++
    lane.requests++
    try {
      return await request()
    } finally {
      traffic.requests--
      lane.requests--
      this.#advance(lane)
    }
  }

  /**
   * Does what a lane needs after a change of its queue or its requests.
   *
   * @param {Lane} lane
   */
  #advance(lane) {
    while (lane.queue.length > 0 && lane.requests < REQUESTS_MAX) {
      clearTimeout(lane.patience)
      lane.patience = undefined
      const attempts = take(lane.queue)
      if (attempts.length > 0) void this.#count(lane, () => (attempts.length === 1 ? sendAlone(attempts[0]) : this.#sendBulk(lane, attempts)))
    }
    if (lane.queue.length > 0) lane.patience ??= setTimeout(() => this.#overtake(lane), this.#patienceMs(lane))
    else if (lane.requests === 0 && this.#lanes.get(lane.name) === lane) this.#lanes.delete(lane.name)
  }

  /** @param {Lane} lane */
  #patienceMs({ endpoint, queue: [first] }) {
    const doublings = Math.floor(this.#trafficOf(endpoint).requests / REQUESTS_PER_DOUBLING)
    return Math.min(PATIENCE_MS * 2 ** doublings, PATIENCE_MAX_MS, (first.endMs - Date.now()) / 4)
  }

  /**
   * Moves the queue to a new lane, and leaves the slow requests in the old one.
   *
   * @param {Lane} slow
   */
  #overtake(slow) {
    const lane = { ...slow, requests: 0, queue: slow.queue.splice(0), patience: undefined }
    this.#lanes.set(lane.name, lane)
    this.#advance(lane)
  }

  /**
   * Sends one request, and settles its attempts.
   *
   * @param {Lane} lane
   * @param {Attempt[]} attempts
   */
  async #sendBulk({ endpoint, timeoutMs }, attempts) {
    const traffic = this.#trafficOf(endpoint)
    const control = new AbortController()
    let waiting = attempts.length
    for (const attempt of attempts) attempt.leave = () => --waiting === 0 && control.abort()
    const waitMs = Math.max(1, Math.min(...attempts.map(({ endMs }) => endMs)) - Date.now())
    const { 'Idempotency-Key': _, ...headers } = attempts[0].headers
    try {
      const { results } = await send(endpoint, bulkRequest(attempts), { ...headers, 'X-Tally-Timeout': `${waitMs}ms` }, control.signal, timeoutMs)
      traffic.broken = 0
      attempts.forEach((attempt, i) => settle(attempt, results[i]))
    } catch (error) {
      if (!(error instanceof TallyError)) return attempts.forEach(({ reject }) => reject(error))
      // The node is older, or a proxy does not pass the path.
      const unknown = error.status === 404 || error.status === 405 || (isRefused(error) && error.reason === 'unreachable')
      if (error.reason === 'unreachable' && !control.signal.aborted && traffic.answered) {
        traffic.broken++
        traffic.answered = false
      }
      if (unknown || traffic.broken >= BROKEN_MAX) {
        traffic.noBulksMs = Date.now() + NO_BULKS_MS
        traffic.broken = 0
      }
      // Another refusal may be about the size of the request.
      const alone = error.definite && (unknown || (isRefused(error) && error.status !== 401))
      for (const attempt of attempts) {
        if (alone) void sendAlone(attempt)
        else attempt.reject(error.at(undefined))
      }
    }
  }
}

/**
 * Removes as many attempts from the queue as fit a bulk.
 *
 * @param {Attempt[]} queue
 */
function take(queue) {
  let count = 0
  for (let size = 0; count < Math.min(queue.length, CHANGES_MAX) && size < CHARACTERS_MAX; count++) size += String(queue[count].batch.body).length
  return queue.splice(0, count).filter(({ left }) => !left)
}

/** @param {Attempt} attempt */
async function sendAlone(attempt) {
  if (attempt.left) return
  attempt.leave = () => {} // the request has the signal of the call
  await attempt.alone(Math.max(1, attempt.endMs - Date.now())).then(attempt.resolve, attempt.reject)
}

/**
 * @param {Attempt[]} attempts
 * @returns {Request}
 */
function bulkRequest(attempts) {
  const changes = attempts.map(({ headers, batch }) => `{"idempotencyKey":${JSON.stringify(headers['Idempotency-Key'])},${String(batch.body).slice(1)}`)
  const isResult = (/** @type {any} */ result, /** @type {number} */ i) => (result.error ? decodeProblem(result.error) : attempts[i].batch.accepts(result))
  const accepts = (/** @type {any} */ { results }) => results.length === attempts.length && results.every(isResult)
  return { method: 'POST', path: '/v1/bulk?int64=string', body: `{"changes":[${changes.join()}]}`, mutates: true, accepts }
}

/**
 * @param {Attempt} attempt
 * @param {any} result its element of the reply
 */
function settle(attempt, result) {
  const error = decodeProblem(result.error, result.retryAfter && result.retryAfter * 1000)
  if (!error) attempt.resolve(result)
  // An earlier attempt may have gone alone. To the nodes, that is another request.
  else if (error.reason === 'idempotency_key_reused' && attempt.single) void sendAlone(attempt)
  // A bulk refuses a change that would have to wait for its group. Alone, it can wait, if there is time.
  else if (error.reason === 'overloaded' && error.definite && attempt.endMs - Date.now() >= WAIT_MIN_MS) void sendAlone(attempt)
  else attempt.reject(error)
}
