import { TIMEOUT_MAX_MS } from '../parameters.js'
import { Deque } from './deque.js'
import { holdMs } from './limit.js'
import { CHANGES_MAX, CHARACTERS_MAX } from './sharing.js'

/**
 * @typedef {import('./limit.js').Limit} Limit
 *
 * @typedef {object} Waiter
 * @property {import('../calls/attempt.js').Attempt} attempt
 * @property {number} queuedMs when it began to wait, by Date.now
 * @property {number} timeoutMs the time that its call had left then
 * @property {number} attemptMs how much of that it waits for a response
 * @property {(turn: import('./backlog.js').Turn) => void} start
 * @property {Waiter} [older] its neighbors in the lane
 * @property {Waiter} [newer]
 */

// With so many requests in flight, the next one lingers for more changes.
const EAGER_REQUESTS = 4
// It lingers this long for each request in flight, so a slower node gets fewer and larger ones.
const LINGER_MS = 1
// With fewer requests in flight, one lingers for up to SMALL_LINGER_MS if it has less than this part of
// their calls. Otherwise a few callers would keep requests of their own beside the bulks of all others.
const SMALL_PART = 1 / 16
const SMALL_LINGER_MS = 10

/** Waiting attempts that have similar timeouts. If the lane is shared, they can be in one request. */
export class Lane {
  /** @type {Deque<Waiter>} */
  #waiting = new Deque()
  #newestUntilMs = 0
  #requests = 0
  #attempts = 0
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #lingering
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #holding
  #shared
  #wake

  /**
   * @param {boolean} shared
   * @param {() => void} wake called when take may return more
   */
  constructor(shared, wake) {
    this.#shared = shared
    this.#wake = wake
  }

  get isIdle() {
    return this.#requests + this.#waiting.size === 0
  }

  /** @param {Waiter} waiter */
  add(waiter) {
    this.#waiting.push(waiter)
  }

  /** @param {Waiter} waiter that is never sent; its call ends by its timeout or signal */
  drop(waiter) {
    this.#remove(waiter)
    this.preferNewest(waiter)
  }

  /**
   * The next oldest would be sent just before their callers give up, so the newest go first for a while.
   * Always doing so would starve calls.
   *
   * @param {Waiter} late has waited too long
   */
  preferNewest({ queuedMs }) {
    const nowMs = Date.now()
    this.#newestUntilMs = Math.max(this.#newestUntilMs, nowMs + (nowMs - queuedMs) / 4)
  }

  /**
   * Removes the attempts of the next request. If there are any, call ended after that request.
   *
   * @param {Limit} limit
   * @param {number} load
   */
  take(limit, load) {
    const count = this.#shared ? Math.min(limit.calls / 2, CHANGES_MAX) : 1
    if (this.#lingering && this.#waiting.size < Math.min(count, this.#wanted)) return []
    if (load >= limit.calls && this.#hold(limit)) return []
    const taken = this.#fill(count, limit)
    if (taken.length > 0) this.#began(taken.length)
    return taken
  }

  /** @param {number} attempts of the request */
  ended(attempts) {
    this.#requests--
    this.#attempts -= attempts
    if (this.#wanted <= 1) this.#stopLingering()
  }

  /** How many attempts a request needs to go without lingering. */
  get #wanted() {
    return this.#requests >= EAGER_REQUESTS ? Infinity : this.#attempts * SMALL_PART
  }

  /**
   * Reports whether the limit may still hold the oldest attempt, and wakes the queue when that ends.
   *
   * @param {Limit} limit
   */
  #hold(limit) {
    const { oldest } = this.#waiting
    if (!oldest) return false
    const leftMs = limit.isHard ? limit.hardLeftMs : oldest.queuedMs + holdMs(oldest.timeoutMs, oldest.attemptMs) - Date.now()
    if (leftMs <= 0) return false
    this.#holding ??= setTimeout(() => {
      this.#holding = undefined
      this.#wake()
    }, Math.min(leftMs, TIMEOUT_MAX_MS))
    return true
  }

  /** @type {(count: number, limit: Limit) => Waiter[]} */
  #fill(count, limit) {
    const taken = []
    for (let characters = 0; taken.length < count && characters < CHARACTERS_MAX;) {
      const waiter = Date.now() < this.#newestUntilMs ? this.#waiting.newest : this.#waiting.oldest
      if (!waiter) break
      if (limit.isHard && waiter.attempt.scope.remainingMs < limit.neededMs(waiter.timeoutMs)) {
        this.drop(waiter)
        continue
      }
      // A request ends with the first deadline of its calls.
      if (taken.length > 0 && Math.abs(waiter.queuedMs - taken[0].queuedMs) > waiter.timeoutMs / 4) break
      this.#remove(waiter)
      taken.push(waiter)
      characters += waiter.attempt.request.body?.length ?? 0
    }
    return taken
  }

  /** @param {Waiter} waiter */
  #remove(waiter) {
    this.#waiting.delete(waiter)
    if (this.#waiting.size > 0) return
    clearTimeout(this.#holding) // it would keep the process alive
    this.#holding = undefined
  }

  /** @param {number} attempts of the request */
  #began(attempts) {
    this.#requests++
    this.#attempts += attempts
    this.#stopLingering()
    if (!this.#shared || this.#wanted <= 1) return
    this.#lingering = setTimeout(() => {
      this.#stopLingering()
      this.#wake()
    }, this.#requests >= EAGER_REQUESTS ? this.#requests * LINGER_MS : SMALL_LINGER_MS)
  }

  #stopLingering() {
    clearTimeout(this.#lingering)
    this.#lingering = undefined
  }
}
