// Checks of parameters that nodes cannot make. Nodes check lengths and characters.

import { TallyError } from './errors.js'
import { encodeInt64 } from './int64.js'
import { mapValues } from './portable.js'

/**
 * @param {unknown} groupID
 * @param {string} resource such as counters
 */
export function groupPath(groupID, resource) {
  checkGroup(groupID)
  return pathWith(`/v1/groups/{group}/${resource}`, { group: groupID })
}

/**
 * @param {unknown} groupID
 * @param {string} [what] the caller's name for it
 * @returns {asserts groupID is string}
 */
export function checkGroup(groupID, what = 'groupID') {
  checkName('invalid_group', what, groupID)
}

/**
 * @param {unknown} key
 * @returns {asserts key is string}
 */
export function checkKey(key) {
  if (typeof key !== 'string' || key === '') throw TallyError.refused('invalid_key', 'key must be a non-empty string')
  checkText('invalid_key', key)
}

/**
 * Returns the user that the options name, or else the caller. `user: undefined` is refused, so that
 * a service with a missing value does not contribute under its own name.
 *
 * @param {{user?: string}} options
 * @param {string | undefined} caller
 */
export function userOf(options, caller) {
  const user = 'user' in options ? options.user : caller
  if (typeof user !== 'string' || user === '') throw TallyError.refused('invalid_user', 'the user must be a non-empty string; connect with a userID or a token, or pass the option user')
  checkText('invalid_user', user)
  return user
}

/**
 * Returns the user that the options name, as an object to spread. It is empty if they name none.
 *
 * @param {{user?: string}} options
 */
export function namedUser(options) {
  return 'user' in options ? { user: userOf(options, undefined) } : {}
}

/**
 * Returns a path with names in it. Proxies and URL parsers may change a name with a slash, or one of
 * dots. So the path has "-" instead, and the query has the name.
 *
 * @param {string} template such as /v1/rankings/{name}
 * @param {Record<string, string>} names
 */
export function pathWith(template, names) {
  let query = ''
  return template.replace(/\{(\w+)\}/g, (_, parameter) => {
    const name = encodeURIComponent(names[parameter])
    if (!/%2F|^\.\.?$/.test(name)) return name
    query = withQuery(query, `${parameter}=${name}`)
    return '-'
  }) + query
}

/**
 * @param {string} path with or without a query
 * @param {string} query
 */
export function withQuery(path, query) {
  return `${path}${path.includes('?') ? '&' : '?'}${query}`
}

/**
 * Checks the name of a group or a ranking.
 *
 * @param {string} reason the error
 * @param {string} what
 * @param {unknown} name
 */
export function checkName(reason, what, name) {
  if (typeof name !== 'string' || name === '' || name === '.' || name === '..') throw TallyError.refused(reason, `${what} must be a non-empty string other than . and ..`)
  checkText(reason, name)
}

/** The longest time of a JavaScript timer. Longer ones would fire at once. */
export const TIMEOUT_MAX_MS = 2 ** 31 - 1

/**
 * @param {unknown} ms
 * @returns {ms is number}
 */
export function isTimeout(ms) {
  return typeof ms === 'number' && ms >= 1 && ms <= TIMEOUT_MAX_MS
}

/**
 * @param {unknown} prefix
 * @returns {asserts prefix is string}
 */
export function checkPrefix(prefix) {
  if (typeof prefix !== 'string') throw TallyError.refused('invalid_group', 'prefix is not a string; use \'\' for all groups')
  checkText('invalid_group', prefix)
}

/** @param {unknown} ms */
export function checkTimeout(ms) {
  if (!isTimeout(ms)) throw TallyError.refused('invalid_request', `timeout is not a number of milliseconds from 1 to ${TIMEOUT_MAX_MS}`)
}

/**
 * Returns the options of a call with a short name. A number there would otherwise be ignored, and
 * increase(group, key, 5) would add 1.
 *
 * @template {object} Options
 * @param {Options | undefined} options
 * @param {string} [example]
 * @returns {Partial<Options>}
 */
