// A cluster with a fixed capacity, in virtual time. It works in order of arrival, even for callers
// who have left. Its clock ticks in milliseconds, which is fast with thousands of timers.

import { connect } from '../src/index.js'
import { chanceOf } from './fakenode.js'

/**
 * @typedef {import('../types/index.d.ts').FetchInit} FetchInit
 * @typedef {{begunMs: number, endedMs: number, error?: any}} Outcome
 */

const OVERLOADED = { type: 'urn:tally:error:overloaded', code: 'overloaded', status: 503, definite: true }

export class BusyCluster {
  /** Calls per second. */
  capacity = 1000
  tripMs = 2
  /** A request that would wait longer is refused. */
  waitMaxMs = Infinity
  /** Each request spends at least this time in the node. */
  waitMinMs = 0
  /** @type {Set<string>} hosts */
  silent = new Set()
  /** @type {{host: string, atMs: number}[]} */
  requests = []
  /** The most requests that were open at once. */
  openMax = 0
  /** @type {Set<string>} idempotency keys */
  applied = new Set()
  /** @type {Outcome[]} */
  outcomes = []
  nowMs = 0
  #open = 0
  #busyUntilMs = 0
  /** @type {Map<number, Set<() => void>>} */
  #timers = new Map()

  /**
   * @param {import('node:test').TestContext} t
   * @param {number} seed
   */
  constructor(t, seed) {
    const [globals, { now }, { random }] = [{ setTimeout, clearTimeout, fetch }, Date, Math]
    const startMs = now()
    Object.assign(globalThis, {
      setTimeout: this.#setTimeout,
      clearTimeout: (/** @type {any} */ timer) => (timer?.cancel ? timer.cancel() : globals.clearTimeout(timer)),
      fetch: this.fetch,
    })
    Date.now = () => startMs + this.nowMs
    Math.random = chanceOf(seed)
    t.after(() => {
      Object.assign(globalThis, globals)
      Date.now = now
      Math.random = random
    })
  }

  /** @returns {import('../types/index.d.ts').Chat} */
  connect(options = {}) {
    const tally = connect(['http://a.test', 'http://b.test', 'http://c.test'], options)
    tally.setLogLevel(4)
    return tally
  }

  /** @param {number} ms */
  async pass(ms) {
    const settle = () => new Promise((resolve) => setImmediate(resolve))
    await settle()
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs++
      const due = this.#timers.get(this.nowMs)
      if (!due?.size) continue
      for (const run of due) run()
      this.#timers.delete(this.nowMs)
      await settle()
    }
  }

  /** @param {Promise<unknown>} call */
  async record(call) {
    const begunMs = this.nowMs
    const error = await call.then(() => undefined, (cause) => cause)
    this.outcomes.push({ begunMs, endedMs: this.nowMs, error })
  }

  /** @type {(perSecond: number, ms: number, call: () => Promise<unknown>) => Promise<void>} makes calls at random times */
  async offer(perSecond, ms, call) {
    for (let i = 0; i < (perSecond * ms) / 1000; i++) setTimeout(() => this.record(call()), Math.random() * ms)
    await this.pass(ms)
  }

  /** @type {(fromMs: number, toMs: number) => number} successful calls per second */
  goodput(fromMs, toMs) {
    const done = this.outcomes.filter(({ endedMs, error }) => !error && endedMs >= fromMs && endedMs < toMs)
    return (1000 * done.length) / (toMs - fromMs)
  }

  /** Returns the errors of the calls that began at this time or later. */
  errors(fromMs = 0) {
    return this.outcomes.filter(({ begunMs, error }) => error && begunMs >= fromMs).map(({ error }) => error)
  }

  /** @type {(url: string, init: FetchInit) => Promise<any>} */
  fetch = async (url, init) => {
    const { host, pathname } = new URL(url)
    this.requests.push({ host, atMs: this.nowMs })
    if (this.silent.has(host)) return new Promise(() => {})
    this.#open++
    this.openMax = Math.max(this.openMax, this.#open)
    const refused = this.#busyUntilMs - this.nowMs > this.waitMaxMs
    const reply = refused ? OVERLOADED : this.#serve(pathname, init)
    const waitMs = refused ? Math.max(0, this.waitMaxMs) : Math.max(this.waitMinMs, this.#busyUntilMs - this.nowMs)
    await new Promise((resolve) => this.#setTimeout(() => resolve(undefined), waitMs + this.tripMs))
    // As in Node.js, the connection is free only after the response.
    process.nextTick(() => this.#open--)
    const headers = new Map(refused ? [['Retry-After', '1']] : [])
    // Like a node, it leaves out a short delay.
    const shortMs = Math.min(100, parseInt(init.headers['X-Tally-Timeout'] ?? '5000ms') / 12)
    if (waitMs >= shortMs) headers.set('X-Tally-Delay', `${Math.floor(waitMs)}ms`)
    return { ok: !refused, status: refused ? 503 : 200, headers, text: async () => JSON.stringify(reply) }
  }

  /** @type {(path: string, init: FetchInit) => object} */
  #serve(path, { body, headers }) {
    const { changes, reads } = JSON.parse(body ?? '{}')
    const calls = (changes ?? reads)?.length ?? 1
    this.#busyUntilMs = Math.max(this.#busyUntilMs, this.nowMs) + (1000 * calls * (0.5 + Math.random())) / this.capacity
    const resultOf = (/** @type {any} */ { group }) => ({ group, revision: 1, counters: { n: '1' } })
    if (reads) return { revision: 1, results: reads.map(resultOf) }
    if (headers['Idempotency-Key']) this.applied.add(headers['Idempotency-Key'])
    if (!changes) return resultOf({ group: path.split('/')[3] })
    for (const { idempotencyKey } of changes) this.applied.add(idempotencyKey)
    return { results: changes.map((/** @type {any} */ { operations }) => ({ results: operations.map(resultOf) })) }
  }

  #setTimeout = (/** @type {() => void} */ callback, ms = 0) => {
    const atMs = this.nowMs + Math.max(1, Math.round(ms))
    const due = this.#timers.get(atMs) ?? new Set()
    const run = () => callback()
    this.#timers.set(atMs, due.add(run))
    return { cancel: () => due.delete(run) }
  }
}
