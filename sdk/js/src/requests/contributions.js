import { TallyError } from '../errors.js'
import { decodeCounters, decodeInt64 } from '../int64.js'
import { TIMEOUT_MAX_MS, checkKey, checkOptions, checkRemoval, groupPath, namedUser, pathWith, userOf, withQuery } from '../parameters.js'
import { newAbortController } from '../platform.js'
import { encodeQuery, hasOwn } from '../portable.js'
import { pause } from '../scope.js'
import { isRefused } from '../transport/request.js'
import { areContributions, areCounters, decodeContributions, noContributions } from './replies.js'

/**
 * @typedef {import('../../types/index.d.ts').CallOptions} CallOptions
 * @typedef {import('../../types/index.d.ts').ChangeOptions} ChangeOptions
 * @typedef {import('../../types/index.d.ts').ContributeOptions} ContributeOptions
 * @typedef {import('../../types/index.d.ts').Contribution} Contribution
 * @typedef {import('../../types/index.d.ts').Contributor} Contributor
 */

/** The calls for what each user gave to a counter. */
export class Contributions {
  #calls

  /** @param {import('../calls/calls.js').Calls} calls */
  constructor(calls) {
    this.#calls = calls
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {ContributeOptions & import('../../types/index.d.ts').Best} [options]
   */
  contribute(group, key, options) {
    return this.#calls.changeShort({ op: 'contribute', group, key }, options)
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {ContributeOptions} [options]
   */
  increaseContribution(group, key, options) {
    return this.#calls.changeShort({ op: 'increaseContribution', group, key }, options)
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {Contributor & ChangeOptions} [options]
   */
  withdraw(group, key, options) {
    return this.#calls.changeShort({ op: 'withdraw', group, key }, options)
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {import('../../types/index.d.ts').KeepOptions} [options]
   */
  keepContribution(group, key, options) {
    const { session } = this.#calls
    const { ttl = '60s', failed, ...rest } = checkOptions(options)
    const ttlMs = parseDuration(ttl)
    session.requireReady()
    const end = newAbortController()
    const { signal } = end
    const stop = session.hold(() => end.abort())
    renew(() => this.contribute(group, key, { ...rest, ttl, signal }), ttlMs, signal).catch((error) => {
      stop()
      session.guardFailed('keepContribution', failed)(error)
    })
    return stop
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {Contributor & CallOptions} [options]
   */
  async contribution(group, key, options) {
    checkKey(key)
    const all = await this.#readContributions(group, { key }, checkOptions(options))
    return hasOwn(all, key) ? all[key] : { value: 0, counter: 0, contributors: 0 }
  }

  /**
   * @param {string} group
   * @param {Contributor & CallOptions} [options]
   */
  async contributions(group, options) {
    return this.#readContributions(group, {}, checkOptions(options))
  }

  /**
   * @param {string} user
   * @param {CallOptions} [options]
   */
  async *contributionsOf(user, options) {
    const path = withQuery(pathWith('/v1/contributions/{user}', { user: userOf({ user }, undefined) }), 'int64=string')
    for await (const { contributions } of this.#calls.pages(path, (reply) => reply.user === user && Array.isArray(reply.contributions), checkOptions(options))) {
      for (const { value, counter, ...rest } of contributions) yield { ...rest, value: decodeInt64(value), counter: decodeInt64(counter) }
    }
  }

  /**
   * @param {string} user
   * @param {{key?: string} & CallOptions} [options]
   */
  async withdrawAll(user, options) {
    checkRemoval(options, 'withdrawAll', ['key'], 'key, signal and timeout')
    let path = pathWith('/v1/contributions/{user}', { user: userOf({ user }, undefined) })
    // `key: undefined` is refused, because a missing key must not remove everything.
    if (options && 'key' in options) {
      checkKey(options.key)
      path = withQuery(path, encodeQuery({ key: String(options.key) }))
    }
    const accepts = (/** @type {any} */ reply) => reply.user === user && Number.isInteger(reply.withdrawn)
    for (let withdrawn = 0, next = path; ;) {
      const step = await this.#calls.repeatable({ method: 'DELETE', path: next, accepts }, options).catch((error) => {
        throw withdrawn > 0 && error.definite ? TallyError.outcomeUnknown(error) : error // earlier steps have made changes
      })
      withdrawn += step.withdrawn
      if (step.next === undefined) return withdrawn
      next = withQuery(path, `cursor=${encodeURIComponent(step.next)}`)
    }
  }

  /**
   * @param {string} group
   * @param {{key?: string}} only
   * @param {Contributor & CallOptions} options
   */
  async #readContributions(group, only, options) {
    const path = groupPath(group, 'counters')
    const named = namedUser(options)
    const { counters, contributions } = await this.#calls.combine(options, ({ user: caller }) => {
      const nobody = named.user === undefined && caller === undefined && this.#calls.session.credentials.mayBeNobody
      const who = nobody ? undefined : { user: userOf(named, caller) }
      const accepts = (/** @type {any} */ reply) => nobody ? areCounters(reply, group) : areContributions(reply, group, Object.keys(reply.counters))
      const request = { method: 'GET', path: withQuery(path, encodeQuery({ ...only, ...who, int64: 'string' })), mutates: false, patient: true, accepts }
      return { request, parts: [{ group, ...(only.key !== undefined && { keys: [only.key] }), ...who }] }
    })
    return contributions ? decodeContributions(contributions) : noContributions(decodeCounters(counters))
  }
}

/** @type {Record<string, number>} */
const UNITS_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }

/**
 * @param {unknown} ttl such as '1m30s'
 * @returns {number} milliseconds
 */
export function parseDuration(ttl) {
  const part = /[0-9]+(\.[0-9]+)?(ms|s|m|h|d)/g
  if (typeof ttl !== 'string' || ttl === '' || ttl.replace(part, '') !== '') throw TallyError.refused('invalid_request', 'ttl is not a duration, such as \'60s\'')
  return (ttl.match(part) ?? []).reduce((sum, each) => sum + parseFloat(each) * UNITS_MS[each.replace(/[0-9.]/g, '')], 0)
}

/**
 * Renews a contribution three times in each ttl, until the signal is aborted. It rejects if the
 * nodes refuse the contribution. With an expired token it continues, because a login may follow.
 *
 * @param {() => Promise<Contribution>} contribute
 * @param {number} ttlMs
 * @param {AbortSignal} signal
 */
async function renew(contribute, ttlMs, signal) {
  let periodMs = Math.min(ttlMs / 3, TIMEOUT_MAX_MS)
  while (!signal.aborted) {
    try {
      // A rule on the nodes may have shortened the ttl. The device's clock may be wrong, so it can
      // only make renewals more frequent, up to one a second.
      const leftMs = Date.parse((await contribute()).expires ?? '') - Date.now()
      if (leftMs > 0) periodMs = Math.min(periodMs, Math.max(leftMs / 3, 1000))
    } catch (error) {
      if (signal.aborted) return
      if (!(error instanceof TallyError) || error.reason.startsWith('invalid_') || (isRefused(error) && error.status !== 401)) throw error
    }
    await pause(periodMs, signal)
  }
}
