// Requests on an open socket. They spare a quiet page a new connection and a preflight request.

import { inNextServer, inWorkers, isHidden, monotonicMs } from '../platform.js'
import { ClogDetector } from './clog.js'

/**
 * @typedef {import('./request.js').Request} Request
 * @typedef {import('./request.js').Headers} Headers
 * @typedef {import('./request.js').FetchResponse} FetchResponse
 * @typedef {import('../scope.js').Scope} Scope
 *
 * What requests need of their socket.
 * @typedef {object} Link
 * @property {() => Headers | undefined} caller the credentials that the node has accepted; undefined if the socket takes nothing new
 * @property {() => number} nextID
 * @property {(message: string) => void} send
 * @property {() => void} settled called when an attempt no longer needs the socket
 * @property {(ms: number) => void} silent called if HTTP works, while the socket has been silent for so long after a request
 *
 * @typedef {object} Waiter
 * @property {(response: FetchResponse) => void} resolve
 * @property {(error: Error) => void} reject
 * @property {import('./clog.js').Mark} sent
 */

// A node takes larger messages only while it has memory to spare.
const MESSAGE_BYTES_MAX = 4096
// Lists of all groups or contributions are left out, because their size would delay subscriptions.
const ROUTES = /^\/v1\/(groups\/|rankings\/|(batch|bulk|query)\?)/
const LONG_POLL = /[?&]wait=/
const HEADERS = ['If-Match', 'X-Tally-Cluster', 'X-Tally-Timeout']
// How long requests avoid a socket whose node has failed one. Over HTTP, a proxy can choose another node.
const REST_MS = 10_000

/** The unanswered requests of one socket. */
export class SocketRequests {
  /** How many the node allows at once. */
  limit = 0
  #link
  /** @type {Map<number, Waiter>} */
  #waiters = new Map()
  /** @type {Set<number>} those whose attempt has ended. Until they are answered, the socket may be dead. */
  #overdue = new Set()
  #failedMs = -Infinity
  /** @type {number | undefined} when the first request after the node's last message was sent */
  #askedMs
  #clog = new ClogDetector()

  /** @param {Link} link */
  constructor(link) {
    this.#link = link
  }

  /** True if the socket can take a request now. */
  get available() {
    // Only a fetch outlasts its page. Next.js and Workers tie each request to the one that they serve.
    if (isHidden() || inNextServer() || inWorkers()) return false
    if (this.#overdue.size > 0 || monotonicMs() - this.#failedMs < REST_MS) return false
    if (this.#clog.isClogged) return false
    return this.#link.caller() !== undefined && this.#waiters.size < this.limit
  }

  /** True while an attempt waits for its response. */
  get awaited() {
    return this.#waiters.size > 0
  }

  /**
   * Sends a request, or returns undefined if it needs HTTP. The promise rejects if the socket closes.
   * It stays pending if the scope ends first.
   *
   * @param {Request} request
   * @param {Headers} headers
   * @param {Scope} scope of the attempt
   * @returns {Promise<FetchResponse> | undefined}
   */
  trySend(request, headers, scope) {
    if (!this.available || scope.aborted || !isSameCaller(headers, this.#link.caller())) return undefined
    const id = this.#link.nextID()
    const message = requestMessage(id, request, headers)
    if (message === undefined) return undefined
    return new Promise((resolve, reject) => {
      this.#waiters.set(id, { resolve, reject, sent: this.#clog.mark() })
      this.#askedMs ??= monotonicMs()
      scope.listen(() => this.#giveUp(id))
      this.#link.send(message)
    })
  }

  /**
   * Records a message of any type.
   *
   * @param {number} dataLength its length if it has a subscription's data, or else 0
   */
  heard(dataLength) {
    const [oldest] = this.#waiters.values()
    this.#askedMs = undefined
    this.#clog.received(dataLength, oldest?.sent)
  }

  /**
   * Is called when any request of the client has succeeded. Silence alone does not prove that the socket
   * is dead: an overloaded node is silent too, and its pages must not all reconnect.
   */
  closeIfDead() {
    if (this.#askedMs !== undefined) this.#link.silent(monotonicMs() - this.#askedMs)
  }

  /** @param {any} message a response; this throws if it is malformed */
  take(message) {
    const response = responseOf(message)
    // New connections would only add to an overload.
    if (response.status >= 500 && message.body?.code !== 'overloaded') this.#failedMs = monotonicMs()
    this.#waiters.get(message.id)?.resolve(response)
    this.#waiters.delete(message.id)
    this.#overdue.delete(message.id)
    this.#link.settled()
  }

  /** Fails all attempts. Whatever has closed the socket, it says nothing about their outcome. */
  closed() {
    for (const { reject } of this.#waiters.values()) reject(new Error('the socket has closed'))
    this.#waiters.clear()
    this.#askedMs = undefined
  }

  /** @param {number} id */
  #giveUp(id) {
    if (!this.#waiters.delete(id)) return
    this.#overdue.add(id)
    this.#link.settled()
  }
}

/** @type {(a: Headers, b: Headers | undefined) => boolean} */
const isSameCaller = (a, b) => a.Authorization === b?.Authorization && a['X-Tally-User'] === b?.['X-Tally-User']

/**
 * Returns the message for a request, or undefined if no socket can carry it.
 *
 * @param {number} id
 * @param {Request} request
 * @param {Headers} all
 */
function requestMessage(id, { method, path, body, cacheable, repeatable }, all) {
  const { Authorization, 'X-Tally-User': user, 'Idempotency-Key': idempotencyKey, ...headers } = all
  // The repeatable changes are administration.
  if (cacheable || repeatable || !ROUTES.test(path) || LONG_POLL.test(path)) return undefined
  if (!Object.keys(headers).every((name) => HEADERS.includes(name))) return undefined
  const head = JSON.stringify({ type: 'request', id, method, path, idempotencyKey, headers })
  const message = body === undefined ? head : `${head.slice(0, -1)},"body":${body}}`
  return isSmall(message) ? message : undefined
}

/** @param {string} message a character outside ASCII has up to three bytes */
function isSmall(message) {
  return message.length <= MESSAGE_BYTES_MAX && message.replace(/[^ -~]/g, '...').length <= MESSAGE_BYTES_MAX
}

/**
 * @param {any} message
 * @returns {FetchResponse}
 */
function responseOf({ status, headers, body }) {
  if (!Number.isInteger(status)) throw new Error('a response without a status')
  return {
    ok: status >= 200 && status < 300,
    status,
    headers: { get: (name) => (typeof headers?.[name.toLowerCase()] === 'string' ? headers[name.toLowerCase()] : null) },
    body: null,
    text: async () => JSON.stringify(body) ?? '',
  }
}
