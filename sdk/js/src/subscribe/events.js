import { decodeCounters, decodeInt64 } from '../int64.js'
import { hasOwn } from '../portable.js'

/**
 * @typedef {{type: 'reset', group: string, revision: number, counters: Record<string, string>}} ResetEvent
 * @typedef {{type: 'set' | 'increase' | 'decrease', group: string, key: string, value: string, revision: number, timeMs: number, hold?: string, contributor?: string}} UpdateEvent
 * @typedef {{type: 'delete', group: string, key: string, revision: number, timeMs: number, expired?: true}} DeleteEvent
 * @typedef {ResetEvent | UpdateEvent | DeleteEvent} WatchEvent as docs/using/watches.md describes it, with int64=string
 * @typedef {{cursor: string, events: WatchEvent[]}} WatchReply
 *
 * @typedef {import('../../types/index.d.ts').Int64} Int64
 * @typedef {import('../../types/index.d.ts').Change} Change
 * @typedef {Record<string, Int64>} Counters never changed, so that they can be compared and passed on
 */

/**
 * Returns the counters of a group after an event, and what it has changed. When the server sends
 * the state instead of events, the changes are computed from it.
 *
 * @param {Counters | undefined} before undefined if the group was not known
 * @param {WatchEvent} event
 * @returns {{counters: Counters, changes: Change[]}} without changes for the first state
 */
export function applyEvent(before, event) {
  if (event.type === 'reset') {
    const counters = decodeCounters(event.counters)
    return { counters, changes: before ? compare(before, counters) : [] }
  }
  const { key } = event
  if (event.type === 'delete') {
    const { [key]: _, ...counters } = before ?? {}
    return { counters, changes: [{ key, value: undefined, ...(event.expired && { expired: true }) }] }
  }
  const value = decodeInt64(event.value)
  const { hold, contributor } = event
  return { counters: { ...before, [key]: value }, changes: [{ key, value, ...(hold !== undefined && { hold }), ...(contributor !== undefined && { contributor }) }] }
}

/**
 * Returns a change for each key that differs.
 *
 * @param {Counters} before
 * @param {Counters} after
 * @returns {Change[]}
 */
export function compare(before, after) {
  const changed = Object.keys(after).filter((key) => !hasOwn(before, key) || before[key] !== after[key])
  const deleted = Object.keys(before).filter((key) => !hasOwn(after, key))
  return [...changed.map((key) => ({ key, value: after[key] })), ...deleted.map((key) => ({ key, value: undefined }))]
}

/** @param {any} event */
export function decodeChange({ timeMs, ...event }) {
  for (const name of ['value', 'previous', 'delta', 'amount', 'contribution']) if (name in event) event[name] = decodeInt64(event[name])
  return { ...event, time: new Date(timeMs) }
}

/** @param {any} reply */
export function isWatchReply(reply) {
  return typeof reply?.cursor === 'string' && Array.isArray(reply.events)
}
