// What the queue must know about operations.

import { groupPath } from '../parameters.js'
import { batchRequest } from '../requests/change.js'

/** @typedef {import('../requests/change.js').Operation & {ttl?: unknown, min?: string, max?: string, keep?: string, exclusive?: string[]}} Operation */

const INT64_MIN = '-9223372036854775808'
const INT64_MAX = '9223372036854775807'
// The kinds that touch only the counters or the hold that they name. Any other conflicts with its whole group.
const NARROW = ['increase', 'decrease', 'set', 'delete', 'contribute', 'increase-contribution', 'withdraw', 'confirm', 'release', 'once']

/** @type {(operation: Operation) => boolean} */
const isAmount = ({ op }) => op === 'increase' || op === 'decrease' || op === 'increase-contribution'

/** @type {(operation: Operation) => boolean} repeating such an operation does no harm */
export const isDesiredState = ({ op }) => op === 'contribute' || op === 'withdraw'

/** @type {(operation: Operation) => string[]} */
const keysOf = ({ keys, counters, exclusive }) => [keys ?? Object.keys(counters ?? {}), exclusive ?? []].flat()

/**
 * Reports whether an operation still does what the visitor wanted if it is made hours later.
 *
 * @param {Operation} operation
 */
export function canWait(operation) {
  return operation.hold === undefined && (isAmount(operation) || (isDesiredState(operation) && operation.ttl === undefined))
}

/**
 * Reports whether the order of two operations matters.
 *
 * @param {Operation} a
 * @param {Operation} b
 */
export function conflict(a, b) {
  if (a.group !== b.group || (isAmount(a) && isAmount(b))) return false
  if (!NARROW.includes(a.op) || !NARROW.includes(b.op)) return true
  if (a.all || b.all || (a.hold !== undefined && a.hold === b.hold)) return true
  // A rule on the nodes can make the answers of a poll exclusive, without the client knowing it.
  if (a.op === 'contribute' && b.op === 'contribute') return true
  return sameCounter(a, b)
}

/** @type {(a: Operation, b: Operation) => boolean} */
export function sameCounter(a, b) {
  return a.group === b.group && keysOf(a).some((key) => keysOf(b).includes(key))
}

/** @type {(a: Operation, b: Operation) => boolean} reports whether the nodes certainly apply the same rules to both */
export function sameRule(a, b) {
  const verbOf = (/** @type {Operation} */ { op, user, ttl, counters = {} }) =>
    (user === undefined ? [op, ttl, Object.values(counters).map((amount) => amount < 0)] : 'contribute')
  return a.group === b.group && JSON.stringify([verbOf(a), keysOf(a)]) === JSON.stringify([verbOf(b), keysOf(b)])
}

/**
 * Reports whether a later operation leaves nothing of an earlier one. Only an equal one is sure to:
 * a rule may keep the best of two values, or let a vote withdraw another answer.
 *
 * @param {Operation} later
 * @param {Operation} earlier
 */
export function replaces(later, earlier) {
  return isDesiredState(later) && JSON.stringify(later) === JSON.stringify(earlier)
}

/**
 * Returns requests that the state machine always refuses. Sent under the key of an earlier request,
 * one of them uses up that key, so the earlier request can no longer be applied.
 *
 * @param {Operation[]} operations of the user; each request needs no other permission than one of them
 */
export function cancelRequests(operations) {
  const models = operations.filter((operation) => isAmount(operation) || isDesiredState(operation) || operation.op === 'set')
  const requests = (models.length > 0 ? models : [operations[0]]).map(cancelRequest)
  return [...new Map(requests.map((request) => [request.path + request.body, request])).values()]
}

/**
 * @param {Operation} model
 * @returns {import('../transport/request.js').Request}
 */
function cancelRequest(model) {
  const { op, group, user, counters = {} } = model
  if (op === 'set') {
    const path = groupPath(group, 'counters')
    const headers = { 'If-Match': `"${INT64_MAX}"` }
    return { method: 'PUT', path, headers, body: JSON.stringify({ counters }), mutates: true, accepts: () => true }
  }
  const [key = 'none'] = keysOf(model)
  const one = { group, user, counters: { [key]: '1' } }
  const tooHigh = { ...one, max: INT64_MIN }
  const tooLow = { ...one, min: INT64_MAX }
  if (op === 'increase-contribution') return batchRequest([{ op, ...tooHigh }]) // an additive rule allows nothing else
  if (user !== undefined) return batchRequest([{ op: 'withdraw', group, user, keys: [key] }, { op: 'contribute', ...tooHigh }])
  const lowers = (op === 'decrease') !== (Object.values(counters)[0] < 0)
  return batchRequest([lowers ? { op: 'decrease', ...tooLow } : { op: 'increase', ...tooHigh }])
}
