import { decodeInt64, isInteger } from '../int64.js'
import { checkGroup, checkKey, checkName, checkOptions, checkPrefix, checkRemoval, pathWith, withQuery } from '../parameters.js'
import { encodeQuery } from '../portable.js'

/**
 * @typedef {import('../../types/index.d.ts').CallOptions} CallOptions
 * @typedef {import('../../types/index.d.ts').PageOptions} PageOptions
 */

/** The calls for rankings of groups and of contributors. */
export class Rankings {
  #calls

  /** @param {import('../calls/calls.js').Calls} calls */
  constructor(calls) {
    this.#calls = calls
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {PageOptions} [options]
   */
  async contributors(group, key, options) {
    return this.#readPage(contributorsPath(group, key), { group, contributors: key }, options)
  }

  /**
   * @param {string} name
   * @param {PageOptions & {prefix?: string}} [options]
   */
  async ranking(name, options) {
    return this.#readPage(rankingPath(name), { ranking: name }, options)
  }

  /**
   * @param {string} name
   * @param {{prefix: string, key: string} & CallOptions} options
   */
  async declareRanking(name, options) {
    const { prefix, key, signal, timeout, ...others } = checkOptions(options)
    checkPrefix(prefix)
    checkKey(key)
    await this.#calls.repeatable({ method: 'PUT', path: rankingPath(name), body: JSON.stringify({ ...others, prefix, key }), accepts: (reply) => reply.name === name }, options)
  }

  /**
   * @param {string} name
   * @param {CallOptions} [options]
   */
  async deleteRanking(name, options) {
    checkRemoval(options, 'deleteRanking', ['prefix', 'key', 'limit']) // those of declareRanking and ranking
    await this.#calls.repeatable({ method: 'DELETE', path: rankingPath(name), accepts: (reply) => reply.name === name }, options)
  }

  /** @param {CallOptions} [options] */
  async rankings(options) {
    return (await this.#calls.read('/v1/rankings', (reply) => Array.isArray(reply.rankings), checkOptions(options))).rankings
  }

  /**
   * @param {string} path of a ranking
   * @param {import('./queries.js').Part} part that reads the same ranking
   * @param {PageOptions & {prefix?: string} | undefined} options
   */
  async #readPage(path, part, options) {
    const { signal, timeout, ...query } = checkOptions(options)
    const { prefix, limit, order, around, ...others } = query
    const request = { method: 'GET', path: withQuery(path, rankQuery(query)), mutates: false, patient: true, accepts: isPage }
    const combines = Object.keys(others).length === 0 && ['number', 'undefined'].includes(typeof limit)
    return decodePage(await (combines ? this.#calls.combine(options, () => ({ request, parts: [{ ...part, prefix, limit, order, around }] })) : this.#calls.call(request, options)))
  }
}

/**
 * @param {string} group
 * @param {string} key
 */
export function contributorsPath(group, key) {
  checkGroup(group)
  checkKey(key)
  return pathWith('/v1/groups/{group}/counters/{key}/contributions', { group, key })
}

/** @param {string} name */
export function rankingPath(name) {
  checkName('invalid_request', 'the name of a ranking', name)
  return pathWith('/v1/rankings/{name}', { name })
}

/**
 * Returns the query for a page. Unknown names are sent, too, so that the node refuses them.
 *
 * @param {object} options
 */
export function rankQuery(options) {
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  return encodeQuery({ ...Object.fromEntries(given), int64: 'string' })
}

/** @param {any} reply */
export function isPage(reply) {
  return Number.isInteger(reply?.revision) && Array.isArray(reply.entries) && reply.entries.every((/** @type {any} */ entry) => isInteger(entry?.value))
}

/** @param {any} reply */
export function decodePage({ version: _, sum, entries, ...page }) {
  return {
    ...page,
    ...(sum !== undefined && { sum: decodeInt64(sum) }),
    entries: entries.map((/** @type {any} */ entry) => ({ ...entry, value: decodeInt64(entry.value) })),
  }
}
