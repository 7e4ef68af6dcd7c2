import { batchingFor } from './batching/batching.js'
import { Calls } from './calls/calls.js'
import { advice } from './requests/advice.js'
import { Contributions } from './requests/contributions.js'
import { Counters } from './requests/counters.js'
import { query } from './requests/queries.js'
import { QUEUED } from './pagequeue/queued.js'
import { Rankings, contributorsPath, rankingPath } from './requests/rankings.js'
import { timeline } from './requests/timeline.js'
import { EVENT } from './constants.js'
import { liveContribution } from './contribution.js'
import { WARN } from './names.js'
import { perOwner } from './owner.js'
import { checkCallback, checkGroup, checkKey, checkOptions } from './parameters.js'
import { inWorkers } from './platform.js'
import { appWith } from './identity/app.js'
import { Session } from './session.js'
import { consume } from './subscribe/consumer.js'
import { Following } from './subscribe/following.js'
import { LiveQueries } from './subscribe/live.js'
import { Polling } from './subscribe/polled.js'
import { watchPrefix } from './subscribe/prefix.js'
import { watchTop } from './subscribe/ranking.js'
import { download } from './transport/download.js'

/**
 * @typedef {import('../types/index.d.ts').CallOptions} CallOptions
 * @typedef {import('../types/index.d.ts').TopOptions} TopOptions
 * @typedef {import('./errors.js').TallyError} TallyError
 * @typedef {import('./emitter.js').Handler} Handler
 */

/**
 * Returns the parts of a client.
 *
 * @param {import('../types/index.d.ts').CreateOptions} options
 */
export function assemble(options) {
  const session = new Session(options, download, options.guest ? appWith(options.storage) : undefined)
  const following = new Following(session)
  const calls = new Calls(session, following, Boolean(options.guest), batchingFor(session, options), advice)
  const polling = new Polling(session, options.pollInterval)
  return { session, following, calls, counters: new Counters(calls), live: perOwner(() => new LiveQueries(session, polling)) }
}

/** One user's client. It only delegates; types/index.d.ts describes its calls. */
export class Client {
  /** Keeps Vue from wrapping the client in a proxy, through which private fields cannot be read. */
  __v_skip = true
  #session
  #following
  #calls
  #counters
  #contributions
  #rankings
  #live

  /** @param {ReturnType<typeof assemble>} parts */
  constructor({ session, following, calls, counters, live }) {
    this.#session = session
    this.#following = following
    this.#calls = calls
    this.#counters = counters
    this.#contributions = new Contributions(calls)
    this.#rankings = new Rankings(calls)
    this.#live = live
  }

  /** For the hooks. */
  get [QUEUED]() {
    return this.#session.queued
  }

  /** @param {string} text from the hooks, for the log */
  [WARN](text) {
    this.#session.warn(text)
  }

  // --- counters ---

  /** @type {Counters['increase']} */
  increase(group, key, options) {
    return this.#counters.increase(group, key, options)
  }

  /** @type {Counters['decrease']} */
  decrease(group, key, options) {
    return this.#counters.decrease(group, key, options)
  }

  /** @type {Counters['set']} */
  set(group, key, value, options) {
    return this.#counters.set(group, key, value, options)
  }

  /** @type {Counters['get']} */
  get(group, options) {
    return this.#counters.get(group, options)
  }

  /** @type {Counters['delete']} */
  delete(group, key, options) {
    return this.#counters.delete(group, key, options)
  }

  /** @type {Counters['confirmHold']} */
  confirmHold(group, hold, options) {
    return this.#counters.confirmHold(group, hold, options)
  }

  /** @type {Counters['releaseHold']} */
  releaseHold(group, hold, options) {
    return this.#counters.releaseHold(group, hold, options)
  }

  /** @type {Counters['batch']} */
  batch(operations, options) {
    return this.#counters.batch(operations, options)
  }

  /** @type {Counters['holds']} */
  holds(group, options) {
    return this.#counters.holds(group, options)
  }

  /** @type {Counters['getHold']} */
  getHold(group, hold, options) {
    return this.#counters.getHold(group, hold, options)
  }

  /** @type {Counters['groups']} */
  groups(prefix, options) {
    return this.#counters.groups(prefix, options)
  }

