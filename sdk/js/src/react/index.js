'use client'
// The hooks of tally-sdk/react. types/react.d.ts describes them.

import { useCallback, useMemo, useSyncExternalStore } from 'react'
import { LOADING, Stores } from '../optimistic.js'

/**
 * @typedef {import('../../types/index.d.ts').Chat} Chat
 * @typedef {import('../../types/index.d.ts').Int64} Int64
 * @typedef {import('../../types/index.d.ts').Part} Part
 */

/** @type {typeof import('../../types/react.d.ts').useCounter} */
export function useCounter(tally, group, key, { initial } = {}) {
  const [{ result, error }] = useStore(tally, { group, keys: [key] })
  return { value: result ? own(result.counters, key) ?? 0 : initial, error }
}

/** @type {typeof import('../../types/react.d.ts').useContribution} */
export function useContribution(tally, group, key, { initial } = {}) {
  const [{ result, error, wanted, refusal }, name] = useStore(tally, { group, keys: [key], mine: true })
  const actions = useMemo(() => {
    const set = (/** @type {Int64} */ value) => Stores.of(tally).contribute(name, value)
    const toggle = () => {
      const { result, wanted } = Stores.of(tally).state(name)
      return set((wanted ?? contributionIn(result, key)) ? 0 : 1)
    }
    return { set, toggle }
  }, [tally, name, key])

  // The counter and the contribution are of one revision. So the sum has the wanted value exactly
  // once, whether or not the result has the change yet. `initial` does not say what it includes.
  const stored = contributionIn(result, key)
  const counter = result ? replace(own(result.counters, key) ?? 0, stored, wanted ?? stored) : initial
  return { counter, value: wanted ?? stored, pending: wanted !== undefined, error: refusal ?? error, ...actions }
}

/** @type {typeof import('../../types/react.d.ts').useRanking} */
export function useRanking(tally, name, { initial, ...options } = {}) {
  return usePage(tally, { ...options, ranking: name }, initial)
}

/** @type {typeof import('../../types/react.d.ts').useContributors} */
export function useContributors(tally, group, key, { initial, ...options } = {}) {
  return usePage(tally, { ...options, group, contributors: key }, initial)
}

/**
 * @param {Chat} tally
 * @param {Part} part
 * @param {{entries: any[], count: number}} [initial]
 */
function usePage(tally, part, initial) {
  const [{ result = initial, error }] = useStore(tally, part)
  return { entries: result?.entries, count: result?.count, error }
}

/**
 * Returns the state of a part, and its name. Rendering starts nothing, so a server, or a render
 * that React discards, leaves nothing behind.
 *
 * @param {Chat} tally
 * @param {Part} part
 * @returns {[import('../optimistic.js').State, string]}
 */
function useStore(tally, part) {
  if (typeof tally?.live !== 'function') throw new TypeError('the first argument of a hook is the client that connect() returns')
  const name = JSON.stringify(part)
  const subscribe = useCallback((/** @type {() => void} */ listener) => Stores.of(tally).subscribe(name, listener), [tally, name])
  return [useSyncExternalStore(subscribe, () => Stores.of(tally).state(name), () => LOADING), name]
}

/** @type {<T>(map: Record<string, T> | undefined, key: string) => T | undefined} */
const own = (map, key) => (map && Object.hasOwn(map, key) ? map[key] : undefined)

/** @type {(result: import('../../types/index.d.ts').GroupResult | undefined, key: string) => Int64} */
const contributionIn = (result, key) => own(result?.contributions, key)?.value ?? 0

/** @type {(sum: Int64, stored: Int64, wanted: Int64) => Int64} replaces one term of a sum */
function replace(sum, stored, wanted) {
  const exact = BigInt(sum) - BigInt(stored) + BigInt(wanted)
  return Number.isSafeInteger(Number(exact)) ? Number(exact) : exact
}
