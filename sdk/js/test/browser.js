// A model of one browser, a bad network and a cluster, in virtual time. Each timer belongs to a tab,
// so a tab that is closed or cached runs no code.

import { timeOfUUIDv7 } from '../src/calls/uuidv7.js'
import { connect } from '../src/index.js'
import { tokenWith } from './fakenode.js'

/**
 * @typedef {import('../types/index.d.ts').FetchInit} FetchInit
 * @typedef {{status: number, body: any}} Answer
 *
 * @typedef {object} Tab
 * @property {'shown' | 'cached' | 'closed'} state
 * @property {[string, (event: object) => void][]} listeners
 * @property {string} user who is signed in, or '' for the guest
 * @property {any} [tally]
 */

const KEY_AGE_MAX_MS = 600_000
const KEY_AHEAD_MAX_MS = 60_000

/** @type {(code: string, status: number, more?: object) => Answer} */
export const problem = (code, status, more) => ({ status, body: { type: `urn:tally:error:${code}`, code, status, definite: true, ...more } })

/** Has the idempotency table of a cluster. Instead of counters, it keeps the operations that it has applied. */
export class Cluster {
  /** @type {{user: string, operation: any}[]} */
  log = []
  /** @type {Map<string, {request: string, answer: Answer}>} */
  #keys = new Map()
  #guests = 0

  /** @type {(path: string, init: FetchInit, nowMs: number) => Answer} */
  answer(path, { headers, body = '' }, nowMs) {
    if (path === '/livez' || path === '/readyz') return { status: 200, body: {} }
    const { sub } = JSON.parse(Buffer.from(headers.Authorization?.split('.')[1] ?? 'e30', 'base64url').toString())
    if (path === '/v1/guests') {
      const user = sub ?? `guest${++this.#guests}`
      return { status: 200, body: { user, token: tokenWith({ sub: user }) } }
    }

    const key = headers['Idempotency-Key']
    const ageMs = nowMs - timeOfUUIDv7(key)
    if (ageMs >= KEY_AGE_MAX_MS || -ageMs > KEY_AHEAD_MAX_MS) return problem('idempotency_key_expired', 422, { revision: 1, serverTimeMs: nowMs })
    const request = `${path} ${headers['If-Match']} ${body}`
    const first = this.#keys.get(sub + key) ?? {
      request,
      answer: headers['If-Match'] ? problem('revision_mismatch', 412, { revision: 1 }) : this.#apply(sub, path, JSON.parse(body)),
    }
    this.#keys.set(sub + key, first)
    return first.request === request ? first.answer : problem('idempotency_key_reused', 422, { revision: 1 })
  }

  /** @type {(user: string, path: string, body: any) => Answer} Every bound is crossed. */
  #apply(user, path, body) {
    const [, , , group, action] = path.split('/')
    /** @type {any[]} */
    const operations = body.operations ?? [{ ...body, group, op: action === 'counters' ? 'set' : action }]
    const refused = operations.findIndex(({ min, max }) => min !== undefined || max !== undefined)
    if (refused >= 0) return problem('out_of_bounds', 409, { revision: 1, operation: refused })
    for (const operation of operations) this.log.push({ user, operation })
    const results = operations.map(({ group, user, keys, counters }) => {
      const [key] = keys ?? Object.keys(counters)
      return user ? { group, contributions: { [key]: { value: '1', counter: '1' } } } : { group, counters: { [key]: '1' } }
    })
    return { status: 200, body: body.operations ? { results } : results[0] }
  }
}

export class Browser {
  cluster = new Cluster()
  /** @type {Map<string, string>} localStorage */
  items = new Map()
  /** @type {Tab[]} */
  tabs = []
  urls = ['http://a.test']
  /** The cluster's time. */
  nowMs = 1_800_000_000_000
  /** By how much the device's clock is wrong. */
  skewMs = 0
  online = true
  /** @type {(path: string) => {delayMs?: number, lost?: boolean, answer?: Answer}} what happens to the next request; lost is about its response */
  fate = () => ({})
  /** @type {(init: FetchInit) => void} sees each request when a tab makes it */
  sending = () => {}
  /** @type {Set<{atMs: number, run: () => void, tab?: Tab}>} */
  #timers = new Set()
  /** @type {Tab | undefined} the tab whose code runs */
  #current

