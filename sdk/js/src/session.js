import { Caller } from './calls/caller.js'
import { Clock } from './calls/clock.js'
import { Queued } from './pagequeue/queued.js'
import { Emitter } from './emitter.js'
import { TallyError, notReady } from './errors.js'
import { Credentials, isSameUser } from './identity/credentials.js'
import { Guest } from './identity/guest.js'
import { EVENT, TYPES } from './names.js'
import { followPage } from './page.js'
import { checkTimeout, isTimeout } from './parameters.js'
import { isHidden, newWorkSet } from './platform.js'
import { Scope } from './scope.js'
import { Carriers } from './transport/carriers.js'
import { Endpoints } from './transport/endpoints.js'

/** @typedef {import('./identity/credentials.js').Identity} Identity */
/** @template Work @typedef {import('./workers.js').WorkSet<Work>} WorkSet */

const TIMEOUT_MS = 15_000
const ATTEMPT_MS = 5_000
// A socket needs four round trips until its first message. On a congested link, each takes seconds.
const SLOW_ATTEMPT_MS = 15_000

/** Knows who calls, and owns everything that runs for this caller: calls and subscriptions. */
export class Session {
  /** @type {WorkSet<import('./subscribe/subscription.js').Subscription>} each adds and removes itself */
  subscriptions = newWorkSet()
  /** The handlers of the program. */
  events = new Emitter((error, name) => this.error(`a handler of ${name} has thrown`, error))
  /** The handlers of the client's own parts, for 'user', 'identified', 'hide', 'wake', 'storage', 'read', 'changed' and 'end'. */
  changes = new Emitter((error) => this.error(error))
  clock = new Clock()
  queued = new Queued()
  ready = true
  /** True while the page is left. Subscriptions then have no connection. */
  suspended = false
  /** Rises when the caller is replaced by one who may not see the same. */
  userTerm = 0
  logLevel = 2
  /** @type {Credentials} */
  credentials
  /** @type {WorkSet<() => void>} the stop function of each watch, live query and renewal of the program */
  #stops = newWorkSet()
  /** @type {WorkSet<Scope>} calls in progress */
  #calls = newWorkSet()
  /** True if the program has set a time limit for all calls. */
  #hasTimeout
  #loggedIn = false
  #destroyed = false
  /** Whether this user has been told that the token has expired. */
  #toldExpired = false
  /** The caller before the next change of user. */
  #last
  #leavePage

  /**
   * @param {import('../types/index.d.ts').CreateOptions} options
   * @param {import('./transport/endpoints.js').Download} [download] missing in /tally.js, whose responses are small
   * @param {import('./identity/app.js').App} [app] missing in /tally.js, and without a guest
   */
  constructor({ endpoints, baseURL, userID, token, guest = false, timeout: givenMs, attemptTimeout, watch, fetch }, download, app) {
    const timeout = givenMs === undefined ? TIMEOUT_MS : givenMs
    const strictTimeout = attemptTimeout !== undefined
    const attemptMs = strictTimeout ? attemptTimeout : ATTEMPT_MS
    if (!isTimeout(timeout) || !isTimeout(attemptMs)) throw new TypeError('timeout and attemptTimeout are milliseconds, from 1 to 2147483647')
    if (guest && userID !== undefined) throw new TypeError('a guest gets its name from the nodes; give either guest or userID')
    this.timeoutMs = timeout
    this.#hasTimeout = givenMs !== undefined
    const http = { fetch, download: strictTimeout ? undefined : download }
    this.endpoints = new Endpoints(endpoints ?? (baseURL === undefined ? [] : [baseURL]), http, (error) => this.#netStateChanged(error), () => this.#reconnect())
    this.carriers = new Carriers({
      endpoints: this.endpoints,
      attemptMs,
      slowAttemptMs: attemptTimeout ?? SLOW_ATTEMPT_MS,
      form: watch,
      customFetch: fetch !== undefined,
    })
    this.caller = new Caller(this.endpoints, this.clock, attemptMs, (identity) => this.#refused(identity))
    this.credentials = this.#identify({ userID, token, guest: guest ? new Guest(this.caller, this.endpoints, timeout, app) : undefined })
    this.#last = this.credentials.current
    this.#leavePage = followPage({
      hide: () => this.#hide(),
      show: () => this.#wake(false),
      visibility: () => this.changes.emit(isHidden() ? 'hide' : 'wake', {}),
      online: () => this.#wake(this.suspended),
      storage: (event) => this.changes.emit('storage', event),
    })
  }

  // --- who calls ---

