import { monotonicMs } from '../platform.js'
import { hasOwn } from '../portable.js'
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
  /** @type {Counters | undefined} as the live query last sent them */
  #live
  /** @type {Counters | undefined} the newest state, from the live query or a read */
  #state
  /** The revision of that state. */
  #revision = 0
  /** @type {Map<string, Change & {revision: number}>} the client's own changes after that state, by key */
  #ahead = new Map()
  /** When a call was last ahead of the live query, by monotonicMs. */
  #aheadMs = -Infinity

  get keys() {
    return [...Object.keys(this.#state ?? {}), ...this.#ahead.keys()]
  }

  /** The keys that the live query last sent. */
  get liveKeys() {
    return Object.keys(this.#live ?? {})
  }

  /** True if a call has returned values that the live query has not sent. */
  get differsFromLive() {
    return this.#live !== undefined && compare(this.#live, this.#counters ?? {}).length > 0
  }

  /**
   * @param {number} revision
   * @param {Counters} counters all of the group, from the live query
   */
  takeLive(revision, counters) {
    // An earlier read can have keys that the user may not watch. They were not deleted.
    if (!this.#live && this.#counters) this.#counters = keepKeys(Object.entries(this.#counters), counters)
    this.#live = counters
    if (monotonicMs() - this.#aheadMs > BEHIND_MAX_MS) this.#ahead.clear()
    else if (revision < this.#revision) return this.#merge()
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
    return this.#merge()
  }

  /** @type {(revision: number, counters: Counters) => Change[]} */
  #takeState(revision, counters) {
    this.#state = counters
    this.#revision = revision
    for (const [key, change] of this.#ahead) {
      if (change.revision <= revision) this.#ahead.delete(key)
    }
    return this.#merge()
  }

  #merge() {
    if (!this.#state) return []
    const before = this.#counters
    const values = new Map(Object.entries(this.#state))
    for (const { key, value } of this.#ahead.values()) {
      if (value === undefined) values.delete(key)
      else values.set(key, value)
    }
    // A new key waits for the live query, because a user may read or change counters that they may not watch.
    this.#counters = keepKeys([...values], { ...before, ...(this.#live ?? this.#state) })
    return before ? compare(before, this.#counters) : []
  }
}

/**
 * @param {[string, Counters[string]][]} entries
 * @param {Counters} visible has the keys to keep
 */
function keepKeys(entries, visible) {
  return Object.fromEntries(entries.filter(([key]) => hasOwn(visible, key)))
}
