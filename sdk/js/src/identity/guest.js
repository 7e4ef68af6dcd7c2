import { TallyError } from '../errors.js'
import { Scope } from '../scope.js'
import { remainingMs } from './token.js'

/**
 * @typedef {object} Stored
 * @property {string} user
 * @property {string} token
 * @property {number} dueMs when to renew the token, by Date.now
 */

const NAME = 'tally-guest'
// A token is renewed after half of its time, or after a day. So each visit extends it.
const RENEW_AFTER_MAX_MS = 86_400_000
const RETRY_MS = 60_000

/**
 * A visitor without an account. All tabs share it through localStorage. Without storage it lasts as
 * long as the client.
 */
export class Guest {
  #caller
  #timeoutMs
  /** One key for each node, so that the guest survives a change of the list of nodes. */
  #keys
  /** @type {Stored | undefined} */
  #stored
  /** @type {string | undefined} the stored text when it was last read or written */
  #text
  /** @type {Promise<void> | undefined} the running request */
  #asking
  /** No renewal begins before this time, unless a node refuses the token. */
  #retryMs = 0
  #changed = () => {}
  /** @type {AbortSignal | undefined} */
  #signal

  /**
   * @param {import('../calls/caller.js').Caller} caller
   * @param {string[]} urls of the nodes
   * @param {number} timeoutMs of calls
   */
  constructor(caller, urls, timeoutMs) {
    this.#caller = caller
    this.#keys = urls.map((url) => `${NAME} ${url}`).sort()
    this.#timeoutMs = 0.9 * timeoutMs // a call that waits for the guest then learns why there is none
    this.#load()
  }

  get user() {
    return this.#stored?.user
  }

  get token() {
    return this.#stored?.token
  }

  get dueMs() {
    return this.#stored && Math.max(this.#stored.dueMs, this.#retryMs)
  }

  /**
   * @param {() => void} changed called when the token changes, also through another tab
   * @param {AbortSignal} signal ends the calls and requests
   */
  listen(changed, signal) {
    this.#changed = changed
    this.#signal = signal
    const load = () => this.#load()
    globalThis.addEventListener?.('storage', load)
    signal.addEventListener('abort', () => globalThis.removeEventListener?.('storage', load))
  }

  /**
   * Begins to renew an old token.
   *
   * @param {boolean} create waits for a new guest if there is none
   */
  async prepare(create) {
    this.#load()
    if (Date.now() >= (this.dueMs ?? Infinity)) {
      this.#retryMs = Date.now() + RETRY_MS
      this.renew().catch(() => {}) // the token is still valid, or else a call reports its refusal
    }
    while (create && !this.#stored) await this.#ask()
  }

  /** Gets a new token for the same guest. It forgets a guest that the nodes refuse. */
  async renew() {
    if (this.#stored) await this.#ask()
  }

  #ask() {
    return (this.#asking ??= this.#askAlone().finally(() => (this.#asking = undefined)))
  }

  /** Asks while no other tab does. Pages without HTTPS have no locks, and sandboxes refuse them. */
  async #askAlone() {
    const { token } = this
    const scope = new Scope([this.#signal], this.#timeoutMs)
    const unlock = await new Promise((locked) => {
      const locks = globalThis.navigator?.locks
      if (!locks) return locked(undefined)
      locks.request(NAME, { signal: scope.signal }, () => new Promise(locked)).catch(() => locked(undefined))
    })
    try {
      this.#load()
      if (this.token !== token) return
      const next = await this.#request(token, scope)
      this.#load() // another tab may have been faster, and may have used its guest
      if (this.token === token) this.#store(next)
    } finally {
      scope.end()
      unlock?.()
    }
  }

  /**
   * @param {string | undefined} old the token to renew
   * @param {Scope} scope
   * @returns {Promise<Stored | undefined>} undefined if the nodes refuse the old token
   */
  async #request(old, scope) {
    // The cluster stores nothing for a guest, so the request can be repeated like a read.
    const request = { method: 'POST', path: '/v1/guests', mutates: false, accepts: isGuest }
    try {
      const { user, token } = await this.#caller.call(request, { headers: old ? { Authorization: `Bearer ${old}` } : {} }, scope)
      this.#retryMs = 0
      return { user, token, dueMs: Date.now() + Math.min(remainingMs(token) / 2, RENEW_AFTER_MAX_MS) }
    } catch (error) {
      if (!(error instanceof TallyError)) throw error
      if (old && error.reason === 'unauthenticated') return undefined
      if (error.reason === 'route_not_found') error.message = 'the nodes have no guests; start them with --guest-secret-file, or connect without the option guest'
      throw error
    }
  }

  /** Takes over what another tab has stored. */
  #load() {
    let stored
    try {
      const text = this.#keys.map((key) => localStorage.getItem(key)).find(Boolean) ?? undefined
      if (text === this.#text) return
      this.#text = text
      stored = JSON.parse(text ?? 'null')
    } catch {
      return // there is no storage, or the text is corrupt
    }
    this.#stored = isGuest(stored) && Number.isFinite(stored.dueMs) ? stored : undefined
    this.#changed()
  }

  /** @param {Stored | undefined} stored */
  #store(stored) {
    this.#stored = stored
    try {
      const text = stored && JSON.stringify(stored)
      for (const key of this.#keys) {
        if (text) localStorage.setItem(key, text)
        else localStorage.removeItem(key)
        this.#text = text
      }
    } catch {
      // The storage is missing or full.
    }
    this.#changed()
  }
}

/** @param {any} reply */
function isGuest(reply) {
  return typeof reply?.user === 'string' && reply.user !== '' && typeof reply.token === 'string' && /^[!-~]+$/.test(reply.token)
}
