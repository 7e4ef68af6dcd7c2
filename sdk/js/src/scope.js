// Time limits and aborts.

import { newAbortController } from './platform.js'

/** The abort reason of a scope whose time is over. */
export class TimeOver extends Error {}

/**
 * A signal that is aborted when one of the given signals is, or when the time is over. Call end,
 * otherwise the other signals keep a reference to it.
 */
export class Scope {
  /** @type {number | undefined} the time limit of a call for which the program has set none */
  defaultMs

  /** @type {AbortController | undefined} made on demand, because it costs more than the rest of a batched call */
  #controller
  /** @type {unknown} undefined until it is aborted */
  #reason
  /** @type {Set<() => void>} */
  #listeners = new Set()
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer
  /** When the time is over, by Date.now. */
  #endMs = 0
  /** @type {(() => void)[]} functions that remove the listeners from the given signals */
  #removals = []

  /**
   * @param {(AbortSignal | undefined)[]} signals
   * @param {number} ms can be Infinity
   */
  constructor(signals, ms) {
    for (const signal of signals) {
      if (!signal) continue
      if (signal.aborted) this.abort(signal.reason)
      const abort = () => this.abort(signal.reason)
      signal.addEventListener('abort', abort)
      this.#removals.push(() => signal.removeEventListener('abort', abort))
    }
    this.extend(ms)
  }

  get signal() {
    if (!this.#controller) {
      this.#controller = newAbortController()
      if (this.aborted) this.#controller.abort(this.#reason)
    }
    return this.#controller.signal
  }

  get aborted() {
    return this.#reason !== undefined
  }

  /** True if its time, or that of an enclosing scope, is over. */
  get timedOut() {
    return this.#reason instanceof TimeOver
  }

  /** Milliseconds until its own time is over. */
  get remainingMs() {
    return this.#endMs - Date.now()
  }

  /** @param {unknown} [reason] */
  abort(reason) {
    if (this.aborted) return
    this.#reason = reason === undefined ? Object.assign(new Error('aborted'), { name: 'AbortError' }) : reason
    for (const listener of this.#listeners) listener()
    this.#controller?.abort(this.#reason)
  }

  /**
   * @param {() => void} listener called if the scope is aborted from now on
   * @returns {() => void} removes the listener
   */
  listen(listener) {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /**
   * Restarts the time limit.
   *
   * @param {number} ms
   */
  extend(ms) {
    clearTimeout(this.#timer)
    this.#endMs = Date.now() + ms
    if (ms !== Infinity) this.#timer = setTimeout(() => this.abort(new TimeOver(`${ms} ms are over`)), ms)
  }

  /**
   * Waits for a promise, but no longer than the scope lasts, even if the promise ignores the
   * signal. Then it rejects with the signal's reason.
   *
   * @template T
   * @param {Promise<T>} promise
   * @returns {Promise<T>}
   */
  wait(promise) {
    return new Promise((resolve, reject) => {
      const stop = () => reject(this.#reason)
      if (this.aborted) stop()
      void promise.then(resolve, reject).then(this.listen(stop))
    })
  }

  end() {
    clearTimeout(this.#timer)
    for (const remove of this.#removals) remove()
  }
}

/**
 * Waits, but no longer than the signal allows.
 *
 * @param {number} ms
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
export function pause(ms, signal) {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve()
    const done = () => {
      clearTimeout(timer)
      signal.removeEventListener('abort', done)
      resolve()
    }
    const timer = ms === Infinity ? undefined : setTimeout(done, ms)
    signal.addEventListener('abort', done)
  })
}

/**
 * How long to wait before the next attempt. In the first round over the nodes this is short,
 * because another node may work. Half of each wait is random.
 *
 * @param {number} attempts made so far
 * @param {number} endpoints how many nodes there are
 * @returns {number} milliseconds
 */
export function backoff(attempts, endpoints) {
  const round = Math.floor((attempts - 1) / endpoints)
  const longest = Math.min(2000, attempts < endpoints ? 20 : 100 * 2 ** round)
  return longest / 2 + (Math.random() * longest) / 2
}
