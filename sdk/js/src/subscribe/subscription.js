// The one loop that keeps a watch, a live query or a consumer connected.
//
//   connecting ──reply──▶ live ──the connection ends──▶ connecting
//   connecting, live ──failure──▶ waiting ──a pause──▶ connecting
//   connecting, live ──401──▶ unauthenticated ──another token, or 10 s──▶ connecting
//   any ──the page is left──▶ suspended ──the page is shown again──▶ connecting
//   any ──close(), or a refusal──▶ closed

import { TallyError } from '../errors.js'
import { inPage, newAbortController } from '../platform.js'
import { Scope, backoff, pause } from '../scope.js'
import { isRefused } from '../transport/request.js'

/**
 * @typedef {'connecting' | 'live' | 'waiting' | 'unauthenticated' | 'suspended' | 'closed'} State
 * @typedef {(channel: import('../transport/carriers.js').Channel) => Promise<void>} Receive passes on replies until the connection ends
 *
 * What follows an error: the next turn at once, after a backoff, after 10 seconds, or never.
 * @typedef {'again' | 'retry' | 'later' | 'end'} Verdict
 *
 * What a subscription receives. It owns the position, from which each turn continues.
 * @typedef {object} Kind
 * @property {(receive: Receive, signal: AbortSignal) => Promise<void>} turn uses one connection
 * @property {(error: TallyError) => Verdict | undefined} [judge] returns nothing for the usual rules
 * @property {(error: TallyError, replaced: boolean) => void} expired called once for each token that the nodes refuse; a handler of kickedOut may have replaced it
 * @property {(error: TallyError) => void} failed called when the subscription ends by itself
 * @property {() => import('../transport/carriers.js').Channel} [publicChannel] asks for what a caller without a token gets
 * @property {(another: boolean) => void} [userChanged] called before it reconnects after a login or as another user
 */

// How long to wait after a refusal that a login or an operator may end.
export const REFUSED_MS = 10_000
// How often a new token is asked for before the refusal is reported. Each time waits one pause longer.
const RENEWALS_MAX = 3
const RENEWAL_PAUSE_MS = 1000
const RETRY_AFTER_MAX_MS = 60_000

export class Subscription {
  /** @type {State} */
  state = 'connecting'
  /** @type {unknown} the error of the last turn, until a reply arrives */
  failure
  #session
  #kind
  #turn = newAbortController()
  #failures = 0
  /** How many tokens were refused since the last reply. */
  #refusals = 0
  /** @type {unknown} why the last renewal of the token has failed */
  #renewalFailure
  /** @type {unknown} the identity whose refusal was reported, until the next reply */
  #reported

  /**
   * @param {import('../session.js').Session} session
   * @param {Kind} kind
   */
  constructor(session, kind) {
    this.#session = session
    this.#kind = kind
  }

  start() {
    this.#session.subscriptions.add(this)
    void this.#run()
  }

  /** Ends the current connection or pause, so that the next turn begins. */
  interrupt() {
    if (this.state !== 'closed') this.state = 'connecting'
    this.#turn.abort()
  }

  /** Reconnects at once, and forgets earlier failures. */
  restart() {
    this.#succeeded()
    this.interrupt()
  }

  /** @param {boolean} another the last user may have seen what this one may not */
  userChanged(another) {
    this.#kind.userChanged?.(another)
    this.restart()
  }

  close() {
    this.state = 'closed'
    this.#session.subscriptions.delete(this)
    this.#turn.abort()
  }

  async #run() {
    while (this.state !== 'closed') {
      const { signal } = (this.#turn = newAbortController())
      this.state = this.#session.suspended ? 'suspended' : 'connecting'
      try {
        if (this.state === 'suspended') await pause(Infinity, signal)
        else await this.#kind.turn((channel) => this.#receive(channel, signal), signal)
      } catch (error) {
        if (!signal.aborted) await this.#recover(error, signal)
      }
    }
  }

  /**
   * Uses one connection, with a current token. If the token is refused, it gets a new one and
   * returns, so that the next turn continues from the last position.
   *
   * @param {import('../transport/carriers.js').Channel} channel
   * @param {AbortSignal} signal
   */
  async #receive(channel, signal) {
    const { credentials, carriers } = this.#session
    const take = (/** @type {any} */ reply) => {
      this.state = 'live'
      channel.take(reply)
      this.#succeeded()
      this.#refusals = 0
      this.#reported = undefined
    }
    if (!credentials.renews) return carriers.receive({ ...channel, take }, credentials.current, signal)

