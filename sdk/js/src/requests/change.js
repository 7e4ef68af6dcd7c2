// The requests that change counters, and their results.

import { TallyError } from '../errors.js'
import { decodeCounters } from '../int64.js'
import { groupPath, userOf } from '../parameters.js'
import { hasOwn } from '../portable.js'
import { areContributions, areCounters, decodeContributions } from './replies.js'

/**
 * @typedef {ReturnType<typeof import('../parameters.js').encodeOperation>} Operation
 * @typedef {import('../transport/request.js').Request} Request
 */

const CONTRIBUTIONS = ['contribute', 'increase-contribution', 'withdraw']

/**
 * Returns the operations with the caller as the user of contributions that name none.
 *
 * @param {Operation[]} operations
 * @param {string | undefined} caller
 */
export function byCaller(operations, caller) {
  return operations.map((operation, i) => {
    try {
      return CONTRIBUTIONS.includes(operation.op) ? Object.assign({}, operation, { user: userOf(operation, caller) }) : operation
    } catch (error) {
      throw error instanceof TallyError ? error.at(i) : error
    }
  })
}

/**
 * @param {Operation[]} operations
 * @returns {Request}
 */
export function batchRequest(operations) {
  const accepts = (/** @type {any} */ { results }) => results.length === operations.length && operations.every((operation, i) => isResult(results[i], operation))
  return { method: 'POST', path: '/v1/batch?int64=string', body: JSON.stringify({ operations }), mutates: true, accepts }
}

/**
 * Returns the request for a set, an increase or a decrease. Outside a bulk it is no batch, unless the
 * group cannot be in a path. Some proxies decode paths, and then the group "/a" is "a".
 *
 * @param {Operation[]} operations exactly one
 * @returns {Request}
 */
export function singleRequest(operations) {
  const request = batchRequest(operations)
  if (operations[0].group.includes('/')) return request
  request.single = () => {
    const [{ op, group, ...change }] = operations
    const accepts = (/** @type {any} */ reply) => areCounters(reply, group) && Object.keys(change.counters ?? {}).every((key) => hasOwn(reply.counters, key))
    const [method, action] = op === 'set' ? ['PUT', 'counters'] : ['POST', op]
    return { method, path: `${groupPath(group, action)}?int64=string`, body: JSON.stringify(change), accepts }
  }
  return request
}

/**
 * Reports whether a result in a batch is valid for its operation.
 *
 * @param {any} result
 * @param {Operation} operation
 */
function isResult(result, { op, group, user, counters = {}, keys }) {
  if (op === 'once' || op === 'require') return result.group === group
  if (user !== undefined) return areContributions(result, group, keys ?? Object.keys(counters))
  return (op === 'delete' ? areDeleted : op === 'confirm' || op === 'release' ? areEnded : areCounters)(result, group)
}

/**
 * Reports whether a reply lists the deleted keys or, if all counters were to be deleted, has their number.
 *
 * @param {any} reply
 * @param {string} groupID
 */
function areDeleted(reply, groupID) {
  return reply.group === groupID && (Array.isArray(reply.deleted) || Number.isInteger(reply.deletedCount))
}

/**
 * Reports whether a reply says how many holds were ended.
 *
 * @param {any} reply
 * @param {string} groupID
 */
function areEnded(reply, groupID) {
  return reply.group === groupID && Number.isInteger(reply.endedHolds)
}

/**
 * Decodes the counters of a read, or the result of a change.
 *
 * @param {any} reply
 */
export function decodeResult({ group: groupID, counters, applied, expires, deleted, deletedCount, endedHolds, user, contributions, changed }) {
  const kept = changed !== undefined && { changed }
  if (contributions) return { groupID, user, contributions: decodeContributions(contributions), ...kept }
  if (counters) return { groupID, counters: decodeCounters(counters), ...(applied && { applied: decodeCounters(applied) }), ...(expires && { expires }), ...kept }
  if (endedHolds !== undefined) return { groupID, endedHolds }
  return deleted ? { groupID, deleted } : { groupID, deletedCount }
}

/**
 * Throws the error of a call that is no batch.
 *
 * @param {TallyError} error
 * @returns {never}
 */
export function withoutOperation(error) {
  delete error.operation
  throw error
}
