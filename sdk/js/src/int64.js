// Counters are signed 64-bit integers, but JavaScript numbers are exact only up to 2^53. In JSON
// they are decimal strings. In this package they are numbers if those are exact, otherwise
// bigints. Old engines have no BigInt, so only this file names it, and no file has a literal like 0n.
/* eslint-disable no-restricted-globals */

import { TallyError } from './errors.js'
import { mapValues } from './portable.js'

export const HAS_BIGINT = typeof BigInt === 'function'

/** Converts a value for arithmetic. Without BigInt it returns a number, so pass results through decodeInt64. */
export const toExact = /** @type {(value: string | number | bigint) => bigint} */ (HAS_BIGINT ? BigInt : Number)
export const ZERO = toExact(0)

/**
 * Returns the value as a decimal string. It refuses numbers beyond ±(2^53-1), because they may
 * have been rounded already.
 *
 * @param {unknown} value
 * @param {string} what name of the value, for the error
 * @returns {string}
 */
export function encodeInt64(value, what) {
  if (typeof value === 'number' && Number.isSafeInteger(value)) return String(value)
  if (typeof value === 'bigint' && BigInt.asIntN(64, value) === value) return String(value)
  throw TallyError.refused('invalid_value', `${what} is ${describe(value)}; give a whole number, or a bigint beyond ±(2^53-1), of 64 bits at most`)
}

/**
 * Reports whether a value in JSON can be decoded.
 *
 * @param {unknown} text
 */
export function isInteger(text) {
  return typeof text === 'string' && /^-?[0-9]+$/.test(text)
}

/**
 * Decodes a value from JSON. It throws if the engine cannot represent it.
 *
 * @param {string} text
 * @returns {number | bigint}
 */
export function decodeInt64(text) {
  const number = Number(text)
  if (Number.isSafeInteger(number)) return number
  if (HAS_BIGINT) return BigInt(text)
  // The value may be the result of a change. The status ends a subscription, which would otherwise retry.
  throw new TallyError('needs_bigint', 'the result is beyond ±(2^53-1), and this engine has no BigInt; do not repeat the call', { definite: false, status: 422 })
}

/**
 * Decodes an object of values. Any key is allowed: even __proto__ becomes a normal property.
 *
 * @param {Record<string, string>} counters
 * @returns {Record<string, number | bigint>}
 */
export function decodeCounters(counters) {
  return mapValues(counters, decodeInt64)
}

/** @param {unknown} value */
function describe(value) {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, 40))
  return typeof value === 'number' || typeof value === 'bigint' ? String(value) : typeof value
}
