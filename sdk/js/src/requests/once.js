// The option once, which makes a change once for an ID.

import { TallyError } from '../errors.js'
import { checkNoOthers } from '../parameters.js'
import { batchRequest } from './change.js'

/**
 * @typedef {{id: string, ttl: string | Date, group?: string}} Once
 * @typedef {import('./change.js').Operation} Operation
 */

// It exceeds the three days for which payment providers usually deliver again.
const TTL_DEFAULT = '168h'

/**
 * Returns the option once, as an object to spread. It is empty if the options have none.
 * `once: undefined` is refused, because an event whose ID is missing would count with each delivery.
 *
 * @param {import('../../types/index.d.ts').ChangeOptions | null | undefined} options
 * @returns {{once?: Once}}
 */
export function onceOf(options) {
  if (typeof options !== 'object' || options === null || !('once' in options)) return {}
  const { id, ttl = TTL_DEFAULT, group, ...others } = typeof options.once === 'string' ? { id: options.once } : { ...options.once }
  if (typeof id !== 'string' || id === '') throw TallyError.refused('invalid_request', "once has no ID; pass a non-empty string, or {id, ttl: '72h'}")
  checkNoOthers(others, 'once has an id, a ttl and a group')
  return { once: { id, ttl, ...(group !== undefined && { group }) } }
}

/**
 * Makes a change with the operation once. That goes last, so that the others keep their indexes in
 * errors, and the caller sees neither its result nor its index. It does not choose among groups, because
 * the next delivery may have another order.
 *
 * @param {Once} once
 * @param {Operation[]} operations
 * @param {(operations: Operation[], requestOf: typeof batchRequest) => Promise<any[]>} change
 */
export async function changeOnce(once, operations, change) {
  if (operations.length === 0) throw TallyError.refused('invalid_request', 'operations is empty; name at least one')
  if (once.group === undefined && operations.some(({ group }) => group !== operations[0].group)) {
    throw TallyError.refused('invalid_request', 'the batch has several groups, so name the group that remembers its ID: {once: {id, group}}')
  }
  try {
    const results = await change([...operations, { op: 'once', group: operations[0].group, ...once }], batchRequest)
    return results.slice(0, -1)
  } catch (error) {
    if (error instanceof TallyError && error.operation === operations.length) delete error.operation
    throw error
  }
}
