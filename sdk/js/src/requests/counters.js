import { TallyError } from '../errors.js'
import { decodeCounters } from '../int64.js'
import { TIMEOUT_MAX_MS, checkArray, checkGroup, checkNoOthers, checkOptions, checkPrefix, groupPath, withQuery } from '../parameters.js'
import { encodeQuery } from '../portable.js'
import { checkFields } from './advice.js'
import { batchRequest, singleRequest, withoutOperation } from './change.js'
import { onceOf } from './once.js'
import { query } from './queries.js'
import { areCounters, decodeHold } from './replies.js'
import { encodeRequirement } from './require.js'
import { encodeCall } from './short.js'

/**
 * @typedef {import('../../types/index.d.ts').CallOptions} CallOptions
 * @typedef {import('../../types/index.d.ts').ChangeOptions} ChangeOptions
 * @typedef {import('../../types/index.d.ts').Conditions} Conditions
 * @typedef {import('../../types/index.d.ts').Int64} Int64
 * @typedef {import('../transport/request.js').Request} Request
 */

/** The calls for counters, holds and groups. */
export class Counters {
  #calls

  /** @param {import('../calls/calls.js').Calls} calls */
  constructor(calls) {
    this.#calls = calls
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {{value?: Int64} & Conditions & ChangeOptions} [options]
   */
  increase(group, key, options) {
    return this.#changeCounter({ op: 'increase', group, key }, options)
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {{value?: Int64} & Conditions & ChangeOptions} [options]
   */
  decrease(group, key, options) {
    return this.#changeCounter({ op: 'decrease', group, key }, options)
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {Int64} value
   * @param {import('../../types/index.d.ts').Expiry & import('../../types/index.d.ts').Existing & import('../../types/index.d.ts').Best & ChangeOptions} [options]
   */
  set(group, key, value, options) {
    return this.#changeCounter({ op: 'set', group, key, value }, options)
  }

  /**
   * @param {string} group
   * @param {CallOptions} [options]
   */
  async get(group, options) {
    checkOptions(options)
    const request = { ...this.groupRequest(group), patient: true }
    const reply = await this.#calls.combine(options, () => ({ request, parts: [{ group }] }))
    this.#calls.session.changes.emit('read', reply)
    return decodeCounters(reply.counters)
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {ChangeOptions} [options]
   */
  delete(group, key, options) {
    return this.#calls.changeShort({ op: 'delete', group, key }, options)
  }

  /**
   * @param {string} group
   * @param {string} hold
   * @param {import('../../types/index.d.ts').Settlement & ChangeOptions} [options]
   */
  async confirmHold(group, hold, options) {
    return this.#calls.changeShort({ op: 'confirmHold', group, hold }, checkOptions(options, '{counters: {tokens: 1200}}'))
  }

  /**
   * @param {string} group
   * @param {string} hold
   * @param {ChangeOptions} [options]
   */
  async releaseHold(group, hold, options) {
    try {
      return await this.#calls.changeShort({ op: 'releaseHold', group, hold }, options)
    } catch (/** @type {any} */ error) {
      if (error?.reason === 'hold_confirmed') return false // so that the call can stand in `finally`
      throw error
    }
  }

  /**
   * @param {readonly (import('../../types/index.d.ts').Operation | import('../../types/index.d.ts').Requirement)[]} operations
   * @param {ChangeOptions} [options]
   * @returns {Promise<any>}
   */
  async batch(operations, options) {
    const { signal, timeout, idempotencyKey, once: _, ...others } = checkOptions(options)
    checkArray('operations', operations)
    checkNoOthers(others)
    const calls = operations.map(encodeBatchCall)
    const results = await this.#calls.change(calls.map(({ operation }) => operation), batchRequest, { signal, timeout, idempotencyKey, ...onceOf(options), patient: true })
    return calls.map(({ plain }, i) => plain(results[i]))
  }

  /**
   * @param {string} group
   * @param {CallOptions} [options]
   */
  async *holds(group, options) {
    const path = withQuery(groupPath(group, 'holds'), 'int64=string')
    for await (const { holds } of this.#calls.pages(path, (reply) => reply.group === group && Array.isArray(reply.holds), options)) {
      yield* holds.map(decodeHold)
    }
  }

  /**
   * @param {string} group
   * @param {string} hold
   * @param {CallOptions} [options]
   */
  async getHold(group, hold, options) {
    checkGroup(group)
    if (typeof hold !== 'string') throw TallyError.refused('invalid_request', 'hold is not a string')
    const { results: [{ holds, error }] } = await query(this.#calls, [{ group, hold }], options)
    if (error) throw error
    return holds
  }

  /**
   * @param {string} [prefix]
   * @param {{counters?: boolean} & CallOptions} [options]
   */
  async *groups(prefix = '', options) {
    checkPrefix(prefix)
    const { counters: withCounters = false, ...rest } = checkOptions(options)
    for await (const { groups } of this.#groupPages(prefix, withCounters, rest)) {
      for (const { counters, ...group } of groups) yield { ...group, ...(withCounters && { counters: decodeCounters(counters) }) }
    }
  }

  /**
   * Returns the request that reads a group, and records the call.
   *
   * @param {string} group
   * @returns {Request}
   */
  groupRequest(group) {
    const path = withQuery(groupPath(group, 'counters'), 'int64=string')
    this.#calls.session.requireReady()
    this.#calls.following.called([group])
    return { method: 'GET', path, mutates: false, accepts: (reply) => areCounters(reply, group) }
  }

  /**
   * Lists groups with their counters, and ends with an empty page that has the current revision. The
   * other pages can lack groups that were deleted after their revisions.
   *
   * @param {string} prefix
   * @param {AbortSignal} signal
   */
  async *pagesToCopy(prefix, signal) {
    const options = { signal, timeout: TIMEOUT_MAX_MS }
    yield* this.#groupPages(prefix, true, options)
    const { revision } = await this.#calls.read(`/v1/groups?${encodeQuery({ prefix, limit: '1' })}`, (reply) => Array.isArray(reply.groups), options)
    yield { revision, groups: [] }
  }

  /**
   * @param {{op: 'set' | 'increase' | 'decrease', group: string, key: string, value?: Int64}} call
   * @param {ChangeOptions | undefined} options
   */
  #changeCounter(call, options) {
    return this.#calls.changeShort(call, options, singleRequest).catch(withoutOperation)
  }

  /**
   * @param {string} prefix
   * @param {boolean} counters
   * @param {CallOptions} options
   */
  #groupPages(prefix, counters, options) {
    const query = encodeQuery({ prefix, counters: String(counters), int64: 'string' })
    return this.#calls.pages(`/v1/groups?${query}`, (reply) => Array.isArray(reply.groups), options)
  }
}

/** @type {typeof encodeCall} also takes a condition. The elements have none, so /tally.js needs no code for them. */
function encodeBatchCall(call, index) {
  try {
    checkFields(call)
    return call.op === 'require' ? { operation: encodeRequirement(call), plain: () => undefined } : encodeCall(call, index)
  } catch (error) {
    throw error instanceof TallyError ? error.at(index) : error
  }
}