  /**
   * @param {string} userID
   * @param {string | undefined} token
   * @returns {boolean} whether a user was logged in already
   */
  login(userID, token) {
    if (this.#destroyed) throw notReady()
    if (userID === undefined) throw TallyError.refused('invalid_user', 'userID is missing')
    const credentials = this.#identify({ userID, token })
    this.credentials.close()
    this.credentials = credentials
    const repeated = this.#loggedIn
    this.ready = this.#loggedIn = true
    this.#userChanged()
    // Emitted later, so that a handler that is added after the promise has resolved gets the event.
    setTimeout(() => this.ready && this.events.emit(EVENT.SDK_READY, { userID }), 0)
    return repeated
  }

  /** Forgets the token, and asks the token function who calls now. */
  async askWhoCalls() {
    this.requireReady()
    const { credentials } = this
    credentials.forget()
    await credentials.prepare().catch(() => {}) // calls and subscriptions ask again, and report it
  }

  logout() {
    this.#end()
    this.credentials = this.#identify({})
    this.#userChanged()
    this.events.emit(EVENT.SDK_NOT_READY, {})
  }

  destroy() {
    if (this.#destroyed) return
    this.#destroyed = true
    this.ready = false
    for (const scope of this.#calls) scope.abort(notReady())
    this.#end()
    this.#leavePage()
    this.endpoints.home.close()
    this.events.emit(EVENT.SDK_DESTROY, {})
    this.events.clear()
  }

  /** Reports a refused token. Without this event, a client that only watches would not learn of it. */
  kickedOut() {
    if (this.#toldExpired) return
    this.#toldExpired = true
    this.events.emit(EVENT.KICKED_OUT, { type: TYPES.KICKED_OUT_USERSIG_EXPIRED })
  }

  /** @param {Identity} identity of a call */
  #refused(identity) {
    if (identity === this.credentials.current && identity.headers.Authorization) this.kickedOut()
  }

  /** @param {Omit<import('./identity/credentials.js').CredentialsConfig, 'timeoutMs' | 'changed' | 'identified'>} who */
  #identify(who) {
    return new Credentials({
      ...who,
      timeoutMs: this.timeoutMs,
      changed: (sameUser) => (sameUser ? this.#tokenChanged() : this.#userChanged()),
      identified: () => this.changes.emit('identified', {}),
    })
  }

  #tokenChanged() {
    this.carriers.identityChanged(this.credentials.current)
    for (const subscription of this.subscriptions) if (subscription.state === 'unauthenticated') subscription.restart()
  }

  #userChanged() {
    const { current } = this.credentials
    const last = this.#last
    // What nobody may see, everybody may.
    const another = !isSameUser(last, current) && (last.user !== undefined || 'Authorization' in last.headers)
    this.#last = current
    this.#toldExpired = false
    if (another) this.userTerm++
    for (const subscription of this.subscriptions) subscription.userChanged(another)
    this.carriers.identityChanged(current)
    this.changes.emit('user', { another })
    if (another || current.user !== last.user) this.events.emit(EVENT.USER_CHANGED, { user: current.user })
  }

  /** Ends all that runs for the caller, except calls. */
  #end() {
    this.ready = this.#loggedIn = false
    this.credentials.close()
    this.changes.emit('end', {})
    for (const stop of this.#stops) stop()
    for (const subscription of this.subscriptions) subscription.close()
    this.carriers.disconnect()
  }

  // --- the life of a page ---

  /** A page in the back/forward cache would keep its connections, and browsers allow only six. */
  #hide() {
    this.suspended = true
    for (const subscription of this.subscriptions) subscription.interrupt()
    this.carriers.disconnect()
    this.changes.emit('hide', {})
  }

  /**
   * Connects again at once. Connections of the last network may be dead without a sign.
   *
   * @param {boolean} suspended
   */
  #wake(suspended) {
    this.suspended = suspended
    this.credentials.reload()
    this.#reconnect()
    this.changes.emit('wake', {})
  }

  #reconnect() {
    for (const subscription of this.subscriptions) subscription.restart()
    this.carriers.disconnect()
    this.caller.wake()
  }

  // --- what runs ---

  /** @param {string} [idempotencyKey] of an earlier call */
  requireReady(idempotencyKey) {
    if (!this.ready) throw notReady(idempotencyKey)
  }

  /**
   * Returns the stop function of something that the program has started. It calls `end` once, at the
   * latest when the client logs out or ends.
   *
   * @param {() => void} end
   */
  hold(end) {
    const stop = () => {
      if (this.#stops.delete(stop)) end()
    }
    this.#stops.add(stop)
    return stop
  }

  /**
   * Runs a call with its time limit and its signal.
   *
   * @template T
   * @param {import('../types/index.d.ts').CallOptions | undefined} options
   * @param {(scope: Scope) => Promise<T>} call
   */
  async within(options, call) {
    if (options?.timeout !== undefined) checkTimeout(options.timeout)
    const scope = new Scope([options?.signal], options?.timeout ?? this.timeoutMs)
    if (options?.timeout === undefined && !this.#hasTimeout) scope.defaultMs = this.timeoutMs
    this.#calls.add(scope)
    try {
      return await call(scope)
    } finally {
      scope.end()
      this.#calls.delete(scope)
    }
  }

  // --- what the program is told ---

  /**
   * Returns a function that calls a callback of the program, and logs what it throws.
   *
   * @template {unknown[]} Parameters
   * @param {string} name for the log
   * @param {(...parameters: Parameters) => void} callback
   * @returns {(...parameters: Parameters) => unknown}
   */
  guard(name, callback) {
    return (...parameters) => {
      try {
        return callback(...parameters)
      } catch (error) {
        this.error(`a callback for ${JSON.stringify(name)} has thrown`, error)
      }
    }
  }

  /**
   * Returns the guarded callback `failed`, or one that logs the error if the program has none.
   *
   * @param {string} name for the log
   * @param {((error: TallyError) => void) | undefined} failed
   */
  guardFailed(name, failed = (error) => this.error(`${name}: ${error.message}`)) {
    return this.guard(name, failed)
  }

  /** @param {string} text */
  warn(text) {
    if (this.logLevel <= 2) console.warn('tally:', text)
  }

  /** @param {...unknown} parts */
  error(...parts) {
    if (this.logLevel <= 3) console.error('tally:', ...parts)
  }

  /**
   * Reports that the cluster is unavailable, or that it answers again.
   *
   * @param {Error} [error]
   */
  #netStateChanged(error) {
    if (error) this.warn(`the cluster is unavailable, and the client keeps trying: ${error.message}`)
    this.events.emit(EVENT.NET_STATE_CHANGE, error ? { state: TYPES.NET_STATE_DISCONNECTED, error } : { state: TYPES.NET_STATE_CONNECTED })
  }
}
