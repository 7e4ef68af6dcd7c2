// A model of one browser, a bad network and a cluster, in virtual time. Each timer belongs to a tab,
// so a tab that is closed, cached or suspended runs no code.

import { timeOfUUIDv7 } from '../src/calls/uuidv7.js'
import { connect } from '../src/index.js'
import { tokenWith } from './fakenode.js'

/**
 * @typedef {import('../types/index.d.ts').FetchInit} FetchInit
 * @typedef {{status: number, body: any, headers?: Record<string, string>}} Answer
 *
 * @typedef {object} Fate of a request
 * @property {number} [delayMs] on its way to the node
 * @property {Answer} [answer] replaces the cluster, which does not see the request
 * @property {boolean} [lost] its response is lost
 * @property {number} [copyMs] when a copy reaches the cluster, whose response nobody sees
 *
 * @typedef {object} Tab
 * @property {'shown' | 'cached' | 'suspended' | 'closed'} state
 * @property {boolean} [hidden]
 * @property {[string, (event: object) => void][]} listeners
 * @property {string} user who is signed in, or '' for the guest
 * @property {string} [answered] the last user that the token function has named
 * @property {any} [tally]
 */

const KEY_AGE_MAX_MS = 600_000
const KEY_AHEAD_MAX_MS = 60_000
const CHANGES_MAX = 20
const WINDOW_MS = 5000
const CLAPS_MAX = 10

/** @type {(code: string, status: number, more?: object) => Answer} */
export const problem = (code, status, more) => ({ status, body: { type: `urn:tally:error:${code}`, code, status, definite: true, ...more } })

/**
 * Has the idempotency table, the rate limit and the rules of a cluster. Instead of counters, it keeps
 * the operations that it has applied.
 */
export class Cluster {
  /** Groups that no rule allows. Another rule limits the operations on "claps" in one request. */
  forbidden = ['secret']
  limited = true
  /** What the rules add to each request. A change makes retries differ from their first attempts. */
  ruleOptions = ''
  /** Whether a key that was refused for being ahead stays refused, as from cluster level 9 on. */
  spendsKeys = true
  /** @type {Set<string>} */
  #spent = new Set()
  /** @type {{user: string, operation: any, atMs: number}[]} */
  log = []
  /** @type {Map<string, {request: string, answer: Answer}>} */
  #keys = new Map()
  /** @type {{user: string, atMs: number}[]} the requests that count towards the rate limit */
  #counted = []
  #guests = 0

  /** @type {(path: string, init: FetchInit, nowMs: number) => Answer} */
  answer(path, { headers, body = '' }, nowMs) {
    if (path === '/livez' || path === '/readyz') return { status: 200, body: {} }
    const sub = userOf(headers)
    if (path === '/v1/guests') {
      const user = sub ?? `guest${++this.#guests}`
      return { status: 200, body: { user, token: tokenWith({ sub: user }) } }
    }

    // As on a node, the rules come before the idempotency table.
    const operation = this.#firstForbidden(operationsOf(path, JSON.parse(body)))
    if (operation >= 0) return problem('forbidden', 403, { operation })

    const key = headers['Idempotency-Key']
    const ageMs = nowMs - timeOfUUIDv7(key)
    const isAhead = -ageMs > KEY_AHEAD_MAX_MS
    if (isAhead && this.spendsKeys && -ageMs <= KEY_AHEAD_MAX_MS + KEY_AGE_MAX_MS) this.#spent.add(sub + key)
    if (ageMs >= KEY_AGE_MAX_MS || isAhead || this.#spent.has(sub + key)) return problem('idempotency_key_expired', 422, { revision: 1, serverTimeMs: nowMs })
    const request = `${this.ruleOptions} ${path} ${headers['If-Match']} ${body}`
    const first = this.#keys.get(sub + key)
    if (first) return first.request === request ? first.answer : problem('idempotency_key_reused', 422, { revision: 1 })
    return this.#withinLimit(sub, nowMs, () => {
      const answer = headers['If-Match'] ? problem('revision_mismatch', 412, { revision: 1 }) : this.#apply(sub, path, JSON.parse(body), nowMs)
      this.#keys.set(sub + key, { request, answer })
      return answer
    })
  }

  /** @param {FetchInit} init reports whether another request has used up its key */
  hasCancelled({ headers, body = '' }) {
    const first = this.#keys.get(userOf(headers) + headers['Idempotency-Key'])
    return first !== undefined && !first.request.endsWith(body)
  }

  /** @param {{group: string}[]} operations */
  #firstForbidden(operations) {
    let claps = 0
    return operations.findIndex(({ group }) => this.forbidden.includes(group) || (group === 'claps' && ++claps > CLAPS_MAX))
  }

  /** @type {(user: string, nowMs: number, change: () => Answer) => Answer} */
  #withinLimit(user, nowMs, change) {
    if (!this.limited) return change()
    const recent = this.#counted.filter((call) => call.user === user && call.atMs > nowMs - WINDOW_MS)
    const seconds = Math.ceil(((recent[0]?.atMs ?? nowMs) + WINDOW_MS - nowMs) / 1000)
    const headers = {
      'RateLimit-Policy': `"mutations";q=${CHANGES_MAX};w=${WINDOW_MS / 1000}`,
      RateLimit: `"mutations";r=${Math.max(0, CHANGES_MAX - recent.length - 1)};t=${seconds}`,
    }
    if (recent.length >= CHANGES_MAX) {
      return { ...problem('rate_limited', 429, { errorCode: 2996 }), headers: { ...headers, 'Retry-After': String(seconds) } }
    }
    this.#counted.push({ user, atMs: nowMs })
    return { ...change(), headers }
  }

  /** @type {(user: string, path: string, body: any, atMs: number) => Answer} Every bound is crossed. */
  #apply(user, path, body, atMs) {
    const operations = operationsOf(path, body)
    const refused = operations.findIndex(({ min, max }) => min !== undefined || max !== undefined)
    if (refused >= 0) return problem('out_of_bounds', 409, { revision: 1, operation: refused })
    for (const operation of operations) this.log.push({ user, operation, atMs })
    const results = operations.map(({ group, user, keys, counters }) => {
      const [key] = keys ?? Object.keys(counters)
      return user ? { group, contributions: { [key]: { value: '1', counter: '1' } } } : { group, counters: { [key]: '1' } }
    })
    return { status: 200, body: body.operations ? { results } : results[0] }
  }
}

