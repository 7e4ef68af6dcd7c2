import { TallyError, givenUp, isNextInterruption } from '../errors.js'
import { TIMEOUT_MAX_MS, checkHeader } from '../parameters.js'
import { currentOwner, newAbortController } from '../platform.js'
import { Scope } from '../scope.js'
import { remainingMs, subjectOf } from './token.js'

/**
 * The caller with one token. It never changes.
 *
 * @typedef {object} Identity
 * @property {import('../transport/request.js').Headers} headers
 * @property {string} [user]
 * @property {string} [subject] of the token; the option userID can give the user another name
 * @property {() => Promise<Identity | undefined>} [renew] returns the same user with another token, if there is one
 *
 * @typedef {object} CredentialsConfig
 * @property {string} [userID]
 * @property {import('../../types/index.d.ts').ConnectOptions['token']} [token]
 * @property {import('./guest.js').Guest} [guest] is the caller while there is no token
 * @property {number} timeoutMs how long the token function may take
 * @property {(sameUser: boolean) => void} changed called when the caller has another token
 * @property {() => void} identified called when `isKnown` becomes true, even if the caller stays nobody
 */

// A token is renewed when a quarter of its time is left, but at most this long before its end.
const RENEW_EARLY_MS = 60_000
// The shortest time between renewals that no refusal has caused.
const RENEW_PAUSE_MS = 1000

/** Says who the caller is: nobody, a user with a fixed token or a token function, or a guest. */
export class Credentials {
  #config
  /** @type {string | undefined} the fixed token, or the last result of the function */
  #token
  /** When to call the token function again, by Date.now. */
  #dueMs = 0
  /** @type {WeakMap<object, Promise<Identity | undefined>>} the running call of the token function, by its owner */
  #asking = new WeakMap()
  /** @type {Identity} */
  #identity
  /** False until the token function has said whether a user is signed in. */
  #answered = false
  /** True if the last result of the token function was no promise. Such a function is cheap, so each call asks it. */
  #isSynchronous = false
  /** Is aborted and replaced when the user changes, which ends the calls that wait for a token. */
  #term = newAbortController()
  #end = newAbortController()

