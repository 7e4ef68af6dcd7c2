// One WebSocket to one node. docs/reference/websocket.md describes its messages.

import { TallyError } from '../errors.js'
import { inPage, webSocketClass } from '../platform.js'
import { Scope, pause } from '../scope.js'
import { decodeProblem, isEndpointFailure } from './request.js'
import { SocketRequests } from './socketrequests.js'
import { SILENCE_MS } from './stream.js'

/**
 * @typedef {import('./carriers.js').Channel} Channel
 * @typedef {import('./carriers.js').Identity} Identity
 * @typedef {import('../platform.js').Connection} Connection
 *
 * @typedef {object} Subscriber
 * @property {string} request the message that starts it
 * @property {(message: any) => void} take can throw
 * @property {(error?: unknown) => void} end without an error, the client subscribes again after a pause
 *
 * @typedef {object} SocketConfig
 * @property {import('./endpoints.js').Endpoints} endpoints
 * @property {number} attemptMs how long to wait for the response to a request
 * @property {number} firstMessageMs how long to wait for the node's first message, and for that of each subscription
 * @property {boolean} [customFetch] the program's fetch must see every request
 * @property {() => void} answered called for the node's first message
 * @property {() => void} late called when a first message has not arrived in time
 * @property {(failed: boolean) => void} closed failed says that the socket has ended without any message of a node
 */

// How long a socket without subscriptions waits for the next one. It keeps a process from ending.
const LINGER_MS = 1000
const PAGE_LINGER_MS = 10_000
// When a node stops, its clients reach the other nodes within this time.
const RETURN_MS = 2000
// The close code with which a client gives up on a node. Its user has not left, and stays present.
const GIVING_UP = 4000
// A message has at most 1 MiB, and a character at most three bytes.
const BODY_LENGTH_MAX = 340_000

/**
 * Reports whether a socket can carry a channel.
 *
 * @param {Channel} channel
 */
export function fitsSocket({ topic, request, waitMs }) {
  return topic !== undefined && (waitMs === undefined || (topic === 'groups' && waitMs === 0)) && (request.body ?? '').length <= BODY_LENGTH_MAX
}

