// Queries: their parts, their requests and their results.

import { TallyError } from '../errors.js'
import { decodeCounters, isInteger } from '../int64.js'
import { checkArray, checkNoOthers, checkOptions, userOf } from '../parameters.js'
import { encodeQuery, hasOwn } from '../portable.js'
import { decodeProblem } from '../transport/request.js'
import { decodePage, isPage } from './rankings.js'
import { areContributions, decodeContributions, decodeHold, noContributions } from './replies.js'

/**
 * @typedef {import('../../types/index.d.ts').Part | import('../../types/index.d.ts').HoldPart} Part
 * @typedef {import('../transport/request.js').Request} Request
 */

// The limits of one query of a user.
const PARTS_MAX = 100
const ENTRIES_MAX = 2000
const ENTRIES_DEFAULT = 10

/**
 * @param {import('../calls/calls.js').Calls} calls
 * @param {readonly Part[]} parts
 * @param {import('../../types/index.d.ts').QueryOptions & import('../../types/index.d.ts').CallOptions} [options]
 */
export async function query(calls, parts, options) {
  const { signal, timeout, ...rest } = checkOptions(options)
  const own = checkQuery(parts, rest)
  const { revision, results } = await calls.combine({ signal, timeout }, ({ user }) => {
    // A part with mine must not get the query's user while the caller is no user yet.
    const shared = withCaller(withDefaultUser(own, rest.user), user)
    const request = own.some((part) => 'mine' in part) ? queryRequest(shared, { consistency: rest.consistency }) : queryRequest(own, rest)
    return { request, parts: shared, consistency: rest.consistency, isQuery: true }
  })
  return { revision, results: results.map((/** @type {any} */ result, /** @type {number} */ i) => withMine(decodePart(result), own[i])) }
}

/** The parts of several callers, each once, for one query. */
export class PartList {
  /** @type {Part[]} */
  parts = []
  /** @type {Map<string, number>} the index of each part, by its JSON */
  #places = new Map()
  #entries = 0

  /**
   * @param {readonly Part[]} parts
   * @param {string[]} [names] of the parts. A caller that tries many lists computes them only once.
   */
  fits(parts, names = namesOf(parts)) {
    let count = this.parts.length
    let entries = this.#entries
    return parts.length > 0 && parts.every((part, i) => {
      if (!this.#places.has(names[i])) {
        count++
        entries += entriesOf(part)
      }
      return count <= PARTS_MAX && entries <= ENTRIES_MAX
    })
  }

  /**
   * @param {readonly Part[]} parts
   * @returns {number[]} their indexes in the list
   */
  add(parts) {
    return parts.map((part) => {
      const name = JSON.stringify(part)
      if (!this.#places.has(name)) {
        this.#places.set(name, this.parts.push(part) - 1)
        this.#entries += entriesOf(part)
      }
      return /** @type {number} */ (this.#places.get(name))
    })
  }
}

/** @param {readonly Part[]} parts */
export function namesOf(parts) {
  return parts.map((part) => JSON.stringify(part))
}

/** @param {any} part */
function entriesOf({ contributors, ranking, limit = ENTRIES_DEFAULT, users, groups }) {
  return contributors === undefined && ranking === undefined ? 0 : (users ?? groups)?.length ?? limit
}

/**
 * Checks a query, and returns a copy of its parts.
 *
 * @param {readonly Part[]} parts
 * @param {import('../../types/index.d.ts').QueryOptions} options
 * @returns {Part[]}
 */
export function checkQuery(parts, options) {
  const { user, consistency, ...others } = options
  checkArray('parts', parts)
  checkNoOthers(others, 'it may belong to a part')
  for (const named of [options, ...parts]) {
    if (typeof named !== 'object' || named === null) throw TallyError.refused('invalid_request', 'a part is not an object, such as {group: \'post:1\'}')
    if ('user' in named) userOf(named, undefined)
    if (isMine(named) && ('user' in named || !readsGroup(named))) throw TallyError.refused('invalid_request', 'mine is only for a part that reads a group and names no user')
  }
  return JSON.parse(JSON.stringify(parts))
}

/** @param {any} part */
function isMine(part) {
  return part.mine === true
}

/** @param {any} part */
function readsGroup({ contributors, ranking, present, hold }) {
  return contributors === undefined && ranking === undefined && present === undefined && hold === undefined
}

/**
 * Returns the parts with the query's `user` in each that takes one, so that they can join others.
 *
 * @param {Part[]} parts
 * @param {string | undefined} user
 * @returns {Part[]}
 */
export function withDefaultUser(parts, user) {
  return parts.map((part) => user !== undefined && !isMine(part) && (readsGroup(part) || 'present' in part) ? { user, ...part } : part)
}

/**
 * Returns the parts as nodes take them: `mine` becomes the caller's name, if it has one.
 *
 * @param {Part[]} parts
 * @param {string | undefined} caller
 * @returns {Part[]}
 */
export function withCaller(parts, caller) {
  return parts.map((part) => {
    const { mine, ...rest } = /** @type {any} */ (part)
    return typeof mine !== 'boolean' ? part : mine && caller !== undefined ? { ...rest, user: caller } : rest
  })
}

/**
 * Adds empty contributions to the decoded result of a part with `mine`, if the caller is no user yet.
 *
 * @param {any} result
 * @param {Part} part
 */
export function withMine(result, part) {
  return isMine(part) && !result.error && !result.contributions ? { ...result, contributions: noContributions(result.counters) } : result
}

/**
 * Returns the request of a query. Unknown fields of parts are sent, too, so that the node refuses
 * them.
 *
 * @param {readonly Part[]} reads
 * @param {import('../../types/index.d.ts').QueryOptions} options
 * @param {boolean} [live] replies can have only the parts that have changed
 * @returns {Request}
 */
export function queryRequest(reads, { user, consistency }, live = false) {
  const valid = (/** @type {object} */ results) => Object.entries(results).every(([i, result]) => hasOwn(reads, i) && isResult(result, reads[Number(i)]))
  return {
    method: 'POST',
    path: `/v1/query?${encodeQuery({ int64: 'string', ...(consistency !== undefined && { consistency }) })}`,
    body: JSON.stringify({ user, reads }),
    mutates: false,
    patient: true,
    accepts: (reply) => Array.isArray(reply?.results) ? reply.results.length === reads.length && valid(reply.results) : live && Boolean(reply?.changed) && valid(reply.changed),
  }
}

/**
 * @param {any} result
 * @param {any} part
 */
function isResult(result, { group, contributors, ranking, present, hold }) {
  if (result.error) return decodeProblem(result.error) !== undefined
  if (ranking !== undefined) return result.name === ranking && isPage(result)
  if (result.group !== group) return false
  if (contributors !== undefined) return isPage(result)
  if (hold !== undefined) return Array.isArray(result.holds)
  return present !== undefined || (Object.values(result.counters).every(isInteger) && areContributions(result, group, []))
}

/** @param {any} result of a part */
export function decodePart(result) {
  const { error, entries, counters, contributions } = result
  if (error) return { error: decodeProblem(error) }
  try {
    if (entries) return decodePage(result)
    if (result.holds) return { ...result, holds: result.holds.map(decodeHold) }
    return { ...result, ...(counters && { counters: decodeCounters(counters) }), ...(contributions && { contributions: decodeContributions(contributions) }) }
  } catch (error) {
    // A value that needs BigInt fails only its own part.
    if (error instanceof TallyError) return { error }
    throw error
  }
}
