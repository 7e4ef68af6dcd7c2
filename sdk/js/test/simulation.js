// A cluster of fake nodes in virtual time. It has one counter, which every read shows.

import { connect } from '../src/index.js'

/**
 * @typedef {import('../types/index.d.ts').FetchInit} FetchInit
 * @typedef {(init: FetchInit) => Promise<Response> | Response} Fault answers instead of a node
 */

const PROGRESS_MS = 10_000

/**
 * Replaces the timers and clocks of a test.
 *
 * @param {import('node:test').TestContext} t
 */
export function virtualTime(t) {
  let now = Date.now()
  /** @type {Set<{at: number, run: () => void}>} */
  const timers = new Set()
  const real = { setTimeout, clearTimeout }
  const date = Date.now
  Object.assign(globalThis, {
    setTimeout(/** @type {() => void} */ run, ms = 0) {
      const timer = { at: now + ms, run }
      timers.add(timer)
      return timer
    },
    clearTimeout: (/** @type {any} */ timer) => timers.delete(timer) || real.clearTimeout(timer),
  })
  Date.now = performance.now = () => now
  t.after(() => {
    Object.assign(globalThis, real)
    Date.now = date
    Reflect.deleteProperty(performance, 'now')
  })

  /**
   * Lets time pass until the condition is true, and returns whether it is.
   *
   * @param {number} ms at most
   * @param {() => unknown} [condition]
   */
  return async function pass(ms, condition = () => false) {
    for (const end = now + ms; ;) {
      await new Promise((resolve) => setImmediate(resolve))
      if (condition()) return true
      const [next] = [...timers].sort((a, b) => a.at - b.at)
      if (!next || next.at > end) {
        now = end
        return false
      }
      now = Math.max(now, next.at)
      timers.delete(next)
      next.run()
    }
  }
}

/** @type {(code: string, status: number) => object} */
const problemOf = (code, status) => ({ type: `urn:tally:error:${code}`, code, status, definite: true })

/** @type {(code: string, status: number, headers?: object) => Response} */
export const refusal = (code, status, headers) => new Response(JSON.stringify(problemOf(code, status)), { status, headers: { 'Content-Type': 'application/problem+json', ...headers } })

/** @type {Fault} */
export const silent = () => new Promise(() => {})

/** @type {Fault} */
export const down = () => Promise.reject(new TypeError('fetch failed'))

export class Simulation {
  /** The value of the counter n of the group g, and also the revision. */
  value = 1
  /** @type {Map<string, Fault>} by host */
  faults = new Map()
  /** @type {Set<string | undefined>} values of Authorization that the nodes refuse */
  refused = new Set()
  /** @type {{host: string, url: URL, init: FetchInit, atMs: number}[]} */
  requests = []
  /** @type {Set<{host: string, init: FetchInit, changed: () => void, end: (last?: string) => void}>} open streams and long polls */
  connections = new Set()
  hosts = ['a.test', 'b.test', 'c.test']
  tripMs = 50
  /** A proxy sends only the headers of streams. */
  buffers = false
  guests = true
  /** The user is present in too many counters. */
  crowded = false
  /** @type {object | undefined} replaces the result of each part of a query without a token */
  publicResult
  #t

  /** @param {import('node:test').TestContext} t */
  constructor(t) {
    this.#t = t
    this.pass = virtualTime(t)
  }

  /** @returns {import('../types/index.d.ts').Chat} */
  connect(options = {}) {
    const tally = connect(this.hosts.map((host) => `http://${host}`), { fetch: this.fetch, ...options })
    tally.setLogLevel(4)
    this.#t.after(() => tally.destroy())
    return tally
  }

  /** @type {(url: string, init: FetchInit) => Promise<Response>} */
  fetch = (url, init) => this.#fetch(new URL(url), init)

  /** The node of the last request. */
  get used() {
    return this.requests[this.requests.length - 1].host
  }

  increase() {
    this.value++
    for (const { host, changed } of this.connections) if (!this.faults.has(host)) changed()
  }

  /**
   * Lets nodes fail. The connections of a silent node stay open.
   *
   * @param {string[]} hosts
   * @param {Fault} fault
   */
  fail(hosts, fault) {
    for (const host of hosts) this.faults.set(host, fault)
    if (fault !== silent) for (const { host, end } of this.connections) if (hosts.includes(host)) end()
  }

