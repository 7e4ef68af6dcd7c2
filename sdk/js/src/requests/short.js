// The changes with short names, alone or in a batch: their operations, and their plain results.

import { TallyError } from '../errors.js'
import { checkKey, encodeOperation } from '../parameters.js'

/**
 * @typedef {object} Kind
 * @property {(call: any) => object} operation returns a new object with the fields of a batchGroupCounters operation
 * @property {(result: any, key: string) => unknown} result
 */

/**
 * @param {string} op
 * @param {number} [usual] the value if the call has none
 */
const withValue = (op, usual) => (/** @type {any} */ call) => {
  const { key, value, ...options } = call
  checkKey(key)
  // A time of 1 could never be beaten.
  if (!('value' in call) && options.keep !== undefined) throw TallyError.refused('invalid_request', 'keep needs a value')
  // `value: undefined` is refused later, or a gift without a price would cost 1.
  return Object.assign(options, { op, counters: Object.fromEntries([[key, 'value' in call ? value : usual]]) })
}

const withKey = (/** @type {string} */ op) => (/** @type {any} */ { key, ...options }) => {
  checkKey(key)
  return Object.assign(options, { op, keyList: [key] })
}

/** @type {Kind['result']} */
function asCounter({ counters, applied, expires, changed }, key) {
  return { value: counters[key], ...(applied && { applied: applied[key] }), ...(expires && { expires: expires[key] }), ...(changed !== undefined && { changed }) }
}

/** @type {Kind['result']} */
function asContribution({ contributions, changed }, key) {
  const { [key]: contribution, ...others } = contributions
  return { ...contribution, ...(Object.keys(others).length > 0 && { others }), ...(changed !== undefined && { changed }) }
}

/** @type {Record<string, Kind>} by the name of the method */
const KINDS = {
  increase: { operation: withValue('increase', 1), result: asCounter },
  decrease: { operation: withValue('decrease', 1), result: asCounter },
  set: { operation: withValue('set'), result: asCounter },
  delete: { operation: withKey('delete'), result: ({ deleted }) => deleted?.length === 1 },
  contribute: { operation: withValue('contribute', 1), result: asContribution },
  increaseContribution: { operation: withValue('increase-contribution', 1), result: asContribution },
  withdraw: { operation: withKey('withdraw'), result: asContribution },
  confirmHold: { operation: (call) => ({ op: 'confirm', ...call }), result: () => undefined },
  releaseHold: { operation: (call) => ({ op: 'release', ...call }), result: ({ endedHolds }) => endedHolds > 0 },
}

/**
 * Returns the operation of a call, and the function that makes its decoded result plain.
 *
 * @param {any} call such as {op: 'increase', group, key}, which advice.js accepts
 * @param {number} index in the batch
 */
export function encodeCall(call, index) {
  const { op, group, ...fields } = call
  try {
    const { operation, result } = KINDS[op]
    return {
      operation: encodeOperation(/** @type {any} */ (Object.assign(operation(fields), { groupID: group })), index),
      plain: (/** @type {any} */ decoded) => /** @type {any} */ (result(decoded, fields.key)),
    }
  } catch (error) {
    throw error instanceof TallyError ? error.at(index) : error
  }
}
