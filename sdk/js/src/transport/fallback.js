// Chooses between a socket and HTTP. A browser does not say why a socket has failed. So sockets count
// as blocked only when HTTP then works.
//
//   sockets ──one fails, and HTTP replies──▶ HTTP ──a socket in the background answers──▶ sockets

import { monotonicMs } from '../platform.js'
import { Scope, pause } from '../scope.js'
import { Socket } from './socket.js'

/**
 * @typedef {import('./carriers.js').Channel} Channel
 * @typedef {import('./carriers.js').Identity} Identity
 * @typedef {import('./carriers.js').Carrier['receive']} Receive
 */

// How long the first socket may take before HTTP is tried beside it. A proxy can swallow the upgrade.
const HEAD_START_MS = 2000
// If sockets have worked, a failure is probably that of the node. Only each third one is followed by HTTP.
const FAILURES_PER_TRIAL = 3
// The pauses between sockets in the background. The first is short, because the node may have been
// restarting. The last one repeats.
const PROBES_MS = [2000, 15_000, 120_000, 600_000]

/** The carrier that prefers a socket, and remembers whether sockets get through. */
export class SocketFirst {
  #config
  #overHTTP
  /** @type {Set<Socket>} the first usable one gets new subscriptions; the others wait for their last subscription to end */
  #sockets = new Set()
  /** @type {Identity | undefined} */
  #identity
  /** True if a socket has answered since HTTP was last needed. */
  #worked = false
  /** How many sockets in a row have failed without an answer. */
  #failures = 0
  /** True if a socket was late since one last answered. The link may be slow, so the next gets more time. */
  #late = false
  /** @type {number | undefined} when the newest socket begins to use that extra time, by monotonicMs */
  #overdueAtMs
  /** @type {number | undefined} when to try a socket in the background, by monotonicMs; missing while sockets are used */
  #probeAtMs
  #probes = 0
  /** @type {Set<Scope>} the connections over HTTP, which end when a socket answers */
  #fallen = new Set()

  /**
   * @param {import('./carriers.js').CarrierConfig} config
   * @param {Receive} overHTTP
   */
  constructor(config, overHTTP) {
    this.#config = config
    this.#overHTTP = overHTTP
  }

  /** @type {Receive} */
  async receive(channel, identity, signal) {
    this.identityChanged(identity)
    if (this.#probeAtMs === undefined && (await this.#trySocket(channel, identity, signal))) return
    await this.#fallBack(channel, identity, signal)
  }

  /** @param {Identity} identity */
  identityChanged(identity) {
    this.#identity = identity
    for (const socket of this.#sockets) socket.authenticate(identity)
  }

  /** Closes all sockets. The next connection may be on another network, so it tries a socket soon. */
  disconnect() {
    for (const socket of this.#sockets) socket.close()
    if (this.#probeAtMs !== undefined) this.#probeAtMs = 0
  }

  /**
   * @param {Channel} channel
   * @param {Identity} identity
   * @param {AbortSignal} signal
   * @returns {Promise<boolean>} false if HTTP must be tried
   */
  async #trySocket(channel, identity, signal) {
    const socket = this.#socket(identity)
    const scope = new Scope([signal], Infinity)
    const headStart = this.#afterHeadStart(() => {
      if (socket.answered) return
      if (this.#worked) this.#config.endpoints.failed(socket.endpoint)
      scope.abort()
    })
    try {
      await socket.receive(channel, scope.signal)
      return socket.answered || signal.aborted
    } catch (error) {
      if (socket.answered) throw error
      if (!this.#worked || this.#failures % FAILURES_PER_TRIAL === 0) return signal.aborted
      this.#config.endpoints.failed(socket.endpoint, error)
      throw error
    } finally {
      clearTimeout(headStart)
      scope.end()
    }
  }

  /**
   * Sets the timer for trying HTTP beside a socket, whose node may be frozen. A second socket would
   * not help, because browsers open one at a time to each address (RFC 6455, section 4.1).
   *
   * @param {() => void} tryHTTP
   */
  #afterHeadStart(tryHTTP) {
    if (!this.#worked) return setTimeout(tryHTTP, HEAD_START_MS)
    if (this.#overdueAtMs === undefined) return undefined
    return setTimeout(tryHTTP, Math.max(0, this.#overdueAtMs - monotonicMs()))
  }

  /** @type {Receive} */
  async #fallBack(channel, identity, signal) {
    const scope = new Scope([signal], Infinity)
    const take = (/** @type {any} */ reply) => {
      this.#worked = false
      if (this.#probeAtMs === undefined) this.#planProbe()
      channel.take(reply)
    }
    this.#fallen.add(scope)
    void this.#probe(scope.signal)
    try {
      await this.#overHTTP({ ...channel, take }, identity, scope.signal)
    } catch (error) {
      if (!scope.signal.aborted) throw error
    } finally {
      this.#fallen.delete(scope)
      scope.abort()
      scope.end()
    }
  }

  /**
   * Tries sockets in the background, as long as a connection over HTTP lasts.
   *
   * @param {AbortSignal} signal
   */
  async #probe(signal) {
    while (!signal.aborted) {
      if (this.#identity && monotonicMs() >= (this.#probeAtMs ?? Infinity)) {
        this.#planProbe()
        if (this.#socket(this.#identity).answered) this.#answered()
      }
      await pause(this.#probeAtMs === undefined ? PROBES_MS[0] : this.#probeAtMs - monotonicMs(), signal)
    }
  }

  #planProbe() {
    this.#probeAtMs = monotonicMs() + PROBES_MS[Math.min(this.#probes++, PROBES_MS.length - 1)]
  }

  /**
   * Returns the usable socket, or else a new one.
   *
   * @param {Identity} identity
   */
  #socket(identity) {
    for (const socket of this.#sockets) if (socket.usable) return socket
    const closed = (/** @type {boolean} */ failed) => {
      this.#sockets.delete(socket)
      if (failed) this.#failures++
    }
    const { attemptMs, slowAttemptMs } = this.#config
    const firstMessageMs = this.#late ? slowAttemptMs : attemptMs
    this.#overdueAtMs = firstMessageMs > attemptMs ? monotonicMs() + attemptMs : undefined
    const socket = new Socket({
      ...this.#config,
      firstMessageMs,
      answered: () => this.#answered(),
      late: () => (this.#late = true),
      closed,
    }, identity)
    this.#sockets.add(socket)
    return socket
  }

  #answered() {
    this.#worked = true
    this.#late = false
    this.#failures = this.#probes = 0
    this.#probeAtMs = undefined
    for (const scope of this.#fallen) scope.abort()
  }
}