    const scope = new Scope([signal], Infinity)
    let identity, stopRenewals
    try {
      await scope.wait(credentials.prepare())
      if (signal.aborted) return
      identity = credentials.current
      stopRenewals = credentials.keepFresh()
      await carriers.receive({ ...channel, take }, identity, signal)
    } catch (error) {
      if (signal.aborted || !isUnauthenticated(error)) throw error
      await this.#renew(error, identity, scope)
    } finally {
      stopRenewals?.()
      scope.end()
    }
  }

  /**
   * Asks for another token, or throws the refusal if several have not helped.
   *
   * @param {TallyError} refusal
   * @param {import('../identity/credentials.js').Identity | undefined} refused missing if there was no token to send
   * @param {Scope} scope
   */
  async #renew(refusal, refused, scope) {
    if (this.#refusals === RENEWALS_MAX) {
      this.#refusals = 0
      throw Object.assign(refusal, this.#renewalFailure && { cause: this.#renewalFailure })
    }
    await pause(this.#refusals++ * RENEWAL_PAUSE_MS, scope.signal)
    this.#renewalFailure = undefined
    if (!refused || scope.signal.aborted) return
    await scope.wait(this.#session.credentials.replace(refused)).catch((cause) => (this.#renewalFailure = cause))
  }

  /**
   * Handles the error of a turn, and waits until the next one may begin.
   *
   * @param {unknown} error
   * @param {AbortSignal} signal
   */
  async #recover(error, signal) {
    if (!(error instanceof TallyError)) {
      this.#session.warn(`watch: ${error}`) // a reply that makes no sense
      return this.#wait('waiting', error, 0, signal)
    }
    const verdict = this.#kind.judge?.(error) ?? usualVerdict(error)
    if (verdict === 'again' || signal.aborted) return
    if (verdict === 'end') {
      this.close()
      return this.#kind.failed(error)
    }
    if (verdict === 'retry') return this.#wait('waiting', error, this.#retryAfterMs(error), signal)

    this.#session.warn(`watch: ${error.message}`)
    const waited = this.#wait(error.status === 401 ? 'unauthenticated' : 'waiting', error, REFUSED_MS, signal)
    if (error.status === 401) {
      this.#reportToken(error)
      await this.#showPublic(signal)
    }
    await waited
  }

  /**
   * Keeps public numbers current while a client that gets its own tokens has none.
   *
   * @param {AbortSignal} signal
   */
  async #showPublic(signal) {
    const { credentials, carriers } = this.#session
    const channel = this.#kind.publicChannel?.()
    if (!channel || !credentials.renews || signal.aborted) return
    await carriers.receive(channel, { headers: {} }, signal).catch(() => {}) // the refusal of the token was reported
  }

  /** @param {TallyError} error */
  #reportToken(error) {
    const { current } = this.#session.credentials
    if (this.#reported === current) return
    this.#reported = current
    this.#session.kickedOut()
    if (this.state !== 'closed') this.#kind.expired(error, current !== this.#session.credentials.current)
  }

  /**
   * If a node is busy, the others are tried first. The caller's rate limit is the same on every node.
   *
   * @param {TallyError} error
   */
  #retryAfterMs({ status, retryAfterMs = 0 }) {
    return status === 429 || this.#failures + 1 >= this.#session.endpoints.count ? Math.min(retryAfterMs, RETRY_AFTER_MAX_MS) : 0
  }

  /**
   * @param {State} state
   * @param {unknown} error
   * @param {number} leastMs
   * @param {AbortSignal} signal
   */
  #wait(state, error, leastMs, signal) {
    this.state = state
    this.failure = error
    // The sum keeps the jitter, so that clients with the same Retry-After do not return together.
    return pause(leastMs + backoff(++this.#failures, this.#session.endpoints.count), signal)
  }

  #succeeded() {
    this.#failures = 0
    this.failure = undefined
  }
}

/**
 * @param {TallyError} error
 * @returns {Verdict}
 */
function usualVerdict(error) {
  if (!isRefused(error)) return 'retry'
  return error.status === 401 || mayPass(error) ? 'later' : 'end'
}

/**
 * Reports whether a page waits until a proxy that refuses it is set up properly. Other programs get
 * the error, because their author can read it. 400 and 413 are about the request itself.
 *
 * @param {TallyError} error
 */
export function mayPass({ reason, status }) {
  return inPage() && reason === 'unreachable' && status !== 400 && status !== 401 && status !== 413
}

/**
 * @param {unknown} error
 * @returns {error is TallyError & {status: 401}}
 */
export function isUnauthenticated(error) {
  return error instanceof TallyError && error.status === 401
}
