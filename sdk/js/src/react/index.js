'use client'
// The hooks of tally-sdk/react. types/react.d.ts describes them.

import { useCallback, useMemo, useSyncExternalStore } from 'react'
import { ZERO, decodeInt64, toExact } from '../int64.js'
import { LOADING, Stores } from '../optimistic.js'
import { hasOwn } from '../portable.js'

/**
 * @typedef {import('../../types/index.d.ts').Chat} Chat
 * @typedef {import('../../types/index.d.ts').Int64} Int64
 * @typedef {import('../../types/index.d.ts').Part} Part
 */

/** @type {typeof import('../../types/react.d.ts').useCounter} */
export function useCounter(tally, group, key, { initial, includeQueued } = {}) {
  const [{ result, error, added }] = useStore(tally, { group, keys: [key] }, includeQueued)
  return { value: result ? sum(own(result.counters, key), added) : initial, error }
}

/** @type {typeof import('../../types/react.d.ts').useContribution} */
export function useContribution(tally, group, key, { initial, includeQueued } = {}) {
  const [{ result, error, wanted, refusal, added, ownAdded }, name] = useStore(tally, { group, keys: [key], mine: true }, includeQueued)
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
  const counter = result ? sum(own(result.counters, key), -stored, wanted ?? stored, added) : initial
  return { counter, value: wanted ?? sum(stored, ownAdded), pending: wanted !== undefined, error: refusal ?? error, ...actions }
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
 * @param {boolean} [includeQueued] without it the state has no increases, even if another hook shares the store
 * @returns {[import('../optimistic.js').State, string]}
 */
function useStore(tally, part, includeQueued) {
  if (typeof tally?.live !== 'function') throw new TypeError('the first argument of a hook is the client that connect() returns')
  const name = JSON.stringify(part)
  const subscribe = useCallback((/** @type {() => void} */ listener) => Stores.of(tally).subscribe(name, listener, includeQueued), [tally, name, includeQueued])
  const state = useSyncExternalStore(subscribe, () => Stores.of(tally).state(name), () => LOADING)
  return [includeQueued ? state : { ...state, added: ZERO, ownAdded: ZERO }, name]
}

/** @type {<T>(map: Record<string, T> | undefined, key: string) => T | undefined} */
const own = (map, key) => (map && hasOwn(map, key) ? map[key] : undefined)

/** @type {(result: import('../../types/index.d.ts').GroupResult | undefined, key: string) => Int64} */
const contributionIn = (result, key) => own(result?.contributions, key)?.value ?? 0

/** @type {(...terms: (Int64 | undefined)[]) => Int64} */
function sum(...terms) {
  const exact = terms.map((term = 0) => toExact(term)).reduce((a, b) => a + b)
  return decodeInt64(String(exact))
}