  /**
   * @param {string} group
   * @param {import('../types/index.d.ts').TimelineOptions} options
   */
  timeline(group, options) {
    return timeline(this.#calls, group, options)
  }

  /** @param {CallOptions} [options] */
  async cluster(options) {
    return this.#calls.read('/v1/cluster', (reply) => Array.isArray(reply.members), checkOptions(options))
  }

  // --- contributions ---

  /** @type {Contributions['contribute']} */
  contribute(group, key, options) {
    return this.#contributions.contribute(group, key, options)
  }

  /** @type {Contributions['increaseContribution']} */
  increaseContribution(group, key, options) {
    return this.#contributions.increaseContribution(group, key, options)
  }

  /** @type {Contributions['withdraw']} */
  withdraw(group, key, options) {
    return this.#contributions.withdraw(group, key, options)
  }

  /** @type {Contributions['keepContribution']} */
  keepContribution(group, key, options) {
    return this.#contributions.keepContribution(group, key, options)
  }

  /** @type {Contributions['contribution']} */
  contribution(group, key, options) {
    return this.#contributions.contribution(group, key, options)
  }

  /** @type {Contributions['contributions']} */
  contributions(group, options) {
    return this.#contributions.contributions(group, options)
  }

  /** @type {Contributions['contributionsOf']} */
  contributionsOf(user, options) {
    return this.#contributions.contributionsOf(user, options)
  }

  /** @type {Contributions['withdrawAll']} */
  withdrawAll(user, options) {
    return this.#contributions.withdrawAll(user, options)
  }

  // --- rankings and queries ---

  /** @type {Rankings['contributors']} */
  contributors(group, key, options) {
    return this.#rankings.contributors(group, key, options)
  }

  /** @type {Rankings['ranking']} */
  ranking(name, options) {
    return this.#rankings.ranking(name, options)
  }

  /** @type {Rankings['declareRanking']} */
  declareRanking(name, options) {
    return this.#rankings.declareRanking(name, options)
  }

  /** @type {Rankings['deleteRanking']} */
  deleteRanking(name, options) {
    return this.#rankings.deleteRanking(name, options)
  }

  /** @type {Rankings['rankings']} */
  rankings(options) {
    return this.#rankings.rankings(options)
  }

  /**
   * @param {readonly import('../types/index.d.ts').Part[]} parts
   * @param {import('../types/index.d.ts').QueryOptions & CallOptions} [options]
   */
  query(parts, options) {
    return query(this.#calls, parts, options)
  }

  // --- subscriptions ---

  /** @type {LiveQueries['live']} */
  live(parts, callback, options) {
    return this.#live().live(parts, callback, options)
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {(shown: import('../types/index.d.ts').ShownContribution) => void} callback
   */
  liveContribution(group, key, callback) {
    checkGroup(group)
    checkKey(key)
    checkCallback(callback)
    if (inWorkers()) throw new TypeError('liveContribution queues the clicks of one page, so the requests of a Worker cannot share it; use live, contribute and withdraw')
    return liveContribution(/** @type {any} */ (this), group, key, callback)
  }

  /** @type {Following['watch']} */
  watch(group, callback, failed) {
    return this.#following.watch(group, callback, failed)
  }

  /**
   * @param {string} prefix
   * @param {import('./subscribe/prefix.js').PrefixConfig['updated']} callback
   * @param {(error: TallyError) => void} [failed]
   */
  watchPrefix(prefix, callback, failed) {
    return watchPrefix(this.#session, this.#counters, prefix, callback, failed)
  }

  /**
   * @param {string} group
   * @param {string} key
   * @param {(page: any) => void} callback
   * @param {TopOptions} [options]
   */
  watchContributors(group, key, callback, options) {
    return watchTop(this.#session, group, { path: contributorsPath(group, key), part: { group, contributors: key } }, callback, options)
  }

  /**
   * @param {string} name
   * @param {(page: any) => void} callback
   * @param {TopOptions} [options]
   */
  watchRanking(name, callback, options) {
    return watchTop(this.#session, name, { path: rankingPath(name), part: { ranking: name } }, callback, options)
  }

  /**
   * @param {string} prefix
   * @param {import('../types/index.d.ts').ChangesOptions & {once?: boolean}} [options]
   */
  changes(prefix, options) {
    return consume(this.#session, this.#counters, prefix, options)
  }

  // --- the session ---

  get user() {
    return this.#session.credentials.current.user
  }

  /** Programs may keep a property of this name on their client. It has no effect on calls. */
  set user(value) {
    Object.defineProperty(this, 'user', { value, writable: true, enumerable: true, configurable: true })
  }

  userChanged() {
    return this.#session.askWhoCalls()
  }

  /**
   * @param {string} name
   * @param {Handler} handler
   * @param {unknown} [context]
   */
  on(name, handler, context) {
    checkEvent(name)
    this.#session.events.on(name, handler, context)
    this.#following.handlersChanged()
  }

  /**
   * @param {string} name
   * @param {Handler} handler
   * @param {unknown} [context]
   */
  off(name, handler, context) {
    checkEvent(name)
    this.#session.events.off(name, handler, context)
    this.#following.handlersChanged()
  }

  /** @param {number} level */
  setLogLevel(level) {
    this.#session.logLevel = level
  }

  async destroy() {
    this.#session.destroy()
  }
}

/** @param {unknown} name */
function checkEvent(name) {
  const events = Object.entries(EVENT)
  if (events.some(([, value]) => value === name)) return
  throw new TypeError(`there is no event ${JSON.stringify(name)}; TIM.EVENT has ${events.map(([constant, value]) => `${constant} ('${value}')`).join(', ')}`)
}
