// Reads every change of a prefix from a stored position: docs/using/watches.md.

import { TallyError, givenUp, notReady } from '../errors.js'
import { checkNoOthers, checkOptions, checkPrefix, checkTimeout } from '../parameters.js'
import { monotonicMs } from '../platform.js'
import { encodeQuery } from '../portable.js'
import { Scope } from '../scope.js'
import { decodeChange, isWatchReply } from './events.js'
import { nextPollHeaders, splitPages } from './pagesize.js'
import { PrefixWatch } from './prefix.js'
import { Subscription } from './subscription.js'

/**
 * @typedef {import('../../types/index.d.ts').ChangePage} ChangePage
 * @typedef {import('./events.js').WatchReply} WatchReply
 *
 * @typedef {object} ConsumerConfig
 * @property {import('../session.js').Session} session
 * @property {string} prefix
 * @property {import('./prefix.js').PrefixConfig['list']} list
 * @property {number} timeoutMs how long the nodes may take to fill a gap
 * @property {AbortSignal} signal
 */

// How long a poll waits for a change. Unlike a stream, polls leave the consumer any time for a page.
const WAIT_MS = 8000
// A cursor is a position of the nodes. Inside a revision, it is the position before that revision,
// with the number of changes to skip. The Go client has the same form.
const CURSOR = /^([0-9]+(?:-[0-9a-f]+)?)(?:\+([0-9]+))?$/

/**
 * @param {import('../session.js').Session} session
 * @param {import('../requests/counters.js').Counters} counters
 * @param {string} prefix
 * @param {import('../../types/index.d.ts').ChangesOptions & {once?: boolean}} [options]
 */
export async function* consume(session, counters, prefix, options) {
  checkPrefix(prefix)
  const { signal, timeout = session.timeoutMs, ...start } = checkOptions(options)
  checkTimeout(timeout)
  session.requireReady()
  const scope = new Scope([signal], Infinity)
  const stop = session.hold(() => scope.abort(notReady()))
  try {
    yield* pages({ session, prefix, list: (signal) => counters.pagesToCopy(prefix, signal), timeoutMs: timeout, signal: scope.signal }, start)
  } finally {
    stop()
    scope.end()
  }
}

/**
 * Yields pages until the signal is aborted, or the nodes refuse. It asks for more changes only when
 * the consumer does.
 *
 * @param {ConsumerConfig} config
 * @param {Omit<import('../../types/index.d.ts').ChangesOptions, keyof import('../../types/index.d.ts').CallOptions> & {once?: boolean}} options
 * @returns {AsyncGenerator<ChangePage, void, void>}
 */
async function* pages(config, { cursor, since, confirms, once, ...others }) {
  checkNoOthers(others, 'the options are cursor, since, confirms, once, signal and timeout')
  const optional = { ...(confirms && { confirms: 'true' }), ...(once && { once: 'true' }) }
  let { position, skip } = parseCursor(cursor)
  /** @type {Record<string, string>} */
  const start = since === undefined || since === 'now' ? {} : { since: encodeTime(since) }
  if (position === undefined && since === undefined) {
    const state = await copy(config, optional)
    position = state.cursor
    yield state
  }
  let headers = {}
  for (;;) {
    const beganMs = monotonicMs()
    const query = encodeQuery({ prefix: config.prefix, ...(position === undefined ? start : { cursor: position }), ...optional, int64: 'string' })
    // Without a position the poll does not wait, so that the consumer gets a cursor at once.
    const reply = await poll(config, `/v1/watch?${query}`, position === undefined ? 0 : WAIT_MS, headers)
    headers = nextPollHeaders(reply.events.length, monotonicMs() - beganMs)
    if (position !== undefined && revisionOf(reply.cursor) <= revisionOf(position)) continue
    const first = revisionOf(position ?? '0') + 1
    // Nodes cannot know that the revision of a cursor is lost, because they get only the position before it.
    if (skip > 0 && reply.events[0]?.revision !== first && tagOf(reply.cursor) !== tagOf(position ?? '')) throw lostInside(first)
    const changes = decodeChanges(reply).filter(({ revision }, i) => i >= skip || revision !== first)
    position = reply.cursor
    skip = 0
    for (const page of splitPages(changes, position)) {
      yield page
      if (config.signal.aborted) throw givenUp(config.signal.reason)
    }
  }
}

/**
 * Returns the next reply of any node. One node's position_too_old proves no gap, because nodes fill
 * their history in the background. So all are asked until the timeout is over, and then once more.
 * But if the error names the cursor, the cluster's log does not have it. Asking again could then skip
 * changes, because a log that was rolled back reaches the same revision again.
 *
 * @param {ConsumerConfig} config
 * @param {string} path
 * @param {number} waitMs
 * @param {import('../transport/request.js').Headers} headers
 * @returns {Promise<WatchReply>}
 */
