import { TallyError } from '../errors.js'
import { decodeInt64 } from '../int64.js'
import { TIMEOUT_MAX_MS, checkArray, checkKey, checkNoOthers, checkOptions, groupPath, withQuery } from '../parameters.js'
import { encodeQuery, mapValues } from '../portable.js'
import { decodeChange } from '../subscribe/events.js'

// How long a node may read its history for one request.
const SCAN_MS = 50_000

/**
 * Reads the past of a group: docs/using/timeline.md.
 *
 * @param {import('../calls/calls.js').Calls} calls
 * @param {string} group
 * @param {import('../../types/index.d.ts').TimelineOptions} options
 * @returns {Promise<import('../../types/index.d.ts').Timeline>}
 */
export async function timeline(calls, group, options) {
  const defaultTimeout = Math.min(calls.session.timeoutMs + SCAN_MS, TIMEOUT_MAX_MS)
  const { since, until, step, keys, changes, types, signal, timeout = defaultTimeout, ...others } = checkOptions(options, "{since: '1h'}")
  checkNoOthers(others, 'the options are since, until, step, keys, changes, types, signal and timeout')
  let path = withQuery(groupPath(group, 'timeline'), encodeQuery({
    since: encodeTime('since', since),
    ...(until !== undefined && { until: encodeTime('until', until) }),
    ...(step !== undefined && { step }),
    ...(changes !== undefined && changes !== 0 && { changes }),
    int64: 'string',
  }))
  if (keys !== undefined) {
    checkArray('keys', keys)
    if (keys.length === 0) throw TallyError.refused('invalid_request', 'keys is empty; name at least one key, or leave it out')
    keys.forEach(checkKey)
    for (const key of new Set(keys)) path = withQuery(path, encodeQuery({ key }))
  }
  if (types !== undefined) {
    checkArray('types', types)
    if (types.length === 0) throw TallyError.refused('invalid_request', 'types is empty; name at least one type, or leave it out')
    for (const type of types) path = withQuery(path, encodeQuery({ type })) // the nodes check it
  }
  const accepts = (/** @type {any} */ reply) => reply?.group === group && typeof reply.stepMs === 'number'
  return decodeTimeline(await calls.call({ method: 'GET', path, mutates: false, patient: true, extraMs: SCAN_MS, accepts }, { signal, timeout }))
}

/**
 * @param {string} param
 * @param {unknown} time
 */
function encodeTime(param, time) {
  if (typeof time === 'string') return time // the nodes check it
  if (time instanceof Date && !Number.isNaN(time.getTime())) return time.toISOString()
  throw new TallyError('invalid_request', `${param} is not a Date, a time such as '2027-01-01T00:00:00Z', or a duration such as '1h'`, { param })
}

/** @param {any} reply */
function decodeTimeline({ since, until, counters, changes = [], ...others }) {
  return { ...others, since: new Date(since), until: new Date(until), counters: mapValues(counters, decodeCounter), changes: changes.map(decodeChange) }
}

/** @param {any} counter */
function decodeCounter({ start, peak, points }) {
  return {
    start: start === null ? null : decodeInt64(start),
    peak: peak === null ? null : decodeInt64(peak),
    points: points.map((/** @type {any} */ { time, value, high, added, removed }) => (
      { time: new Date(time), value: decodeInt64(value), high: decodeInt64(high), added: decodeInt64(added), removed: decodeInt64(removed) })),
  }
}