export class Socket {
  /** True once a node has sent a message. */
  answered = false
  /** False if new subscriptions need another socket. */
  usable = true
  /** True if it was retired only because its node had no room for another subscription. */
  #full = false
  #config
  #endpoint
  #identity
  /** @type {Identity | undefined} the one that the node has */
  #sentIdentity
  /** How many identities the node has yet to accept. A refusal would leave requests without a response. */
  #unconfirmed = 0
  /** @type {Connection | undefined} */
  #connection
  #open = false
  #closed = false
  /** @type {Map<number, Subscriber>} */
  #subscribers = new Map()
  #lastID = 0
  #requests = new SocketRequests({
    caller: () => (this.usable && this.#isOpen && this.#unconfirmed === 0 ? this.#sentIdentity?.headers : undefined),
    nextID: () => ++this.#lastID,
    send: (message) => {
      clearTimeout(this.#linger)
      this.#send(message)
    },
    settled: () => this.#closeIfUnused(),
    silent: (ms) => {
      if (ms >= this.#config.attemptMs) this.#timeOut()
    },
  })
  /** Ends when the node has been silent for too long. */
  #patience
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #linger

  /**
   * @param {SocketConfig} config
   * @param {Identity} identity
   */
  constructor(config, identity) {
    this.#config = config
    this.#identity = identity
    this.#endpoint = config.endpoints.current
    this.#patience = new Scope([], config.firstMessageMs)
    this.#patience.signal.addEventListener('abort', () => this.#timeOut())
    this.#connect().catch((cause) => this.#fail(this.#unreachable(cause)))
  }

  get endpoint() {
    return this.#endpoint
  }

  /**
   * Takes a new token or user. The subscriptions of another user have ended before. Without any, the
   * node is told with the next one: between two users the caller is nobody, whom it may refuse.
   *
   * @param {Identity} identity
   */
  authenticate(identity) {
    this.#identity = identity
    if (this.#subscribers.size > 0) this.#sendIdentity()
  }

  /**
   * Passes on the replies of a channel. If it fails before the socket has answered, the caller
   * decides whether the node is to blame.
   *
   * @param {Channel} channel
   * @param {AbortSignal} signal
   */
  async receive(channel, signal) {
    const { endpoints } = this.#config
    try {
      const ended = await this.#subscribe(channel, signal)
      if (ended) await pause(Math.random() * RETURN_MS, signal)
    } catch (error) {
      // The rate limit is the same on every node, and a socket that is retired would only multiply.
      if (this.answered && isEndpointFailure(error) && !(error instanceof TallyError && error.status === 429)) {
        endpoints.failed(this.#endpoint, error)
        this.#retire(error instanceof TallyError && error.reason === 'overloaded')
      }
      throw error
    }
  }

  /** Closes the socket. Its subscriptions end, and are not blamed on the node. */
  close() {
    this.#close(false)
  }

  /**
   * @param {Channel} channel
   * @param {AbortSignal} signal
   * @returns {Promise<boolean>} whether the node has ended the subscription
   */
  #subscribe(channel, signal) {
    return new Promise((resolve, reject) => {
      if (signal.aborted) return resolve(false)
      const id = ++this.#lastID
      let begun = false
      const timer = setTimeout(() => {
        if (!this.answered) return // the socket's own time limit decides
        this.#config.late()
        end(new TallyError('timeout', `${this.#endpoint} did not answer in time`))
      }, this.#config.firstMessageMs)
      const remove = () => {
        clearTimeout(timer)
        signal.removeEventListener('abort', leave)
        this.#remove(id)
      }
      const leave = () => {
        // A full node refuses new sockets, but lets this one replace a subscription.
        if (this.#full) this.usable = true
        remove()
        resolve(false)
      }
      const end = (/** @type {unknown} */ error = undefined) => {
        remove()
        // As for streams, a passing error is no failure of a subscription that has worked.
        if (error === undefined || (begun && isPassing(error))) resolve(true)
        else reject(error)
      }
      const take = (/** @type {any} */ message) => {
        const reply = replyOf(channel, message.data)
        if (!channel.request.accepts(reply)) throw new Error('a message that is not one of this watch')
        clearTimeout(timer)
        begun = true
        channel.take(reply)
        if (channel.waitMs === 0) leave()
      }
      const request = subscribeMessage(id, channel)
      signal.addEventListener('abort', leave)
      clearTimeout(this.#linger)
      this.#subscribers.set(id, { request, take, end })
      this.#sendIdentity()
      this.#send(request)
    })
  }

  /** @param {number} id */
  #remove(id) {
    if (!this.#subscribers.delete(id)) return
    this.#send(JSON.stringify({ type: 'end', id }))
    this.#closeIfUnused()
  }

  /**
   * Leaves the node as soon as the other subscriptions have ended, too.
   *
   * @param {boolean} overloaded
   */
  #retire(overloaded) {
    this.#full = overloaded && (this.usable || this.#full)
    this.usable = false
    this.#closeIfUnused()
  }

  #closeIfUnused() {
    if (this.#closed || !this.answered || this.#subscribers.size > 0 || this.#requests.awaited) return
    clearTimeout(this.#linger)
    if (this.usable) this.#linger = setTimeout(() => this.close(), inPage() ? PAGE_LINGER_MS : LINGER_MS)
    else this.close()
  }

  async #connect() {
    const WebSocket = /** @type {new (url: string) => Connection} */ (webSocketClass())
    const connection = (this.#connection = new WebSocket(`${String(this.#endpoint).replace(/^http/, 'ws')}/v1/socket?int64=string`))
    connection.onopen = () => {
      this.#open = true
      this.#sendIdentity()
      for (const { request } of this.#subscribers.values()) this.#send(request)
    }
    connection.onmessage = ({ data }) => {
      try {
        const message = JSON.parse(data)
        this.#requests.heard(message.type === 'data' ? data.length : 0)
        this.#take(message)
      } catch (cause) {
        this.#fail(this.#unreachable(cause))
      }
    }
    // Not every runtime reports a close after an error.
    connection.onerror = connection.onclose = () => this.#fail(this.answered ? undefined : this.#unreachable())
  }

  #sendIdentity() {
    if (!this.#open || this.#sentIdentity === this.#identity) return
    this.#sentIdentity = this.#identity
    this.#unconfirmed++
    this.#send(authMessage(this.#identity))
  }

  /** @param {string} message is dropped until the socket is open, which then sends all that is current */
  #send(message) {
    if (this.#isOpen) this.#connection?.send(message)
  }

  get #isOpen() {
    return this.#open && this.#connection?.readyState === this.#connection?.OPEN
  }

  /** @param {any} message */
  #take(message) {
    const { type, id, retryAfter } = message
    const problem = type === 'error' ? decodeProblem(message.error, retryAfter === undefined ? undefined : retryAfter * 1000) : undefined
    if (type === 'error' ? !problem : !this.answered && type !== 'ready') throw new Error('a message that is not one of a Tally node')
    this.#patience.extend(SILENCE_MS)
    if (!this.answered) this.#firstAnswer(message.cluster, problem?.status)
    if (this.#closed) return
    if (type === 'ready') return this.#ready(message.requests)
    if (type === 'response') return this.#requests.take(message)
    // Even a node without a quorum accepts a socket, so only what it says about subscriptions counts.
    if (problem || type === 'data' || (type === 'progress' && this.#subscribers.has(id))) this.#endpoint.answered(problem)
    if (problem && id === undefined) {
      // The socket was malformed or late, for example because the page was frozen. No subscription is to blame.
      return this.#fail(problem.reason === 'invalid_request' || problem.reason === 'body_too_large' ? this.#unreachable(problem) : problem)
    }
    const subscriber = this.#subscribers.get(id)
    if (problem) {
      if (subscriber && isPassing(problem) && problem.reason !== 'overloaded') this.#leaveNode(problem)
      subscriber?.end(problem)
    } else if (type === 'data' || type === 'progress') {
      try {
        subscriber?.take(message)
      } catch (error) {
        subscriber?.end(error)
      }
    }
  }

  /**
   * A browser hides the headers of the handshake, so the first message names the node's cluster.
   *
   * @param {string | undefined} cluster
   * @param {number} [status]
   */
  #firstAnswer(cluster, status = 200) {
    this.answered = true
    this.#config.answered()
    try {
      this.#endpoint.home.check(this.#endpoint, { status, headers: { get: () => cluster ?? null } }, false)
    } catch (error) {
      return this.#fail(/** @type {TallyError} */ (error))
    }
    this.#closeIfUnused()
  }

  /** @param {number} [requests] how many the node takes at once */
  #ready(requests = 0) {
    this.#unconfirmed--
    this.#requests.limit = requests
    if (this.usable && !this.#config.customFetch) this.#endpoint.socket = this.#requests
  }

  #timeOut() {
    if (!this.answered) this.#config.late()
    const what = this.answered ? 'has gone silent' : 'did not open in time'
    this.#fail(new TallyError('timeout', `the socket to ${this.#endpoint} ${what}`))
  }

  /** @param {TallyError} [error] */
  #leaveNode(error) {
    this.#config.endpoints.failed(this.#endpoint, error)
    this.usable = this.#full = false
  }

  /** @param {unknown} [cause] */
  #unreachable(cause) {
    return new TallyError('unreachable', `the socket to ${this.#endpoint} has failed${cause instanceof Error ? `: ${cause.message}` : ''}`, { cause })
  }

  /** @param {TallyError} [error] missing if the connection has only ended */
  #fail(error) {
    if (this.#closed) return
    if (!this.answered) this.#endpoint.home.lost(this.#endpoint)
    if (this.answered && (!error || isPassing(error))) this.#leaveNode(error)
    this.#close(!this.answered, error, GIVING_UP)
  }

  /**
   * @param {boolean} failed
   * @param {TallyError} [error]
   * @param {number} [code]
   */
  #close(failed, error, code = 1000) {
    if (this.#closed) return
    this.#closed = true
    this.usable = this.#open = false
    this.#patience.end()
    clearTimeout(this.#linger)
    const connection = this.#connection
    if (connection) {
      connection.onopen = connection.onmessage = connection.onclose = null
      connection.onerror = () => {} // some runtimes throw an error that has no handler
      connection.close(code)
    }
    this.#config.closed(failed)
    this.#requests.closed()
    for (const { end } of [...this.#subscribers.values()]) end(error)
  }
}

/**
 * Reports whether a node cannot serve a subscription for now.
 *
 * @param {unknown} error
 */
function isPassing(error) {
  return error instanceof TallyError && (error.status ?? 0) >= 500
}

/** @param {Identity} identity */
function authMessage({ headers }) {
  return JSON.stringify({ type: 'auth', token: headers.Authorization?.slice('Bearer '.length), user: headers['X-Tally-User'] })
}

/**
 * @param {number} id
 * @param {Channel} channel
 */
function subscribeMessage(id, { topic, request, part }) {
  const head = JSON.stringify({ type: topic === 'groups' ? 'watch' : 'query', id, consistency: /[?&]consistency=([^&]*)/.exec(request.path)?.[1] })
  return `${head.slice(0, -1)},"body":${part ? JSON.stringify({ reads: [part] }) : request.body}}`
}

/**
 * Returns the data of a message as the reply to the channel's request.
 *
 * @param {Channel} channel
 * @param {any} data
 */
function replyOf({ part }, data) {
  if (!part) return data
  const result = (data.results ?? data.changed)[0]
  if (result.error) throw decodeProblem(result.error)
  return { ...result, version: '' } // a long poll with this version is answered at once
}
