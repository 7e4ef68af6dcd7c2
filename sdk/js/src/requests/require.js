// The operation require, which is a condition of a batch.

import { TallyError } from '../errors.js'
import { encodeInt64 } from '../int64.js'
import { checkKey, encodeConditions, encodeCounters, namedUser } from '../parameters.js'

/**
 * Returns a condition in the format of a request. Nodes check how its fields are combined.
 *
 * @param {import('../../types/index.d.ts').Requirement} requirement
 * @returns {import('./change.js').Operation}
 */
export function encodeRequirement(requirement) {
  // JSON would leave the field out, and the condition would test less than its caller thinks.
  const [unset] = Object.entries(requirement).find(([, value]) => value === undefined) ?? []
  if (unset !== undefined) throw TallyError.refused('invalid_request', `${unset} of require is undefined; give it a value, or leave it out`)
  const { op, group, counters, modRevision, ...others } = withoutShortForm(requirement)
  return {
    op,
    group,
    ...encodeConditions(others),
    ...namedUser(requirement),
    ...(counters !== undefined && { counters: encodeCounters(counters) }),
    ...(modRevision !== undefined && { modRevision: encodeInt64(modRevision, 'modRevision') }),
  }
}

/**
 * Replaces `key` by `keys`, or together with `value` by `counters`.
 *
 * @param {import('../../types/index.d.ts').Requirement} requirement
 */
function withoutShortForm({ key, value, ...others }) {
  if (key === undefined && value === undefined) return others
  checkKey(key)
  if ('keys' in others || 'counters' in others) throw TallyError.refused('invalid_request', 'require takes only one of key, keys and counters')
  return value === undefined ? { ...others, keys: [key] } : { ...others, counters: { [key]: value } }
}
