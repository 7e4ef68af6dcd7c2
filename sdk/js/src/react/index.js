'use client'
// The hooks of tally-sdk/react. types/react.d.ts describes them.

import { useCallback, useMemo, useSyncExternalStore } from 'react'
import { contributionActions, own, shownContribution, sum } from '../contribution.js'
import { ZERO } from '../int64.js'
import { LOADING, Stores } from '../optimistic.js'

/**
 * @typedef {import('../../types/index.d.ts').Chat} Chat
 * @typedef {import('../../types/index.d.ts').Part} Part
 */

/** @type {typeof import('../../types/react.d.ts').useCounter} */
export function useCounter(tally, group, key, { initial, includeQueued } = {}) {
  const [{ result, error, added }] = useStore(tally, { group, keys: [key] }, includeQueued)
  return { value: result ? sum(own(result.counters, key), added) : initial, error }
}

/** @type {typeof import('../../types/react.d.ts').useContribution} */
export function useContribution(tally, group, key, { initial, includeQueued } = {}) {
  const [state, name] = useStore(tally, { group, keys: [key], mine: true }, includeQueued)
  const actions = useMemo(() => contributionActions(tally, name, key), [tally, name, key])
  const shown = shownContribution(state, key)
  // `initial` does not say whether it includes the user's contribution, so no click changes it.
  return { ...shown, counter: shown.counter ?? initial, ...actions }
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
