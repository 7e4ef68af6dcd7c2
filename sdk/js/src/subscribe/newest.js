import { monotonicMs } from '../platform.js'
import { compare } from './events.js'

/**
 * @typedef {import('./events.js').Change} Change
 * @typedef {import('./events.js').Counters} Counters
 */

// How long a live query may be behind the result of a call. Later, the cluster itself has gone back.
const BEHIND_MAX_MS = 15_000

/**
 * The newest known counters of a group. A live query and the client's own calls overtake each other,
 * so their revisions decide. Each method returns what has changed.
 */
export class Newest {
  /** @type {Counters | undefined} undefined before the first state */
  #counters
  /** The revision of the last state. */
  #revision = 0
  /** @type {Map<string, Change & {revision: number}>} the client's own changes after that state, by key */
  #ahead = new Map()
  /** When a call was last ahead of the live query, by monotonicMs. */
  #aheadMs = -Infinity

  get keys() {
    return [...Object.keys(this.#counters ?? {}), ...this.#ahead.keys()]
  }

  /**
   * @param {number} revision
   * @param {Counters} counters all of the group, from the live query
   */
  takeLive(revision, counters) {
    if (monotonicMs() - this.#aheadMs > BEHIND_MAX_MS) this.#ahead.clear()
    else if (revision < this.#revision) return []
    return this.#takeState(revision, counters)
  }

  /**
   * @param {number} revision
   * @param {Counters} counters all of the group, from a call
   */
  takeAll(revision, counters) {
    if (revision <= this.#revision) return []
    this.#aheadMs = monotonicMs()
    return this.#takeState(revision, counters)
  }

  /**
   * @param {number} revision
   * @param {Change[]} changes of a call
   */
  takeChanges(revision, changes) {
    if (revision <= this.#revision) return []
    this.#aheadMs = monotonicMs()
    for (const change of changes) {
      if (revision >= (this.#ahead.get(change.key)?.revision ?? 0)) this.#ahead.set(change.key, { ...change, revision })
    }
    return this.#counters ? this.#merge(this.#counters) : []
  }

  /** @type {(revision: number, counters: Counters) => Change[]} */
  #takeState(revision, counters) {
    this.#revision = revision
    for (const [key, change] of this.#ahead) {
      if (change.revision <= revision) this.#ahead.delete(key)
    }
    return this.#merge(counters)
  }

  /** @param {Counters} state */
  #merge(state) {
    const before = this.#counters
    const values = new Map(Object.entries(state))
    // A new key waits for the live query, because a user may change counters that they may not watch.
    const visible = new Set(Object.keys({ ...before, ...state }))
    for (const { key, value } of this.#ahead.values()) {
      if (value === undefined) values.delete(key)
      else if (visible.has(key)) values.set(key, value)
    }
    this.#counters = Object.fromEntries(values)
    return before ? compare(before, this.#counters) : []
  }
}
