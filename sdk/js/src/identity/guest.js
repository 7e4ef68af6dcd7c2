import { TallyError } from '../errors.js'
import { isHidden, onPageEvent, storage, tabLocks } from '../platform.js'
import { Scope } from '../scope.js'
import { remainingMs } from './token.js'

/**
 * @typedef {object} Stored
 * @property {string} user
 * @property {string} token
 * @property {number} dueMs when to renew the token, by Date.now
 *
 * @typedef {Stored & {refusedMs: number}} Former a guest that the nodes have refused
 */

const NAME = 'tally-guest'
// A token is renewed after half of its time, or after a day. So each visit extends it.
const RENEW_AFTER_MAX_MS = 86_400_000
const RETRY_MS = 60_000
// The nodes may have refused a guest only because they were set up wrongly. So it is tried again,
// after a quarter of the time since its refusal, but at least this long.
const FORMER_RETRY_MS = 5000
const FORMER_AGE_MAX_MS = 30 * 86_400_000
const FORMERS_MAX = 3

/**
 * A visitor without an account. All tabs share it through localStorage, and in a page that blocks its
 * storage, it lasts as long as the client. An app keeps it in a storage of its own.
 */
export class Guest {
  #caller
  #endpoints
  #timeoutMs
  /** The storage of the program, if it has given one. It can be asynchronous. */
  #given
  #checkRuntime
  /** One key for each node, so that the guest survives a change of the list of nodes. */
  #keys
  /** @type {Stored | undefined} */
  #stored
  /** @type {Former[]} oldest first */
  #formers = []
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
   * @param {import('../transport/endpoints.js').Endpoints} endpoints
   * @param {number} timeoutMs of calls
   * @param {import('./app.js').App} [app]
   */
  constructor(caller, endpoints, timeoutMs, app) {
    this.#given = app?.storage
    this.#checkRuntime = app?.checkRuntime
    this.#caller = caller
    this.#endpoints = endpoints
    this.#keys = endpoints.urls.map((url) => `${NAME} ${url}`).sort()
    this.#timeoutMs = 0.9 * timeoutMs // a call that waits for the guest then learns why there is none
    this.load()
  }

  get user() {
    return this.#stored?.user
  }

  get token() {
    return this.#stored?.token
  }

