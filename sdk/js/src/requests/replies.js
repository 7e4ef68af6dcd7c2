// Counters and contributions in replies.

import { decodeInt64, isInteger } from '../int64.js'
import { hasOwn, mapValues } from '../portable.js'

/** @typedef {import('../../types/index.d.ts').Contribution} Contribution */

/**
 * Reports whether a reply has valid counters of the group.
 *
 * @param {any} reply
 * @param {string} groupID
 */
export function areCounters(reply, groupID) {
  return reply.group === groupID && Object.values(reply.counters).every(isInteger) && Object.values(reply.applied ?? {}).every(isInteger)
}

/**
 * Reports whether a reply has valid contributions to the group, with at least these keys.
 *
 * @param {any} reply
 * @param {string} groupID
 * @param {string[]} keys
 */
export function areContributions({ group, contributions = {} }, groupID, keys) {
  return group === groupID && keys.every((key) => hasOwn(contributions, key)) && Object.values(contributions).every(({ value, counter }) => isInteger(value) && isInteger(counter))
}

/**
 * @param {Record<string, any>} [contributions]
 * @returns {Record<string, Contribution>}
 */
export function decodeContributions(contributions = {}) {
  return mapValues(contributions, ({ value, counter, contributors, expires }) => ({ value: decodeInt64(value), counter: decodeInt64(counter), contributors, ...(expires && { expires }) }))
}

/**
 * @param {any} hold
 * @returns {import('../../types/index.d.ts').Hold}
 */
export function decodeHold({ value, ...hold }) {
  return { ...hold, value: decodeInt64(value) }
}

/**
 * Returns the contributions of a caller that is no user yet. Nodes tell only users how many
 * contributors there are.
 *
 * @param {Record<string, import('../../types/index.d.ts').Int64>} counters
 * @returns {Record<string, Contribution>}
 */
export function noContributions(counters) {
  return mapValues(counters, (counter) => ({ value: 0, counter, contributors: 0 }))
}