  /**
   * Runs a visit with the globals of a new browser.
   *
   * @param {() => number} chance
   * @param {(browser: Browser) => Promise<void>} visit
   */
  static async run(chance, visit) {
    const browser = new Browser()
    const undos = [
      ...Object.entries(browser.#globals()).map(([name, value]) => replace(globalThis, name, value)),
      replace(Date, 'now', () => browser.nowMs + browser.skewMs),
      replace(performance, 'now', () => browser.nowMs),
      replace(Error, 'stackTraceLimit', 0), // for speed
      replace(Math, 'random', chance),
    ]
    try {
      await visit(browser)
    } finally {
      for (const undo of undos) undo()
    }
  }

  /** How many changes are stored to be sent. */
  get stored() {
    return [...this.items.keys()].filter((name) => name.startsWith('tally-change')).length
  }

  /** @param {string} user */
  async open(user, options = {}) {
    /** @type {Tab} */
    const tab = { state: 'shown', listeners: [], user }
    this.tabs.push(tab)
    await this.within(tab, () => {
      tab.tally = connect(this.urls, { guest: true, token: () => tab.user && tokenWith({ sub: tab.user }), fetch: this.#fetch, ...options })
      tab.tally.setLogLevel(4)
      void tab.tally.userChanged()
    })
    return tab
  }

  /** @type {(tab: Tab | undefined, run: () => unknown) => Promise<void>} runs code of a tab, and all that it causes at once */
  within(tab, run) {
    this.#current = tab
    run()
    return new Promise((resolve) => setImmediate(resolve))
  }

  /** @type {(tab: Tab, event: string) => Promise<void>} */
  emit(tab, event) {
    return this.within(tab, () => dispatch(tab, event))
  }

  /** Lets time pass, at most until the condition is true. @param {number} ms */
  async pass(ms, condition = () => false) {
    const endMs = this.nowMs + ms
    while (!condition()) {
      let next
      for (const timer of this.#timers) {
        const runs = !timer.tab || timer.tab.state === 'shown'
        if (runs && timer.atMs < (next?.atMs ?? endMs)) next = timer
      }
      this.nowMs = Math.max(this.nowMs, next?.atMs ?? endMs)
      if (!next) return
      this.#timers.delete(next)
      await this.within(next.tab, next.run)
    }
  }

  /** @type {(ms: number, tab: Tab | undefined, run: () => void) => object} */
  #after(ms, tab, run) {
    const timer = { atMs: this.nowMs + Math.ceil(ms), run, tab }
    this.#timers.add(timer)
    return timer
  }

  /** @type {(url: string, init: FetchInit) => Promise<any>} A request arrives even if its sender has given up. */
  #fetch = (url, init) => new Promise((resolve, reject) => {
    const tab = this.#current
    const fail = () => reject(new TypeError('Failed to fetch'))
    this.sending(init)
    if (!this.online) return void this.#after(400, tab, fail)
    const { pathname } = new URL(url)
    const { delayMs = 20, lost, answer } = this.fate(pathname)
    this.#after(delayMs, undefined, () => {
      const { status, body } = answer ?? this.cluster.answer(pathname, init, this.nowMs)
      const response = { ok: status === 200, status, headers: new Map([['X-Tally-Cluster', 'c']]), text: async () => JSON.stringify(body) }
      this.#after(20, tab, lost ? fail : () => resolve(response))
    })
  })

  #globals() {
    const { items } = this
    /** @type {Set<Tab>} those with an event on its way */
    const told = new Set()
    const tellOthers = () => {
      for (const tab of this.tabs) {
        if (tab === this.#current || tab.state !== 'shown' || told.has(tab)) continue
        told.add(tab)
        this.#after(1, tab, () => {
          told.delete(tab)
          dispatch(tab, 'storage')
        })
      }
    }
    return {
      document: {},
      navigator: {}, // as without HTTPS; the locks of Node.js run in real time, and outlast a closed tab
      setTimeout: (/** @type {() => void} */ run, ms = 0) => this.#after(ms, this.#current, run),
      clearTimeout: (/** @type {any} */ timer) => this.#timers.delete(timer),
      addEventListener: (/** @type {string} */ name, /** @type {() => void} */ listener) => this.#current?.listeners.push([name, listener]),
      localStorage: {
        get length() {
          return items.size
        },
        key: (/** @type {number} */ i) => [...items.keys()][i],
        getItem: (/** @type {string} */ name) => items.get(name) ?? null,
        setItem(/** @type {string} */ name, /** @type {string} */ text) {
          if (items.get(name) !== text) tellOthers()
          items.set(name, text)
        },
        removeItem(/** @type {string} */ name) {
          if (items.delete(name)) tellOthers()
        },
      },
    }
  }
}

/** @type {(tab: Tab, event: string) => void} */
function dispatch({ listeners }, event) {
  for (const [name, listener] of listeners) if (name === event) listener({ persisted: true })
}

/** @type {(object: object, name: string, value: unknown) => () => void} returns the function that undoes it */
function replace(object, name, value) {
  const original = Object.getOwnPropertyDescriptor(object, name)
  Object.defineProperty(object, name, { value, configurable: true, writable: true })
  return () => (original ? Object.defineProperty(object, name, original) : Reflect.deleteProperty(object, name))
}