  /** @param {CredentialsConfig} config */
  constructor(config) {
    this.#config = config
    if (typeof config.token !== 'function') {
      this.#token = config.token || undefined
      this.#answered = true
    }
    config.guest?.listen(() => this.#answered && this.#update(), this.#end.signal)
    this.#identity = this.#identify()
  }

  get current() {
    return this.#identity
  }

  /** True if the client gets new tokens by itself. Otherwise only a login brings one. */
  get renews() {
    return typeof this.#config.token === 'function' || this.#guest !== undefined
  }

  /** True if the caller may be nobody now, and a user later. */
  get mayBeNobody() {
    return this.renews && this.#identity.headers.Authorization === undefined
  }

  /** True if the caller is a guest, or becomes one with its next change. */
  get isGuest() {
    return this.#answered && this.#guest !== undefined
  }

  /** False while the token function may still name another user than `current` has. */
  get isKnown() {
    return this.#answered
  }

  /** Forgets the token of the token function. The caller is nobody until the function answers. */
  forget() {
    if (typeof this.#config.token !== 'function') {
      if (this.#token === undefined) return
      throw new TypeError('the client has a fixed token; call login, or connect with a token function')
    }
    this.#term.abort(new TallyError('aborted', 'the user has changed, so nothing was sent'))
    this.#term = newAbortController()
    this.#token = undefined
    this.#asking = new WeakMap()
    this.#dueMs = 0
    this.#answered = false
    this.#update({ headers: {} })
  }

  /** Learns what other tabs have done while the page was in the back/forward cache. */
  reload() {
    this.#dueMs = 0
    this.#config.guest?.load()
  }

  /**
   * Runs a call with a current token. If the nodes no longer know the guest, the call runs again
   * without it.
   *
   * @template T
   * @param {{needsUser: boolean, scope: Scope, idempotencyKey?: string}} call needsUser creates a guest
   * @param {(identity: Identity) => Promise<T>} run
   * @returns {Promise<T>}
   */
  use(call, run) {
    return this.renews ? this.#useRenewed(call, run) : run(this.#identity)
  }

  /** @type {Credentials['use']} */
  async #useRenewed({ needsUser, scope, idempotencyKey }, run) {
    const term = this.#term.signal
    const prepare = async () => {
      const own = await this.prepare(needsUser)
      if (term.aborted) throw term.reason
      return own
    }
    for (let first = true; ; first = false) {
      const own = await scope.wait(prepare()).catch((cause) => {
        const error = scope.timedOut ? new TallyError('timeout', 'the client got no token in time', { cause }) : scope.signal.aborted ? givenUp(cause) : cause
        throw idempotencyKey === undefined ? error : TallyError.outcomeUnknown(error, idempotencyKey)
      })
      const identity = own ?? this.#identity
      const guest = !own && this.#guest
      try {
        return await run(identity)
      } catch (error) {
        const lost = guest && error instanceof TallyError && error.status === 401 && identity.user !== this.#identity.user
        if (!first || !lost || term.aborted) throw error
      }
    }
  }

  /**
   * Gets a token if there is none, if it expires soon, or if the token function is synchronous. If that
   * fails, a guest stays a guest, and a token from a promise stays in use.
   *
   * @param {boolean} [needsUser] creates a guest
   * @returns {Promise<Identity | undefined>} the caller that a synchronous function has named for this
   *   call; `current` may be that of a later call already
   */
  async prepare(needsUser = false) {
    if (typeof this.#config.token === 'function' && (this.#isSynchronous || Date.now() >= this.#dueMs)) {
      const own = await this.#ask().catch((error) => {
        if ((this.#token === undefined ? !this.isGuest : this.#isSynchronous) || isNextInterruption(error)) throw error
      })
      if (own) return own
    }
    await this.#guest?.prepare(needsUser)
    return undefined
  }

  /**
   * Replaces a token that a node has refused, unless that has happened already.
   *
   * @param {Identity} refused
   */
  async replace(refused) {
    if (refused !== this.#identity) return
    const guest = this.#guest
    if (typeof this.#config.token === 'function') await this.#ask()
    if (refused === this.#identity) await guest?.renew()
  }

  /**
   * Renews each token before it expires, so that a watch has the next one when it needs it.
   *
   * @returns {() => void} ends the renewals
   */
  keepFresh() {
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    let timer
    let stopped = false
    const wait = () => {
      const dueMs = this.#token === undefined ? this.#guest?.dueMs : this.#dueMs
      if (stopped || dueMs === undefined) return
      timer = setTimeout(() => this.prepare().then(wait, wait), Math.min(Math.max(dueMs - Date.now(), RENEW_PAUSE_MS), TIMEOUT_MAX_MS))
    }
    wait()
    return () => {
      stopped = true
      clearTimeout(timer)
    }
  }

  close() {
    this.#end.abort()
  }

  /** The guest, unless there is a token. */
  get #guest() {
    return this.#token === undefined ? this.#config.guest : undefined
  }

  /** Calls share a promise of the token function, but no other result, because the user may change between them. */
  #ask() {
    const asking = this.#asking
    const owner = currentOwner()
    const running = asking.get(owner)
    if (running) return running
    const answer = this.#callTokenFunction(this.#term.signal)
    if (this.#isSynchronous) return answer
    const shared = answer.finally(() => asking.delete(owner))
    asking.set(owner, shared)
    return shared
  }

  /**
   * @param {AbortSignal} term
   * @returns {Promise<Identity | undefined>} see `prepare`
   */
  async #callTokenFunction(term) {
    const provide = /** @type {import('../../types/index.d.ts').TokenFunction} */ (this.#config.token)
    let isSynchronous, scope
    try {
      const result = provide()
      this.#isSynchronous = isSynchronous = typeof Object(result).then !== 'function'
      if (!isSynchronous) scope = new Scope([this.#end.signal, term], this.#config.timeoutMs)
      const token = await (scope?.wait(Promise.resolve(result)) ?? result)
      if (term.aborted) throw term.reason
      if (!token || token !== this.#token || Date.now() >= this.#dueMs) this.#take(token)
    } catch (cause) {
      if (isNextInterruption(cause) || term.aborted) throw cause
      if (this.#token !== undefined) this.#dueMs = Date.now() + RENEW_PAUSE_MS
      throw new TallyError('unauthenticated', `the token function has failed: ${cause instanceof Error ? cause.message : cause}`, { status: 401, cause })
    } finally {
      scope?.end()
    }
    const first = !this.#answered
    this.#answered = true
    // Decoding the same token again would slow down every call.
    if (this.#identity.headers.Authorization !== `Bearer ${this.#token}`) this.#update()
    const own = isSynchronous && !this.#guest ? this.#identity : undefined
    if (first) this.#config.identified()
    return own
  }

  /** @param {string | null | undefined} token of the token function */
  #take(token) {
    this.#token = token ? checkHeader('invalid_user', 'its result', token) : undefined
    // Without a token each call asks again, because the user may have signed in.
    const leftMs = token ? remainingMs(token) : 0
    this.#dueMs = token ? Date.now() + Math.max(leftMs - Math.min(leftMs / 4, RENEW_EARLY_MS), RENEW_PAUSE_MS) : 0
  }

  #update(after = this.#identify()) {
    const before = this.#identity
    if (after.headers.Authorization === before.headers.Authorization && after.user === before.user) return
    this.#identity = after
    this.#config.changed(isSameUser(before, after))
  }

  /** @returns {Identity} */
  #identify() {
    const { userID } = this.#config
    const token = this.#token ?? this.#guest?.token
    const subject = subjectOf(token)
    /** @type {Identity} */
    const identity = { headers: {}, user: userID ?? this.#guest?.user ?? subject, subject }
    if (userID !== undefined) identity.headers['X-Tally-User'] = checkHeader('invalid_user', 'userID', userID)
    if (token) identity.headers.Authorization = `Bearer ${checkHeader('invalid_user', 'the token', token)}`
    if (!this.renews) return identity
    identity.renew = async () => {
      await this.replace(identity)
      // An idempotency key belongs to its user, so another user must not continue a call.
      return this.#identity !== identity && isSameUser(identity, this.#identity) ? this.#identity : undefined
    }
    return identity
  }
}

/**
 * @param {Identity} a
 * @param {Identity} b
 */
export function isSameUser(a, b) {
  return a.user === b.user && a.subject === b.subject && 'Authorization' in a.headers === 'Authorization' in b.headers
}
