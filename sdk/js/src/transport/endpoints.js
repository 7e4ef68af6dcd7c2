import { TallyError } from '../errors.js'
import { globalFetch, monotonicMs, resolveURL } from '../platform.js'
import { Home } from './home.js'

/**
 * @typedef {NonNullable<import('../../types/index.d.ts').ConnectOptions['fetch']>} Fetch
 * @typedef {typeof import('./download.js').download} Download
 *
 * @typedef {object} Visit a request to a node
 * @property {Endpoint} endpoint
 * @property {number} sentMs by Date.now, which unlike timers includes the time that the device sleeps
 * @property {() => boolean} othersServed reports whether the node has served a request of the same kind since
 */

/** A node, or a proxy for several. As a string, it is its URL. */
export class Endpoint {
  /** How many requests have succeeded. A node can fail at one kind only. */
  served = { change: 0, read: 0 }
  /** @type {import('./socketrequests.js').SocketRequests | undefined} of its newest socket */
  socket
  /** When the client last left it, by monotonicMs. */
  leftMs = -Infinity
  #url

  /**
   * @param {string} url
   * @param {object} shared by all endpoints of a client
   * @param {Fetch} shared.fetch
   * @param {Download} [shared.download] without it, an attempt ends on time, even while its response arrives
   * @param {(refusal?: TallyError) => void} shared.answered call it when a node has answered a request or a subscription
   * @param {() => void} shared.succeeded call it instead when a request has succeeded
   * @param {Home} shared.home
   */
  constructor(url, { fetch, download, answered, succeeded, home }) {
    this.#url = url
    this.fetch = fetch
    this.download = download
    this.answered = answered
    this.succeeded = succeeded
    this.home = home
  }

  toString() {
    return this.#url
  }
}

// A single failure can be a node that restarts, or a proxy that holds back streams.
const FAILURES_MIN = 3
// A node is left if it has been silent for so long when a caller gives up.
const SILENCE_MS = 900
// A socket can outlast a failure of its node. After this time, requests return to it.
const RETURN_MS = 30_000

/**
 * The nodes of a cluster. Every node can answer every request, so the same one is used until it
 * fails.
 */
export class Endpoints {
  /** @type {Endpoint[]} */
  #list = []
  #index
  /** The distance to the next node in the list. */
  #step
  #changed
  /** How many attempts have failed since the cluster last answered. */
  #failures = 0
  /** @type {Visit | undefined} the first abandoned request since the current node served one */
  #silence

  /**
   * @param {readonly string[]} urls base URLs of the nodes
   * @param {{fetch?: Fetch, download?: Download}} [options]
   * @param {(error?: Error) => void} [changed] called with an error when no node reaches the cluster any more, and without one when a node does again
   * @param {() => void} [moved] called when the client follows a cluster that has replaced its own
   */
  constructor(urls, { fetch = globalFetch(), download } = {}, changed = () => {}, moved = () => {}) {
    if (!Array.isArray(urls) || urls.length === 0) throw new TypeError('give the nodes as endpoints: [\'http://127.0.0.1:8101\', ...], or one as baseURL')
    if (typeof fetch !== 'function') throw new TypeError('fetch is not a function')
    this.home = new Home(this.#list, moved)
    const shared = {
      fetch,
      download,
      answered: (/** @type {TallyError | undefined} */ refusal) => this.#answered(refusal),
      succeeded: () => this.#succeeded(),
      home: this.home,
    }
    for (const url of urls) this.#list.push(new Endpoint(checkEndpoint(url), shared))
    this.#changed = changed
    // Clients with the same list start with different nodes.
    this.#index = Math.floor(Math.random() * urls.length)
    // The clients of a node that fails do not all move to the same one.
    this.#step = Math.random() < 0.5 ? 1 : urls.length - 1
  }

  get current() {
    return this.#list[this.#index]
  }

  get urls() {
    return this.#list.map(String)
  }

  get count() {
    return this.#list.length
  }

  /**
   * Chooses the node for a request that is sent now.
   *
   * @param {boolean} mutates
   * @returns {Visit}
   */
  visit(mutates) {
    this.#returnToSocket()
    const endpoint = this.current
    const kind = mutates ? 'change' : 'read'
    const before = endpoint.served[kind]
    return { endpoint, sentMs: Date.now(), othersServed: () => endpoint.served[kind] > before }
  }

  /**
   * Records that a caller has not waited for the response. If all callers are impatient, no attempt
   * ever fails, and only this moves the client.
   *
   * @param {Visit} visit
   */
  abandoned(visit) {
    if (visit.endpoint !== this.current || visit.othersServed()) return
    if (!this.#silence || this.#silence.othersServed()) this.#silence = visit
    if (Date.now() - this.#silence.sentMs >= SILENCE_MS) this.failed(visit.endpoint)
  }

  /**
   * Changes to the next node, unless another call has already done so after the same failure.
   *
   * @param {Endpoint} endpoint the node that failed
   * @param {unknown} [error] why the attempt has failed; missing if a stream has only ended
   */
  failed(endpoint, error) {
    if (endpoint !== this.current) return
    // The next node has the same rate limit, and would need a new connection.
    if (error instanceof TallyError && error.status === 429 && endpoint.socket?.available) return
    endpoint.leftMs = monotonicMs()
    this.#silence = undefined
    this.#index = (this.#index + this.#step) % this.#list.length
    if (error instanceof Error && isOutage(error) && ++this.#failures === this.#failuresMax) this.#changed(error)
  }

  #returnToSocket() {
    const index = this.#list.findIndex(({ socket, leftMs }) => socket?.available && monotonicMs() - leftMs >= RETURN_MS)
    if (index < 0 || index === this.#index) return
    this.#index = index
    this.#silence = undefined
  }

  get #failuresMax() {
    return Math.max(FAILURES_MIN, this.#list.length)
  }

  #succeeded() {
    this.#answered()
    for (const { socket } of this.#list) socket?.closeIfDead()
  }

  /** @param {TallyError} [refusal] */
  #answered(refusal) {
    if (refusal && isOutage(refusal)) return
    const back = this.#failures >= this.#failuresMax
    this.#failures = 0
    if (back) this.#changed()
  }
}

/**
 * Reports whether an attempt has not reached the cluster: no node has answered, or one without a quorum.
 *
 * @param {Error & {reason?: string}} error
 */
function isOutage({ reason }) {
  return reason === 'unreachable' || reason === 'timeout' || reason === 'no_leader' || reason === 'shutting_down'
}

// A scheme, a host without a user, and a path. A query and a fragment must be empty.
const ENDPOINT = /^(https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?)\??#?$/

/** @param {string} text */
function checkEndpoint(text) {
  let url
  try {
    url = resolveURL(text)
  } catch {
    throw new TypeError(`${JSON.stringify(text)} is not a URL; an endpoint is one such as http://127.0.0.1:8101, or in a browser a path such as /tally`)
  }
  const endpoint = ENDPOINT.exec(url)?.[1]
  if (!endpoint) {
    throw new TypeError(`${JSON.stringify(text)} is no endpoint; give http:// or https://, host, port and at most a path`)
  }
  return endpoint.replace(/\/+$/, '')
}
