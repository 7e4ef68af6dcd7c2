// The likes and votes that the queue will still send, for the hooks and elements to show.

import { decodeInt64 } from '../int64.js'

/**
 * @typedef {import('../../types/index.d.ts').Int64} Int64
 * @typedef {{group: string, key: string, value?: Int64, changed: (value: Int64 | undefined) => void}} Listener
 * @typedef {{operations: import('./change.js').Operation[], isLeftover: boolean}} Change
 */

// The hooks are another bundle, so these symbols are global.
/** The property of a client that has its Queued. */
export const QUEUED = Symbol.for('tally.queued')
/** Marks the error of a call whose change another page has settled. */
export const SETTLED = Symbol.for('tally.settled')

export class Queued {
  /** @type {Change[]} */
  #changes = []
  /** @type {Set<Listener>} */
  #listeners = new Set()

  /** @param {Change[]} changes of the current user, oldest first */
  publish(changes) {
    this.#changes = changes
    for (const listener of this.#listeners) this.#tell(listener)
  }

  /**
   * Reports the user's last queued contribution to a counter, and undefined when none is left.
   * Reports begin only with a change that has outlasted its call. Otherwise each click would make
   * every tab read the counter.
   *
   * @param {string} group
   * @param {string} key
   * @param {Listener['changed']} changed
   * @returns {() => void} ends the reports
   */
  follow(group, key, changed) {
    const listener = { group, key, changed }
    this.#listeners.add(listener)
    this.#tell(listener)
    return () => this.#listeners.delete(listener)
  }

  /** @param {Listener} listener */
  #tell(listener) {
    let begun = listener.value !== undefined
    let last
    for (const { operations, isLeftover } of this.#changes) {
      for (const operation of operations) {
        const value = contributionOf(operation, listener)
        if (value === undefined) continue
        begun ||= isLeftover
        last = value
      }
    }
    if (!begun || last === listener.value) return
    listener.value = last
    listener.changed(last)
  }
}

/**
 * Returns the contribution that an operation leaves in a counter, if it decides that alone.
 *
 * @param {import('./operations.js').Operation} operation
 * @param {Listener} counter
 */
function contributionOf({ op, group, keys, counters = {}, keep, exclusive }, counter) {
  if (group !== counter.group || keep !== undefined) return undefined
  if (op === 'contribute' && Object.hasOwn(counters, counter.key)) return decodeInt64(Reflect.get(counters, counter.key))
  const withdrawn = op === 'withdraw' ? keys : exclusive
  return withdrawn?.includes(counter.key) ? 0 : undefined
}