export function checkOptions(options, example = '{value: 5} or {timeout: 5000}') {
  if (options === undefined) return {}
  if (typeof options === 'object' && options !== null) return options
  throw TallyError.refused('invalid_request', `${JSON.stringify(String(options))} is not an options object, such as ${example}`)
}

/**
 * @param {string} what
 * @param {unknown} list
 * @returns {asserts list is unknown[]}
 */
export function checkArray(what, list) {
  if (!Array.isArray(list)) throw TallyError.refused('invalid_request', `${what} is not an array`)
}

/**
 * @param {string} reason the error for text that cannot be sent in a header
 * @param {string} what
 * @param {unknown} text
 * @returns {string}
 */
export function checkHeader(reason, what, text) {
  if (typeof text === 'string' && /^[!-~]([ -~]*[!-~])?$/.test(text)) return text
  throw TallyError.refused(reason, `${what} is not a string of printable ASCII characters`)
}

/**
 * Refuses an invalid key before it is sent. A node's refusal says nothing about an earlier call with
 * this key, so the call would end with outcome_unknown.
 *
 * @param {unknown} key
 */
export function checkIdempotencyKey(key) {
  if (checkHeader('invalid_request', 'idempotencyKey', key).length > 128) throw TallyError.refused('invalid_request', 'idempotencyKey has more than 128 characters; use a UUID')
}

/**
 * Refuses unknown options of a delete. Otherwise a typing error in keyList would delete
 * everything.
 *
 * @param {object} options
 * @param {string[]} known
 */
export function checkDelete(options, known) {
  const other = Object.keys(options).find((name) => !known.includes(name))
  if (other !== undefined) throw TallyError.refused('invalid_request', `a delete has no ${JSON.stringify(other)}; name the counters in keyList`)
}

/**
 * Refuses options that would have no effect, such as the min of a whole batch.
 *
 * @param {object} others the options that remain without the known ones
 * @param {string} [advice]
 */
export function checkNoOthers(others, advice = 'bounds, expiry and holds belong to each increase, decrease or set') {
  const [name] = Object.entries(others).find(([, value]) => value !== undefined) ?? []
  if (name !== undefined) throw TallyError.refused('invalid_request', `there is no option ${JSON.stringify(name)} here; ${advice}`)
}

// Words in the names of options that ask to remove less, or something else.
const NARROWING = new Set([
  'prefix', 'prefixes', 'group', 'groups', 'key', 'keys', 'counter', 'counters', 'filter', 'match', 'pattern', 'where', 'only',
  'except', 'exclude', 'include', 'keep', 'limit', 'cursor', 'before', 'after', 'since', 'until', 'older', 'newer', 'if', 'once',
  'dry', 'dryrun', 'preview', 'simulate',
])
// Other spellings of a dry run, such as isDryRun and DRY_RUN.
const DRY_RUN = /dry[_-]?run$|^(is|should)[_-]?(dry|preview|simulate)$/i

/**
 * Checks the options of a call that removes something. An ignored option, such as dryRun, would
 * remove more than its caller wants. Others do no harm, and programs pass one object to many calls.
 *
 * @param {import('../types/index.d.ts').CallOptions | undefined} options
 * @param {string} call
 * @param {string[]} [harmless] names that do not narrow this call, or that it applies itself
 * @param {string} [known] its options, for the error
 */
export function checkRemoval(options, call, harmless = [], known = 'signal and timeout') {
  // An array or a Set has no option that the loop below would refuse.
  if (typeof options === 'object' && options !== null && Symbol.iterator in options) {
    throw TallyError.refused('invalid_request', `${call} takes an options object, not a list, so nothing was removed; its options are ${known}`)
  }
  for (const [name, value] of Object.entries(checkOptions(options, '{timeout: 5000}'))) {
    // Even `prefix: undefined` shows that the caller expects a limit.
    const [word] = name.split(/(?=[A-Z_-])/)
    const narrows = NARROWING.has(word.toLowerCase()) || (value && DRY_RUN.test(name))
    if (!narrows || harmless.includes(name) || Object.is(value, false)) continue
    throw TallyError.refused('invalid_request', `${call} has no option ${JSON.stringify(name)}, so nothing was removed; its options are ${known}`)
  }
}