function poll(config, path, waitMs, headers) {
  const { session, timeoutMs } = config
  const { endpoints } = session
  const askedLate = new Set()
  let giveUpMs = Infinity
  let endpoint = endpoints.current
  return first(config, ({ resolve, ...failures }) => {
    const subscription = new Subscription(session, {
      ...failures,
      turn(receive) {
        endpoint = endpoints.current
        if (monotonicMs() >= giveUpMs) askedLate.add(endpoint)
        const request = { method: 'GET', path, headers, mutates: false, accepts: isWatchReply }
        headers = {} // a retry asks for a small page, because the link may have become slow
        return receive({ request, waitMs, take: resolve })
      },
      judge({ reason, param }) {
        if (reason === 'overloaded') askedLate.clear() // this node, or one that it knows, may have the changes
        if (reason !== 'position_too_old' || param === 'cursor' || askedLate.size === endpoints.count) return undefined
        giveUpMs = Math.min(giveUpMs, monotonicMs() + timeoutMs)
        endpoints.failed(endpoint)
        return 'retry'
      },
    })
    subscription.start()
    return subscription
  })
}

/**
 * Returns the state of all groups, with the cursor at which it is complete. The state does not show
 * the confirms and IDs that arrive meanwhile, so these come before it. Their cursor is empty.
 *
 * @param {ConsumerConfig} config
 * @param {Record<string, string>} optional the parameters that request confirms and IDs
 * @returns {Promise<ChangePage>}
 */
function copy(config, optional) {
  /** @type {object[]} */
  let earlier = []
  return first(config, ({ resolve, ...failures }) => {
    const watch = new PrefixWatch(config.session, {
      ...config,
      ...failures,
      optional: { parameters: optional, received: (events) => (earlier = events.map((event) => ({ ...decodeChange(event), cursor: '' }))) },
      updated(groups) {
        const cursor = /** @type {string} */ (watch.cursor)
        const resets = [...groups].map(([group, counters]) => ({ type: 'reset', group, counters, revision: revisionOf(cursor) }))
        resolve({ changes: [...earlier, ...resets], cursor })
      },
    })
    return watch
  })
}

/**
 * Runs a subscription until its first result. A consumer has no callback for a refused token, so
 * that is an error, unless a handler of kickedOut logs in at once.
 *
 * @param {ConsumerConfig} config
 * @param {(ends: {resolve: (result: any) => void, failed: (error: unknown) => void, expired: import('./subscription.js').Kind['expired']}) => {close: () => void}} start
 * @returns {Promise<any>}
 */
function first({ signal }, start) {
  return new Promise((resolve, reject) => {
    if (signal.aborted) throw givenUp(signal.reason)
    const ending = (/** @type {(outcome: any) => void} */ settle) => (/** @type {unknown} */ outcome) => {
      signal.removeEventListener('abort', abort)
      running.close()
      settle(outcome)
    }
    const failed = ending(reject)
    const abort = () => failed(givenUp(signal.reason))
    const expired = (/** @type {unknown} */ error, /** @type {boolean} */ replaced) => replaced || failed(error)
    const running = start({ resolve: ending(resolve), failed, expired })
    signal.addEventListener('abort', abort)
  })
}

/**
 * Decodes the events of a reply, and gives each a cursor.
 *
 * @param {WatchReply} reply
 * @returns {import('../../types/index.d.ts').LoggedChange[]}
 */
function decodeChanges({ cursor, events }) {
  const cluster = tagOf(cursor)
  let count = 0
  return events.map((event, i) => {
    count = events[i + 1]?.revision === event.revision ? count + 1 : 0
    return { ...decodeChange(event), cursor: count > 0 ? `${event.revision - 1}${cluster}+${count}` : `${event.revision}${cluster}` }
  })
}

/**
 * @param {unknown} cursor
 * @returns {{position?: string, skip: number}}
 */
function parseCursor(cursor) {
  if (cursor === undefined || cursor === null || cursor === '') return { skip: 0 }
  const [, position, skip = 0] = (typeof cursor === 'string' && CURSOR.exec(cursor)) || []
  if (position === undefined) throw new TallyError('invalid_request', 'cursor is not a cursor; pass that of a page or a change unchanged', { param: 'cursor' })
  return { position, skip: Number(skip) }
}

/** @param {unknown} since */
function encodeTime(since) {
  if (typeof since === 'string') return since // the nodes check it
  if (since instanceof Date && !Number.isNaN(since.getTime())) return since.toISOString()
  throw new TallyError('invalid_request', 'since is not a Date, a time such as \'2027-01-01T00:00:00Z\', or \'now\'', { param: 'since' })
}

/** @param {string} position */
function revisionOf(position) {
  return Number.parseInt(position, 10)
}

/** @param {string} position */
function tagOf(position) {
  return position.replace(/^[0-9]+/, '')
}

/** @param {number} revision */
function lostInside(revision) {
  const advice = `list the groups again, or accept the loss and watch with cursor=${revision - 1}`
  return new TallyError('position_too_old', `the cursor is inside revision ${revision}, which was lost when the cluster was recovered, restored or rolled back; ${advice}`, { param: 'cursor' })
}
