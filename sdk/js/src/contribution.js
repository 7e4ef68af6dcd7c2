// The user's contribution as a page shows it: for useContribution, and for liveContribution without React.

import { decodeInt64, toExact } from './int64.js'
import { Stores } from './optimistic.js'
import { hasOwn } from './portable.js'

/**
 * @typedef {import('../types/index.d.ts').Chat} Chat
 * @typedef {import('../types/index.d.ts').Int64} Int64
 */

/**
 * @param {Chat} tally
 * @param {string} group
 * @param {string} key
 * @param {(shown: import('../types/index.d.ts').ShownContribution) => void} callback
 */
export function liveContribution(tally, group, key, callback) {
  const stores = Stores.of(tally)
  const name = JSON.stringify({ group, keys: [key], mine: true })
  const stop = stores.subscribe(name, () => callback(shownContribution(stores.state(name), key)))
  // Another caller may have loaded the same store, which then has no news for this one.
  let stopped = false
  void Promise.resolve().then(() => stopped || callback(shownContribution(stores.state(name), key)))
  return {
    ...contributionActions(tally, name, key),
    stop() {
      if (!stopped) stop()
      stopped = true
    },
  }
}

/**
 * The counter and the contribution are of one revision. So the sum has the wanted value exactly
 * once, whether or not the result has the change yet.
 *
 * @param {import('./optimistic.js').State} state
 * @param {string} key
 */
export function shownContribution({ result, error, wanted, refusal, added, ownAdded }, key) {
  const stored = contributionIn(result, key)
  const counter = result ? sum(own(result.counters, key), -stored, wanted ?? stored, added) : undefined
  return { counter, value: wanted ?? sum(stored, ownAdded), loaded: isLoaded({ result, wanted }), pending: wanted !== undefined, error: refusal ?? error }
}

/**
 * @param {Chat} tally
 * @param {string} name of the store
 * @param {string} key
 */
export function contributionActions(tally, name, key) {
  const set = (/** @type {Int64} */ value) => Stores.of(tally).contribute(name, value)
  const toggle = () => {
    const { result, wanted } = Stores.of(tally).state(name)
    // Until then, nobody knows whether the tap should add the contribution or withdraw it.
    if (!isLoaded({ result, wanted })) return Promise.resolve()
    return set((wanted ?? contributionIn(result, key)) ? 0 : 1)
  }
  return { set, toggle }
}

/** @type {(state: import('./optimistic.js').State) => boolean} reports whether the user's contribution is known */
const isLoaded = ({ result, wanted }) => result !== undefined || wanted !== undefined

/** @type {<T>(map: Record<string, T> | undefined, key: string) => T | undefined} */
export const own = (map, key) => (map && hasOwn(map, key) ? map[key] : undefined)

/** @type {(result: import('../types/index.d.ts').GroupResult | undefined, key: string) => Int64} */
const contributionIn = (result, key) => own(result?.contributions, key)?.value ?? 0

/** @type {(...terms: (Int64 | undefined)[]) => Int64} */
export function sum(...terms) {
  const exact = terms.map((term = 0) => toExact(term)).reduce((a, b) => a + b)
  return decodeInt64(String(exact))
}
