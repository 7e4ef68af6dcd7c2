// The names, results and codes of Tencent Cloud Chat's Web SDK: docs/using/tencent.md.

import { batchRequest, decodeResult, singleRequest, withoutOperation } from './requests/change.js'
import { checkNoOnce } from './requests/advice.js'
import { onceOf } from './requests/once.js'
import { Client, assemble } from './client.js'
import { TallyError, givenUp } from './errors.js'
import { TYPES } from './names.js'
import { checkArray, checkDelete, checkGroup, checkKey, checkNoOthers, encodeConditions, encodeCounters, encodeOperation } from './parameters.js'

/**
 * @typedef {import('../types/index.d.ts').CallOptions} CallOptions
 * @typedef {import('../types/index.d.ts').ChangeOptions} ChangeOptions
 */

/** A client that also has the calls of Tencent Cloud Chat. */
export class Chat extends Client {
  #session
  #following
  #calls
  #counters

  /** @param {import('../types/index.d.ts').CreateOptions} options */
  constructor(options) {
    const conflate = options?.conflate ?? false
    if (typeof conflate !== 'boolean') throw new TypeError('conflate is true or false')
    const parts = assemble(options ?? {})
    if (conflate) parts.following.conflate(parts.live, (group) => parts.counters.get(group))
    super(parts)
    this.#session = parts.session
    this.#following = parts.following
    this.#calls = parts.calls
    this.#counters = parts.counters
  }

  // --- counters, as in the original SDK ---

  /** @param {import('../types/index.d.ts').SetGroupCountersOptions} options */
  async setGroupCounters(options) {
    return this.#changeMany('set', options)
  }

  /** @param {import('../types/index.d.ts').ChangeGroupCounterOptions} options */
  async increaseGroupCounter(options) {
    return this.#changeOne('increase', options)
  }

  /** @param {import('../types/index.d.ts').ChangeGroupCounterOptions} options */
  async decreaseGroupCounter(options) {
    return this.#changeOne('decrease', options)
  }

  /** @param {{groupID: string, keyList?: string[]} & CallOptions} options */
  async getGroupCounters(options) {
    const { groupID, keyList } = options ?? {}
    checkGroup(groupID)
    if (keyList !== undefined) checkArray('keyList', keyList)
    const reply = await this.#calls.call(this.#counters.groupRequest(groupID), options)
    this.#session.changes.emit('read', reply)
    // Reads the whole group, which is small. So no list of keys is too long for a URL.
    const wanted = (/** @type {object} */ map) => Object.fromEntries(Object.entries(map).filter(([key]) => !keyList?.length || keyList.includes(key)))
    return respond(decodeResult({ ...reply, counters: wanted(reply.counters), expires: reply.expires && wanted(reply.expires) }))
  }

  /** @param {{groupID: string, keyList?: string[]} & CallOptions} options */
  async getGroupCounter(options) {
    return this.getGroupCounters(options)
  }

  // --- counters, in addition to the original SDK ---

  /** @param {import('../types/index.d.ts').ChangeGroupCountersOptions} options */
  async increaseGroupCounters(options) {
    return this.#changeMany('increase', options)
  }

  /** @param {import('../types/index.d.ts').ChangeGroupCountersOptions} options */
  async decreaseGroupCounters(options) {
    return this.#changeMany('decrease', options)
  }

  /** @param {{groupID: string, keyList?: string[]} & ChangeOptions} options */
  async deleteGroupCounters(options) {
    const { signal, timeout, idempotencyKey, once: _, ...what } = options ?? {}
    checkDelete(what, ['groupID', 'keyList'])
    // A batch, because it has no names in its path. Some proxies decode paths, and then all counters
    // of the group "a/counters" are the counter "counters" of the group "a".
    const { data } = await this.batchGroupCounters({ signal, timeout, idempotencyKey, ...onceOf(options), operations: [{ op: 'delete', ...what }] })
    return respond(data.results[0])
  }

  /** @param {{operations: import('../types/index.d.ts').BatchOperation[]} & ChangeOptions} options */
  async batchGroupCounters(options) {
    const { operations, signal, timeout, idempotencyKey, once: _, ...others } = options ?? {}
    checkArray('operations', operations)
    checkNoOthers(others)
    operations.forEach(checkNoOnce)
    return respond({ results: await this.#calls.change(operations.map(encodeOperation), batchRequest, { signal, timeout, idempotencyKey, ...onceOf(options) }) })
  }

  // --- groups ---

  /** @param {{groupID: string} & CallOptions} options */
  async joinGroup(options) {
    const { groupID } = options ?? {}
    checkGroup(groupID)
    this.#session.requireReady()
    return this.#session.within(options, async (scope) => {
      const join = this.#following.join(groupID, { endsWithQuit: true })
      try {
        await scope.wait(join.watched)
        return respond({ status: join.already ? TYPES.JOIN_STATUS_ALREADY_IN_GROUP : TYPES.JOIN_STATUS_SUCCESS, group: { groupID } })
      } catch (error) {
        const { failure } = this.#following
        join.undo()
        if (scope.timedOut) throw new TallyError('timeout', `the group could not be watched in time${failure instanceof Error ? `: ${failure.message}` : ''}`, { cause: failure })
        throw scope.signal.aborted ? givenUp(error) : error
      }
    })
  }

  /** @param {string} groupID */
  async quitGroup(groupID) {
    checkGroup(groupID)
    this.#following.quit(groupID)
    return respond({ groupID })
  }

  // --- login and settings ---

  /** @param {{userID: string, userSig?: string}} options */
  async login(options) {
    const { userID, userSig } = options ?? {}
    const repeatLogin = this.#session.login(userID, userSig)
    return respond({ actionStatus: 'OK', errorCode: 0, errorInfo: '', userID, repeatLogin })
  }

  async logout() {
    this.#session.logout()
    return respond({})
  }

  isReady() {
    return this.#session.ready
  }

  /** Exists so that code for the original SDK works. There are no plugins. */
  registerPlugin() {}

  /**
   * @param {'increase' | 'decrease'} operation
   * @param {import('../types/index.d.ts').ChangeGroupCounterOptions} options
   */
  async #changeOne(operation, options) {
    const { groupID, key, value, ...rest } = options ?? {}
    checkKey(key)
    const { data } = await this.#changeMany(operation, Object.assign(rest, { groupID, counters: Object.fromEntries([[key, value]]) }))
    return respond(Object.assign(data, { key, value: data.counters[key] }))
  }

  /**
   * @param {'set' | 'increase' | 'decrease'} op
   * @param {import('../types/index.d.ts').ChangeGroupCountersOptions} options
   */
  async #changeMany(op, options) {
    const { groupID, counters, signal, timeout, idempotencyKey, once: _, ...conditions } = options ?? {}
    checkGroup(groupID)
    if ('op' in conditions || 'group' in conditions) throw TallyError.refused('invalid_request', 'op and group belong to the operations of a batch; leave them out')
    const sent = encodeCounters(counters)
    const [result] = await this.#calls.change([Object.assign({}, encodeConditions(conditions), { counters: sent, op, group: groupID })], singleRequest, { signal, timeout, idempotencyKey, ...onceOf(options) }).catch(withoutOperation)
    return respond(result)
  }
}

/**
 * Returns the value that the promises of the original SDK resolve to.
 *
 * @template T
 * @param {T} data
 * @returns {{code: 0, data: T}}
 */
function respond(data) {
  return { code: 0, data }
}