  /** @param {string} token */
  expire(token) {
    this.refused.add(`Bearer ${token}`)
    for (const { init, end } of this.connections) {
      if (this.refused.has(init.headers.Authorization)) end(`event: expired\ndata: ${JSON.stringify(problemOf('unauthenticated', 401))}\n\n`)
    }
  }

  /**
   * @param {URL} url
   * @param {FetchInit} init
   */
  async #fetch(url, init) {
    const { host } = url
    this.requests.push({ host, url, init, atMs: Date.now() })
    await new Promise((resolve) => setTimeout(resolve, this.tripMs))
    init.signal.throwIfAborted()
    const fault = this.faults.get(host)
    if (fault) return fault(init)
    if (this.refused.has(init.headers.Authorization)) return refusal('unauthenticated', 401)
    if (url.pathname === '/v1/guests') return this.guests ? Response.json({ user: 'guest', token: 'guest' }) : refusal('rate_limited', 429)
    const body = JSON.parse(init.body ?? '{}')
    const position = Number.parseInt(body.cursor ?? url.searchParams.get('cursor') ?? url.searchParams.get('version') ?? '0', 10)
    const reply = (/** @type {number} */ after) => this.#reply(url, init, body, after)
    if (init.headers.Accept === 'text/event-stream') return this.#stream(host, init, position, reply)
    const waitMs = Number.parseInt(url.searchParams.get('wait') ?? '0', 10)
    if (waitMs > 0 && position === this.value) await this.#wait(host, init, waitMs)
    return this.faults.get(host)?.(init) ?? Response.json(reply(position))
  }

  /** @type {(host: string, init: FetchInit, waitMs: number) => Promise<void>} */
  #wait(host, init, waitMs) {
    return new Promise((resolve) => {
      const end = () => {
        this.connections.delete(connection)
        resolve()
      }
      const connection = { host, init, changed: end, end }
      this.connections.add(connection)
      init.signal.addEventListener('abort', end)
      setTimeout(end, waitMs)
    })
  }

  /** @type {(host: string, init: FetchInit, position: number, reply: (after: number) => object) => Response} */
  #stream(host, init, position, reply) {
    const start = (/** @type {ReadableStreamDefaultController} */ controller) => {
      const send = (/** @type {string} */ text) => this.buffers || controller.enqueue(new TextEncoder().encode(text))
      const changed = () => {
        send(`data: ${JSON.stringify(reply(position))}\n\n`)
        position = this.value
      }
      const end = (last = '') => {
        if (!this.connections.delete(connection)) return
        send(last)
        controller.close()
      }
      const progress = () => {
        if (!this.connections.has(connection) || this.faults.has(host)) return
        send('event: progress\ndata: {}\n\n')
        setTimeout(progress, PROGRESS_MS)
      }
      const connection = { host, init, changed, end }
      this.connections.add(connection)
      init.signal.addEventListener('abort', () => this.connections.delete(connection))
      send('retry: 3000\n\n')
      changed()
      progress()
    }
    return new Response(new ReadableStream({ start }), { headers: { 'Content-Type': 'text/event-stream' } })
  }

  /**
   * @param {URL} url
   * @param {FetchInit} init
   * @param {any} body
   * @param {number} after the revision that the client has, or 0
   */
  #reply({ pathname }, { headers }, body, after) {
    const revision = this.value
    const n = String(revision)
    const group = { group: 'g', revision, modRevision: revision, counters: { n } }
    const error = !headers.Authorization ? problemOf('unauthenticated', 401) : this.crowded && problemOf('too_many_watchers', 503)
    const replaced = headers.Authorization ? undefined : this.publicResult
    const resultOf = (/** @type {any} */ part) => replaced ?? (part.present && error ? { error } : { ...group, group: part.group })
    const page = { revision, count: 1, entries: [{ group: 'g', value: n, rank: 1 }] }
    if (body.reads?.[0].ranking ?? body.reads?.[0].contributors) return { revision, results: [page] }
    if (pathname === '/v1/groups') return { revision, groups: [group] }
    if (pathname === '/v1/groups/g/counters') return group
    if (pathname === '/v1/query') return { revision, version: n, results: body.reads.map(resultOf) }
    if (pathname !== '/v1/watch') return { ...page, version: n }
    const events = []
    if (after === 0 && body.groups) events.push({ type: 'reset', ...group })
    for (let at = after + 1; after > 0 && at <= revision; at++) events.push({ type: 'increase', group: 'g', key: 'n', revision: at, value: String(at), delta: '1', timeMs: 1 })
    return { cursor: `${revision}-ab`, events }
  }
}