/** @param {unknown} callback */
export function checkCallback(callback) {
  if (typeof callback !== 'function') throw new TypeError('the callback is not a function')
}

/** @param {unknown} keyList */
function checkKeyList(keyList) {
  if (!Array.isArray(keyList) || keyList.length === 0) throw TallyError.refused('invalid_request', 'keyList is empty; name at least one key')
  keyList.forEach(checkKey)
}

/**
 * @param {unknown} counters
 * @returns {Record<string, string>} in the format of a request
 */
export function encodeCounters(counters) {
  if (typeof counters !== 'object' || counters === null || Array.isArray(counters)) throw TallyError.refused('invalid_request', 'counters is not an object of keys and values')
  if (Object.keys(counters).length === 0) throw TallyError.refused('invalid_request', 'counters is empty; name at least one key')
  return mapValues(/** @type {Record<string, unknown>} */ (counters), (value, key) => {
    checkText('invalid_key', key)
    return encodeInt64(value, `the value of "${key}"`)
  })
}

/**
 * Encodes the conditions of a change, such as min and ttl. Unknown names are sent, too, so that the
 * node refuses them. Otherwise a typing error in min would remove the bound. For the same reason,
 * `min: undefined` is refused.
 *
 * @param {import('../types/index.d.ts').Conditions} conditions
 */
export function encodeConditions(conditions) {
  // Without the hold, ttl would be that of the counter.
  if ('hold' in conditions && typeof conditions.hold !== 'string') throw TallyError.refused('invalid_request', 'hold is not a string')
  return mapValues(/** @type {Record<string, unknown>} */ (conditions), (value, name) => (name === 'min' || name === 'max' ? encodeInt64(value, name) : value))
}

/**
 * @param {import('../types/index.d.ts').BatchOperation} operation
 * @param {number} index
 * @returns {{op: string, group: string, user?: string, counters?: object, keys?: string[], all?: boolean, hold?: string}} in the format of a request
 */
export function encodeOperation(operation, index) {
  try {
    checkGroup(operation?.groupID)
    switch (operation.op) {
      case 'delete': {
        const { op, groupID: group, keyList: keys } = operation
        checkDelete(operation, ['op', 'groupID', 'keyList'])
        if (!('keyList' in operation)) return { op, group, all: true } // keyList: undefined is refused: it may be a mistake
        checkKeyList(keys)
        return { op, group, keys }
      }
      case 'confirm': {
        const { op, groupID: group, hold, counters, ...others } = operation
        checkNoOthers(others)
        // counters: undefined is refused, because a missing amount would confirm the whole hold.
        return { op, group, hold, ...('counters' in operation && { counters: encodeCounters(counters) }) }
      }
      case 'release': {
        const { op, groupID: group, hold, ...others } = operation
        checkNoOthers(others)
        return { op, group, hold }
      }
      case 'contribute':
      case 'increase-contribution': {
        const { op, groupID: group, user: _, counters, ...conditions } = operation
        return Object.assign({}, encodeConditions(conditions), { op, group }, namedUser(operation), { counters: encodeCounters(counters) })
      }
      case 'withdraw': {
        const { op, groupID: group, user: _, keyList: keys, ...others } = operation
        checkNoOthers(others)
        checkArray('keyList', keys)
        keys.forEach(checkKey)
        return { op, group, ...namedUser(operation), keys }
      }
      default: {
        const { op, groupID: group, counters, ...conditions } = operation
        return Object.assign({}, encodeConditions(conditions), { op, group, counters: encodeCounters(counters) })
      }
    }
  } catch (error) {
    if (error instanceof TallyError) error.operation = index
    throw error
  }
}

/**
 * @param {string} reason the error for text with half a surrogate pair
 * @param {string} text
 */
function checkText(reason, text) {
  if (/[\ud800-\udfff]/u.test(text)) throw TallyError.refused(reason, `${JSON.stringify(text)} is no text: it has half of a surrogate pair`)
}