/** @type {(headers: FetchInit['headers']) => string} */
const userOf = ({ Authorization }) => JSON.parse(Buffer.from(Authorization?.split('.')[1] ?? 'e30', 'base64url').toString()).sub

/** @type {(path: string, body: any) => any[]} */
function operationsOf(path, body) {
  const [, , , group, action] = path.split('/')
  return body.operations ?? [{ ...body, group, op: action === 'counters' ? 'set' : action }]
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
  /** @type {(path: string) => Fate} what happens to the next request */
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
      tab.tally = connect(this.urls, { guest: true, token: () => this.#token(tab), fetch: this.#fetch, ...options })
      tab.tally.setLogLevel(4)
      void tab.tally.userChanged()
    })
    return tab
  }

  /** @param {Tab} tab knows its user after loading or signing in, and needs the network to ask again */
  async #token(tab) {
    if (!this.online && tab.answered === tab.user) throw new TypeError('Failed to fetch')
    tab.answered = tab.user
    return tab.user && tokenWith({ sub: tab.user })
  }

  /** @type {(tab: Tab, state: Tab['state']) => Promise<void>} A phone suspends a hidden tab without pagehide. */
  async leave(tab, state) {
    tab.hidden = true
    await this.emit(tab, 'visibilitychange')
    if (state !== 'suspended') await this.emit(tab, 'pagehide')
    tab.state = state
  }

  /** @param {Tab} tab */
  async show(tab) {
    const cached = tab.state === 'cached'
    tab.state = 'shown'
    tab.hidden = false
    await this.emit(tab, 'visibilitychange')
    if (cached) await this.emit(tab, 'pageshow')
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
    const { delayMs = 20, lost, answer, copyMs } = this.fate(pathname)
    if (copyMs !== undefined) this.#after(copyMs, undefined, () => this.cluster.answer(pathname, init, this.nowMs))
    this.#after(delayMs, undefined, () => {
      const { status, body, headers } = answer ?? this.cluster.answer(pathname, init, this.nowMs)
      const all = new Map(Object.entries({ ...headers, 'X-Tally-Cluster': 'c' }))
      const response = { ok: status === 200, status, headers: all, text: async () => JSON.stringify(body) }
      this.#after(20, tab, lost ? fail : () => resolve(response))
    })
  })

  #globals() {
    const { items } = this
    /** @type {Map<Tab, object[]>} the events that are on their way */
    const told = new Map()
    const tellOthers = (/** @type {{key: string, newValue: string | null}} */ event) => {
      for (const tab of this.tabs) {
        if (tab === this.#current || !['shown', 'suspended'].includes(tab.state)) continue
        const events = told.get(tab) ?? []
        events.push(event)
        if (told.has(tab)) continue
        told.set(tab, events)
        this.#after(1, tab, () => {
          told.delete(tab)
          for (const each of events) dispatch(tab, 'storage', each)
        })
      }
    }
    return {
      document: Object.defineProperty({}, 'hidden', { get: () => Boolean(this.#current?.hidden) }),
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
          if (items.get(name) !== text) tellOthers({ key: name, newValue: text })
          items.set(name, text)
        },
        removeItem(/** @type {string} */ name) {
          if (items.delete(name)) tellOthers({ key: name, newValue: null })
        },
      },
    }
  }
}

/** @type {(tab: Tab, event: string, fields?: object) => void} */
function dispatch({ listeners }, event, fields = { persisted: true }) {
  for (const [name, listener] of listeners) if (name === event) listener(fields)
}

/** @type {(object: object, name: string, value: unknown) => () => void} returns the function that undoes it */
function replace(object, name, value) {
  const original = Object.getOwnPropertyDescriptor(object, name)
  Object.defineProperty(object, name, { value, configurable: true, writable: true })
  return () => (original ? Object.defineProperty(object, name, original) : Reflect.deleteProperty(object, name))
}
