// Errors in the terms of the program's own call. The nodes would advise the spellings of the HTTP
// API, such as "counters" for key and value, and name an operation only by its index.

import { TallyError } from '../errors.js'
import { checkGroup } from '../parameters.js'
import { hasOwn } from '../portable.js'

const VALUE = ['key', 'value', 'ttl', 'ttlIfNone', 'existing']
const STEP = [...VALUE, 'min', 'max', 'clamp']
const CONTRIBUTION = [...STEP, 'user', 'exclusive', 'tiebreak']

/** @type {Record<string, string[]>} by op, without group */
const FIELDS = {
  increase: [...STEP, 'hold'],
  decrease: [...STEP, 'hold'],
  set: [...VALUE, 'keep'],
  delete: ['key'],
  contribute: [...CONTRIBUTION, 'keep'],
  increaseContribution: CONTRIBUTION,
  withdraw: ['key', 'user'],
  confirmHold: ['hold', 'counters'],
  releaseHold: ['hold'],
  require: ['key', 'value', 'keys', 'counters', 'all', 'min', 'max', 'user', 'modRevision'],
}

/**
 * Refuses a field that a change does not have. A field without a value asks for nothing, so it passes.
 *
 * @param {any} call such as {op: 'increase', group, key}
 */
export function checkFields(call) {
  const { op, group, ...fields } = call ?? {}
  checkNoOnce(call)
  if (!hasOwn(FIELDS, op)) throw TallyError.refused('invalid_request', `op is not one of ${Object.keys(FIELDS).join(', ')}`)
  checkGroup(group, 'group')
  const [name] = Object.entries(fields).find(([name, value]) => !FIELDS[op].includes(name) && (value ?? false) !== false) ?? []
  if (name === undefined) return
  throw new TallyError('invalid_request', `${op} has no ${JSON.stringify(name)}; it takes group, ${FIELDS[op].join(', ')}`, { param: name })
}

/** @param {any} operation of a batch */
export function checkNoOnce(operation) {
  if (operation?.op !== 'once' && operation?.once === undefined) return
  throw TallyError.refused('invalid_request', "once is an option of the whole call, not of an operation; pass {once: 'payment-17'} beside the operations")
}

/**
 * Names the group in a refusal of the state machine. Other errors stay as they are.
 *
 * @param {unknown} error
 * @param {{group: string}[]} operations of the call
 */
function withGroup(error, operations) {
  if (!(error instanceof TallyError) || error.revision === undefined) return error
  const group = (operations.length === 1 ? operations[0] : operations[error.operation ?? -1])?.group
  if (group === undefined) return error
  const name = `group ${JSON.stringify(group)}`
  return new TallyError(error.reason, error.message.includes(name) ? error.message : `${name}: ${error.message}`, { ...error, cause: error.cause, group })
}

export const advice = { checkFields, withGroup }
