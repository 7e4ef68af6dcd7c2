// Live queries that poll public URLs, so that a cache can answer for the nodes.

import { encodeQuery } from '../portable.js'
import { decodePart } from '../requests/queries.js'
import { contributorsPath, isPage, rankQuery, rankingPath } from '../requests/rankings.js'
import { areCounters } from '../requests/replies.js'
import { TallyError } from '../errors.js'
import { TIMEOUT_MAX_MS, groupPath, withQuery } from '../parameters.js'
import { Scope, pause } from '../scope.js'
import { Floor } from './floor.js'
import { Subscription } from './subscription.js'

/**
 * @typedef {import('../requests/queries.js').Part} Part
 * @typedef {import('../transport/request.js').Request} Request
 */

/** Nodes let caches keep a reply for a second, so faster polls would see nothing new. */
const INTERVAL_MIN_MS = 1000

/** @param {unknown} ms */
function isPollInterval(ms) {
  return typeof ms === 'number' && ms >= INTERVAL_MIN_MS && ms <= TIMEOUT_MAX_MS
}

/**
 * Reports whether a part has a URL whose reply is the same for everyone.
 *
 * @param {Part} part
 */
function isPublic(part) {
  const known = 'ranking' in part ? ['ranking', 'prefix', 'limit', 'order'] : 'contributors' in part ? ['group', 'contributors', 'limit', 'order'] : ['group', 'keys']
  return Object.keys(part).every((name) => known.includes(name))
}

/**
 * Polls parts until the returned function is called. A refused part has its error, and is asked for
 * again like the others.
 *
 * @param {import('../session.js').Session} session
 * @param {number} intervalMs
 * @param {import('./live.js').Listener} listener
 */
function startPolling(session, intervalMs, { parts, updated, expired, failed }) {
  const requests = parts.map(requestOf)
  /** @type {any[]} */
  let results = []
  const contents = requests.map(() => '')
  const floors = requests.map(() => new Floor())

  const take = (/** @type {any[]} */ replies) => {
    const next = [...results]
    const changed = []
    for (const [i, { error, revision, ...reply }] of replies.entries()) {
      if (!error && !floors[i].admit(revision)) continue
      const content = error ? String(error.reason) : JSON.stringify(reply)
      if (content !== contents[i]) {
        next[i] = error ? { error } : decodePart({ ...reply, revision })
        changed.push(i)
      }
      contents[i] = content
    }
    if (changed.length > 0) updated((results = next), changed)
  }

  const subscription = new Subscription(session, {
    expired,
    failed,
    async turn(_, signal) {
      const scope = new Scope([signal], Infinity)
      // Without headers, browsers send no preflight request, and caches may share the reply.
      const replies = await Promise.all(requests.map((request) => session.caller.call(request, { headers: {} }, scope).catch((error) => ({ error }))))
      scope.end()
      if (signal.aborted) return
      take(replies)
      // The random part spreads the pages that were opened together.
      await pause(Math.min(intervalMs * (1 + Math.random() / 10), TIMEOUT_MAX_MS), signal)
    },
  })
  subscription.start()
  return () => subscription.close()
}

/**
 * @param {any} part
 * @returns {Request}
 */
function requestOf({ group, keys = [], contributors, ranking, prefix, limit, order }) {
  const query = rankQuery({ prefix, limit, order, consistency: 'stale' })
  const common = { method: 'GET', mutates: false, patient: true, cacheable: true, retrying }
  if (ranking !== undefined) return { ...common, path: withQuery(rankingPath(ranking), query), accepts: isPage }
  if (contributors !== undefined) return { ...common, path: withQuery(contributorsPath(group, contributors), query), accepts: isPage }
  if (!Array.isArray(keys)) throw TallyError.refused('invalid_request', 'keys is not an array')
  const withKeys = [query, ...keys.map((key) => encodeQuery({ key }))].join('&')
  return { ...common, path: withQuery(groupPath(group, 'counters'), withKeys), accepts: (reply) => areCounters(reply, group) }
}

/**
 * Keeps a ranking that is being built from delaying the other parts.
 *
 * @param {TallyError} error
 */
function retrying(error) {
  if (error.reason === 'ranking_not_ready') throw error
}

const BAD_INTERVAL = 'pollInterval is milliseconds, at least 1000'

/** Decides which live queries of a client are polled. */
export class Polling {
  #session
  #pollInterval

  /**
   * @param {import('../session.js').Session} session
   * @param {number} [pollInterval] for all live queries that can be polled
   */
  constructor(session, pollInterval) {
    if (pollInterval !== undefined && !isPollInterval(pollInterval)) throw new TypeError(BAD_INTERVAL)
    this.#session = session
    this.#pollInterval = pollInterval
  }

  /**
   * Returns the function that starts a live query, or undefined if it needs a stream.
   *
   * @param {import('../requests/queries.js').Part[]} parts
   * @param {string} [consistency]
   * @param {number} [pollInterval] of this live query
   * @returns {((listener: import('./live.js').Listener) => () => void) | undefined}
   */
  starterFor(parts, consistency, pollInterval) {
    const pollable = parts.length > 0 && parts.every(isPublic) && consistency !== 'linearizable'
    if (pollInterval !== undefined && !isPollInterval(pollInterval)) throw TallyError.refused('invalid_request', BAD_INTERVAL)
    if (pollInterval !== undefined && !pollable) throw TallyError.refused('invalid_request', 'only stale reads of groups and of the top of rankings can be polled; use another live query for the other parts')
    const intervalMs = pollable ? pollInterval ?? this.#pollInterval : undefined
    return intervalMs === undefined ? undefined : (listener) => startPolling(this.#session, intervalMs, listener)
  }
}