  get dueMs() {
    if (!this.#stored) return this.#formers.length > 0 ? this.#retryMs : undefined
    // A later time was stored while the device's clock was wrong.
    const { dueMs } = this.#stored
    return Math.max(dueMs > Date.now() + RENEW_AFTER_MAX_MS ? 0 : dueMs, this.#retryMs)
  }

  /**
   * @param {() => void} changed called when the token changes, also through another tab
   * @param {AbortSignal} signal ends the calls and requests
   */
  listen(changed, signal) {
    this.#changed = changed
    this.#signal = signal
    const stopListening = onPageEvent('storage', () => this.load())
    signal.addEventListener('abort', stopListening)
  }

  /**
   * Begins to renew an old token.
   *
   * @param {boolean} create waits for a new guest if there is none
   */
  async prepare(create) {
    if (create) this.#checkRuntime?.()
    this.load()
    // A read needs no guest, and a write tries again.
    if (this.#given && !this.#stored) await this.#loadGiven(this.#given).catch(() => {})
    if (Date.now() >= (this.dueMs ?? Infinity)) {
      this.#retryMs = Date.now() + RETRY_MS
      this.#ask(false).catch(() => {}) // the token is still valid, or else a call reports its refusal
    }
    while (create && !this.#stored) await this.#ask(true)
  }

  /** Gets a new token for the same guest. It sets a guest aside that all nodes refuse. */
  async renew() {
    if (this.#stored) await this.#ask(false)
  }

  /** @param {boolean} create */
  #ask(create) {
    return (this.#asking ??= this.#askAlone(create).finally(() => (this.#asking = undefined)))
  }

  /**
   * Asks while no other tab does. Pages without HTTPS have no locks, and sandboxes refuse them.
   *
   * @param {boolean} create a new guest, if the nodes know no earlier one
   */
  async #askAlone(create) {
    const { token } = this
    const scope = new Scope([this.#signal], this.#timeoutMs)
    const unlock = await new Promise((locked) => {
      const locks = tabLocks()
      if (!locks) return locked(undefined)
      locks.request(NAME, { signal: scope.signal }, () => new Promise(locked)).catch(() => locked(undefined))
    })
    // A hidden tab may be suspended, and would hold up the first click in the visible one.
    const stopListening = onPageEvent('visibilitychange', () => isHidden() && unlock?.())
    try {
      const given = this.#given
      if (given) await scope.wait(this.#loadGiven(given)).catch(storageFailed)
      this.load()
      if (this.token !== token) return
      const { next, formers } = await this.#find(create, scope)
      // Another tab or client may have been faster, and may have used its guest.
      if (given) await scope.wait(this.#loadGiven(given)).catch(storageFailed)
      this.load()
      if (this.token !== token) return
      const text = formers.length > 0 ? JSON.stringify({ ...next, formers }) : next && JSON.stringify(next)
      if (given) await scope.wait(this.#saveGiven(given, text)).catch(storageFailed)
      else this.#save(text)
      this.#stored = next
      this.#formers = formers
      this.#changed()
    } finally {
      scope.end()
      stopListening()
      unlock?.()
    }
  }

  /**
   * Returns the first guest that a node accepts, and the others that are worth keeping.
   *
   * @param {boolean} create
   * @param {Scope} scope
   */
  async #find(create, scope) {
    const formers = this.#formers.filter(({ refusedMs }) => Date.now() - refusedMs < FORMER_AGE_MAX_MS)
    const current = this.#stored && { ...this.#stored, refusedMs: Date.now() }
    const all = current ? [...formers.slice(0, FORMERS_MAX - 1), current] : formers
    for (const guest of current ? [current, ...formers] : formers) {
      const next = await this.#renewAnywhere(guest.token, scope)
      if (next) return { next, formers: all.filter((other) => other !== guest) }
    }
    this.#retryMs = Date.now() + Math.max((Date.now() - (all.slice(-1)[0]?.refusedMs ?? Date.now())) / 4, FORMER_RETRY_MS)
    return { next: create ? await this.#request(undefined, scope) : undefined, formers: all }
  }

  /**
   * Tries every node, because a single one may have a wrong secret.
   *
   * @param {string} token
   * @param {Scope} scope
   */
  async #renewAnywhere(token, scope) {
    for (let i = 0; i < this.#endpoints.count; i++) {
      const endpoint = this.#endpoints.current
      const next = await this.#request(token, scope).catch((error) => {
        if (error.reason !== 'route_not_found' || i === this.#endpoints.count - 1) throw error
      })
      if (next) return next
      this.#endpoints.failed(endpoint)
    }
    return undefined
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
  load() {
    if (this.#given) return
    let texts
    try {
      texts = this.#keys.map((key) => storage().getItem(key))
    } catch {
      return // there is no storage
    }
    this.#adopt(texts)
  }

  /** @param {import('../../types/index.d.ts').GuestStorage} given */
  async #loadGiven(given) {
    const before = this.#text
    const texts = await Promise.all(this.#keys.map((key) => given.getItem(key)))
    if (this.#text === before) this.#adopt(texts) // otherwise they are out of date
  }

  /** @param {(string | null | undefined)[]} texts what is stored under each key */
  #adopt(texts) {
    const text = texts.find(Boolean) ?? undefined
    if (text === this.#text) return
    this.#text = text
    let stored
    try {
      stored = JSON.parse(text ?? 'null')
    } catch {
      return // the text is corrupt
    }
    const { formers, ...guest } = stored ?? {}
    this.#stored = isGuest(guest) && Number.isFinite(guest.dueMs) ? guest : undefined
    this.#formers = Array.isArray(formers) ? formers.filter(isGuest) : []
    this.#changed()
  }

  /** @param {string | undefined} text */
  #save(text) {
    try {
      for (const key of this.#keys) {
        if (text) storage().setItem(key, text)
        else storage().removeItem(key)
        this.#text = text
      }
    } catch {
      // The storage is blocked or full.
    }
  }

  /**
   * @param {import('../../types/index.d.ts').GuestStorage} given
   * @param {string | undefined} text
   */
  async #saveGiven(given, text) {
    await Promise.all(this.#keys.map((key) => (text ? given.setItem(key, text) : given.removeItem(key))))
    this.#text = text
  }
}

/**
 * Ends the search for a guest, because one that is not stored would like again after the next launch.
 *
 * @param {any} cause
 */
function storageFailed(cause) {
  throw new TallyError('invalid_user', `the storage of the guest has failed: ${cause?.message ?? cause}`, { cause })
}

/** @param {any} reply */
function isGuest(reply) {
  return typeof reply?.user === 'string' && reply.user !== '' && typeof reply.token === 'string' && /^[!-~]+$/.test(reply.token)
}
