// Random visits, checked against the seven rules at the top of src/pagequeue/queue.js.
// TALLY_SEED repeats a visit, and TALLY_VISITS sets their number.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { QUEUED } from '../src/pagequeue/queued.js'
import { Stores } from '../src/optimistic.js'
import { Browser, problem } from './browser.js'
import { byTier, chanceOf, seedsOf } from './fakenode.js'

/**
 * @typedef {import('./browser.js').Tab} Tab
 *
 * @typedef {object} Click
 * @property {number} id the value that it sends, by which the log names it; later clicks have greater ones
 * @property {string} kind
 * @property {string} group
 * @property {string} user
 * @property {Tab} tab
 * @property {number} atMs
 * @property {number} [sentMs] when its first attempt may have begun
 * @property {number} [endMs]
 * @property {'running' | 'succeeded' | 'failed' | 'unknown'} outcome
 * @property {boolean} [aborted]
 * @property {boolean} [expired] the cluster has forgotten the keys of its time
 */

const VISITS = Number(process.env.TALLY_VISITS ?? byTier(10, 100))
const STEPS = 14
// The share of visits that end with long tapping, which is slow to simulate.
const TAPPERS = 0.1
const USERS = ['', 'ann']
const HEART = JSON.stringify({ group: 'post', keys: ['n'], mine: true })
const VIEWS = JSON.stringify({ group: 'views', keys: ['n'] })
const FRESH_MS = 1000
// For how long a display may keep an increase that has left the queue.
const LINGER_MS = 1100
// Errors that a click can only have got from another one in its batch.
const REFUSALS = ['forbidden', 'out_of_bounds', 'idempotency_key_reused']

/** @type {Record<string, {groups: string[], call: (tally: any, group: string, value: number, options: object) => Promise<unknown>}>} */
const KINDS = {
  like: { groups: ['post', 'post', 'poll'], call: (tally, group, value, options) => tally.contribute(group, 'n', { value, ...options }) },
  unlike: { groups: ['post'], call: (tally, group, _, options) => tally.withdraw(group, 'n', options) },
  increase: { groups: ['level', 'views'], call: (tally, group, value, options) => tally.increase(group, 'n', { value, ...options }) },
  refused: { groups: ['views', 'secret'], call: (tally, group, value, options) => tally.increase(group, 'n', { value, max: 0, ...options }) },
  set: { groups: ['level'], call: (tally, group, value, options) => tally.set(group, 'n', value, options) },
  gift: { groups: ['level', 'views'], call: (tally, groupID, value, options) => tally.increaseGroupCounter({ groupID, key: 'n', value, ...options }) },
}
const isDesired = (/** @type {Click} */ { kind }) => kind === 'like' || kind === 'unlike'
const isAmount = (/** @type {Click} */ { kind }) => kind === 'increase' || kind === 'gift'

class Visit {
  /** @type {Click[]} */
  clicks = []
  /** @type {string[]} */
  story = []
  /** @type {string[]} */
  violations = []
  #browser
  #chance
  /** @type {(() => void)[]} */
  #aborts = []
  /** @type {Map<Tab, Stores>} */
  #hearts = new Map()
  /** @type {Map<Tab, Counter>} */
  #counters = new Map()
  /** When the last probe ends. An attempt can begin by waiting for it, without a request. */
  #probedMs = 0

  /** @param {Browser} browser @param {() => number} chance */
  constructor(browser, chance) {
    this.#browser = browser
    this.#chance = chance
  }

  /** @type {<T>(list: T[]) => T} */
  #choose = (list) => list[Math.floor(this.#chance() * list.length)]

  /** @param {Tab['state']} state */
  #tabs(state) {
    return this.#browser.tabs.filter((tab) => tab.state === state)
  }

  async run() {
    const browser = this.#browser
    browser.urls = this.#choose([['a'], ['a', 'b', 'c']]).map((host) => `http://${host}.test`)
    browser.skewMs = this.#choose([0, 0, 0, 0, -180, -11, 3, 180]) * 60_000
    browser.fate = this.#fate
    browser.sending = this.#checkRequest
    this.story.push(`${browser.urls.length} endpoints, clock ${browser.skewMs}`)
    await browser.open(this.#choose(USERS))
    for (let step = 0; step < STEPS; step++) {
      const tab = this.#choose(this.#tabs('shown'))
      const action = this.#chance() < 0.45 ? 'click' : this.#choose(Object.keys(this.#actions))
      const pauseMs = this.#choose([0, 0, 10, 30, 100, 500, 2000, 6000])
      this.story.push(`${action} in tab ${browser.tabs.indexOf(tab)}, then ${pauseMs} ms`)
      await this.#actions[action](tab)
      await browser.pass(pauseMs)
      if (pauseMs > 0) await this.#checkHearts()
      if (pauseMs > 0) await this.#checkCounters()
    }

    // The network heals, and each user returns. Cached pages come back last, with their old calls.
    browser.online = true
    browser.fate = () => ({})
    for (const user of USERS) await browser.open(user)
    await this.#tapBesideOldChanges(this.#choose(browser.tabs.slice(-USERS.length)))
    await browser.pass(150_000)
    while (this.#away.length > 0) await this.#show()
    await browser.pass(30_000)
    await this.#checkHearts()
    await this.#checkCounters(true)
    this.#checkLog()
    await this.#visitForTheLastTime()
    if (this.#chance() < TAPPERS) await this.#tapThroughTrouble()
  }

  /** A viewer never stops tapping. The trouble outlasts the first calls, and the network stays slow. */
  async #tapThroughTrouble() {
    const browser = this.#browser
    const tab = await browser.open('ann')
    const pauseMs = this.#choose([300, 500, 700])
    const tapFor = async (/** @type {number} */ ms) => {
      const first = this.clicks.length
      for (let atMs = 0; atMs < ms; atMs += pauseMs) {
        await this.#tap(tab, 'increase', 'taps')
        await browser.pass(pauseMs)
      }
      return this.clicks.slice(first)
    }
    await tapFor(FRESH_MS)
    const answer = { ...problem('overloaded', 503), headers: { 'Retry-After': this.#choose(['1', '4']) } }
    const trouble = this.#choose([{ answer }, { answer, delayMs: 800 }, { lost: true }, { delayMs: 8000 }])
    this.story.push(`a tap every ${pauseMs} ms, through ${JSON.stringify(trouble)}`)
    browser.fate = () => trouble
    const early = await tapFor(20_000)
    browser.fate = () => ({ delayMs: 800 })
    const late = await tapFor(16_000)
    await browser.pass(3000)
    for (const { id, outcome } of late) this.#expect(outcome === 'succeeded', `recovery: click ${id} is ${outcome}`)
    await browser.pass(30_000)
    const log = this.#log
    for (const { id, outcome } of [...early, ...late]) {
      const count = log.filter((entry) => entry.id === id).length
      this.#expect(count === (outcome === 'failed' ? 0 : 1), `rule 2: click ${id} is ${outcome}, and has counted ${count} times`)
    }
  }

  /** @param {Tab} tab */
  async #tapBesideOldChanges(tab) {
    const first = this.clicks.length
    // Calls that still run are not old, and may use up the rate limit.
    const busy = this.clicks.some((click) => click.outcome === 'running' && click.tab.state === 'shown' && click.user === tab.user)
    for (let i = 0; i < 4; i++) {
      await this.#tap(tab, 'increase', 'fresh')
      await this.#browser.pass(FRESH_MS)
    }
    if (!busy) this.#checkFresh(this.clicks.slice(first))
  }

  /** On a healthy network, the visitor changes tabs, claps, likes, and never returns. */
  async #visitForTheLastTime() {
    const browser = this.#browser
    const first = this.clicks.length
    for (const tab of browser.tabs) tab.state = 'closed'
    const other = await browser.open(this.#choose(USERS))
    await this.#tap(other, 'like', 'last')
    await browser.pass(this.#choose([10, 100]))
    await browser.leave(other, 'suspended')

    const tab = await browser.open(other.user)
    await this.#tap(tab, 'like', 'last')
    await browser.pass(FRESH_MS)
    const pauseMs = this.#choose([70, 120, 300])
    for (let count = this.#choose([1, 12, 30]); count > 0; count--) {
      await browser.pass(pauseMs)
      await this.#tap(tab, 'increase', 'claps')
    }
    await this.#tap(tab, 'like', 'last')
    await browser.leave(tab, this.#choose(['closed', 'suspended']))
    await browser.pass(FRESH_MS)
    this.#checkFresh(this.clicks.slice(first))
  }

  /** @type {Browser['fate']} */
  #fate = (path) => {
    if (this.#chance() < 0.7) return {}
    const answer = problem('no_leader', 503)
    const faults = [{ lost: true }, { answer }, { answer, lost: true }, { delayMs: 1500 }, { delayMs: 8000 }, { delayMs: 30_000 }]
    // The limit for new guests refuses a click for good.
    const fault = this.#choose(path === '/v1/guests' ? faults : [...faults, { answer: problem('rate_limited', 429) }])
    if (!path.startsWith('/v1/')) this.#probeTakes(fault.delayMs ?? 0)
    return fault
  }

  /** @param {number} delayMs on the way to the node */
  #probeTakes(delayMs) {
    this.#probedMs = Math.max(this.#probedMs, this.#browser.nowMs + delayMs + 20)
  }

  /** @type {Record<string, (tab: Tab) => unknown>} */
  #actions = {
    click: (tab) => this.#browser.within(tab, () => {
      for (let count = this.#choose([1, 1, 2, 3]); count > 0; count--) this.#click(tab)
    }),
    applaud: (tab) => this.#browser.within(tab, () => {
      const timeout = this.#choose([3000, 15_000])
      for (let i = 0; i < 12; i++) this.#click(tab, 'increase', 'claps', timeout)
    }),
    abort: () => this.#aborts.pop()?.(),
    offline: () => (this.#browser.online = false),
    online: () => (this.#browser.online = true),
    announce: (tab) => {
      this.#browser.online = true
      return this.#browser.emit(tab, 'online')
    },
    sleep: () => this.#sleep(),
    open: (tab) => this.#browser.open(tab.user),
    reload: (tab) => this.#leave(tab, 'closed'),
    link: (tab) => this.#leave(tab, 'cached'),
    suspend: (tab) => this.#leave(tab, 'suspended'),
    back: () => this.#show(),
    crash: (tab) => {
      tab.state = 'closed'
      return this.#browser.open(tab.user)
    },
    signIn: (tab) => {
      tab.user = this.#choose(USERS)
      tab.answered = undefined
      this.#startCounterAgain(tab)
      return this.#browser.within(tab, () => tab.tally.userChanged())
    },
  }

  /** @type {(tab: Tab, state: Tab['state']) => Promise<void>} */
  async #leave(tab, state) {
    await this.#browser.leave(tab, state)
    await this.#browser.open(tab.user)
  }

  /** The device sleeps until its keys have expired. Requests under way still arrive. */
  async #sleep() {
    const tabs = this.#tabs('shown')
    for (const tab of tabs) tab.state = 'cached'
    await this.#browser.pass(11 * 60_000)
    for (const tab of tabs) tab.state = 'shown'
    for (const click of this.clicks) click.expired = true
  }

  get #away() {
    return [...this.#tabs('suspended'), ...this.#tabs('cached')]
  }

  async #show() {
    const [tab] = this.#away
    if (!tab) return
    await this.#browser.show(tab)
    this.#startCounterAgain(tab)
  }

  /** @param {Tab} tab could not follow its user's changes, so its next value may have all that were sent */
  #startCounterAgain(tab) {
    const counter = this.#counters.get(tab)
    if (counter) counter.first = undefined
  }

  /** @type {(tab: Tab, kind: string, group: string) => Promise<void>} */
  #tap(tab, kind, group) {
    return this.#browser.within(tab, () => this.#click(tab, kind, group, 15_000, false))
  }

  /** @param {Tab} tab */
  #click(
    tab,
    kind = this.#choose(['like', ...Object.keys(KINDS)]),
    group = this.#choose(KINDS[kind].groups),
    timeout = this.#choose([1000, 3000, 15_000]),
    abortable = this.#chance() < 0.5,
  ) {
    /** @type {Click} */
    const click = { id: this.clicks.length + 1, kind, group, user: tab.user, tab, atMs: this.#browser.nowMs, outcome: 'running' }
    if (click.atMs <= this.#probedMs) click.sentMs = click.atMs
    const control = new AbortController()
    this.clicks.push(click)
    this.story.push(`  ${click.id}: ${kind} ${click.group} as "${click.user}", for ${timeout} ms`)
    const abort = () => {
      if (click.outcome !== 'running' || tab.state !== 'shown') return undefined
      click.aborted = true
      return this.#browser.within(tab, () => control.abort())
    }
    if (abortable) this.#aborts.push(abort)
    KINDS[kind].call(tab.tally, click.group, click.id, { timeout, signal: abortable ? control.signal : undefined }).then(() => (click.outcome = 'succeeded'), (error) => {
      this.#expect(error.reason !== undefined, `errors: ${error.stack}`)
      const cancelled = kind === 'set' && error.status === 422 && this.clicks.slice(click.id).some((later) => later.group === group)
      this.#expect(kind === 'refused' || cancelled || !REFUSALS.includes(error.reason), `rule 5: click ${click.id} was refused`)
      this.story.push(`  ${click.id}: ${error.reason}`)
      click.outcome = error.definite ? 'failed' : 'unknown'
    }).then(() => (click.endMs = this.#browser.nowMs))
  }

  /** @type {(holds: unknown, violation: string) => void} */
  #expect(holds, violation) {
    if (!holds) this.violations.push(violation)
  }

  /** @type {Browser['sending']} */
  #checkRequest = (init) => {
    const { body = '{}', headers } = init
    const request = JSON.parse(body)
    // A probe begins an attempt, but does not tell for which clicks.
    if (init.method === 'GET') {
      for (const click of this.clicks) click.sentMs ??= this.#browser.nowMs
      this.#probeTakes(this.#browser.online ? 20 : 400)
    }
    for (const { counters, max } of request.operations ?? [request]) {
      const click = this.clicks[counters?.n - 1]
      if (!click || max !== undefined || headers['If-Match']) continue // the cluster applies no such request
      click.sentMs ??= this.#browser.nowMs
      const rejected = click.outcome === 'failed' || (click.kind === 'gift' && click.outcome === 'unknown')
      this.#expect(!rejected || this.#browser.cluster.hasCancelled(init), `rule 4: click ${click.id} was sent after its call had failed`)
    }
  }

  get #log() {
    return this.#browser.cluster.log.map(({ user, operation: { group, counters }, atMs }) => (
      { user: user.replace(/^guest.*/, ''), group, id: Number(counters?.n ?? 0), atMs }
    ))
  }

  /** @param {Click[]} clicks on a healthy network */
  #checkFresh(clicks) {
    const log = this.#log
    for (const { id, atMs } of clicks) {
      const tookMs = (log.find((entry) => entry.id === id)?.atMs ?? Infinity) - atMs
      this.#expect(tookMs <= FRESH_MS, `rule 6: click ${id} has counted after ${tookMs} ms`)
    }
  }

  /** Once the call of the last click is over, each tab shows that click, whether it has counted yet or not. */
  async #checkHearts() {
    for (const tab of this.#tabs('shown')) {
      if (!this.#hearts.has(tab)) await this.#browser.within(tab, () => this.#hearts.set(tab, showHeart(tab)))
      const onPost = (/** @type {{user: string, group: string}} */ { user, group }) => user === tab.user && group === 'post'
      const last = this.clicks.filter(onPost).at(-1)
      const recent = this.#browser.nowMs - (last?.endMs ?? 0) <= 1 // its storage event is on its way
      if (last && (last.outcome === 'running' || recent || last.aborted || last.expired)) continue
      const shown = this.#hearts.get(tab)?.state(HEART).wanted ?? this.#log.filter(onPost).at(-1)?.id ?? 0
      this.#expect(shown === (last?.kind === 'like' ? last.id : 0), `rule 7: a tab shows ${shown} after click ${last?.id}`)
    }
  }

  /**
   * Each tab shows the increases that its user's queue will still send, and none of them twice.
   *
   * @param {boolean} [idle] all changes are settled
   */
  async #checkCounters(idle) {
    const browser = this.#browser
    const counted = () => this.#log.filter(({ group }) => group === 'views')
    const sum = (/** @type {{id: number}[]} */ list) => list.reduce((total, { id }) => total + id, 0)
    const read = () => ({ revision: counted().length, counters: { n: sum(counted()) } })
    for (const tab of this.#tabs('shown')) {
      if (!this.#counters.has(tab)) await browser.within(tab, () => this.#counters.set(tab, new Counter(tab, read)))
      const counter = /** @type {Counter} */ (this.#counters.get(tab))
      // The stream is sometimes ahead of the responses, and sometimes behind.
      if (idle || !counter.first || this.#chance() < 0.5) await browser.within(tab, () => counter.push(browser.nowMs))
      const { first, value, shown } = counter
      if (!first) throw new Error('the counter has no value')

      const own = this.clicks.filter((click) => isAmount(click) && click.group === 'views' && click.user === tab.user)
      const hasCounted = (/** @type {Click} */ click) => counted().some(({ id }) => id === click.id)
      const promised = own.filter((click) => click.kind === 'increase' && click.outcome !== 'failed' && !click.aborted && !click.expired && browser.skewMs === 0)
      const unsent = promised.filter(({ sentMs }) => sentMs === undefined)
      const later = promised.filter(({ sentMs = Infinity }) => sentMs > first.atMs)
      const least = Math.max(value + sum(unsent), first.value + sum(later))
      const isOver = (/** @type {Click} */ { outcome, endMs = 0 }) => outcome === 'failed' && browser.nowMs - endMs > LINGER_MS
      const most = read().counters.n + (idle ? 0 : sum(own.filter((click) => !hasCounted(click) && !isOver(click))))
      this.#expect(shown >= least && shown <= most, `rule 7: tab ${browser.tabs.indexOf(tab)} counts ${shown}, and not ${least} to ${most}`)
    }
  }

  #checkLog() {
    const log = this.#log
    this.story.push(`log: ${log.map(({ id }) => id || 'unlike')}`)
    this.#expect(this.#browser.stored === 0, 'storage: changes are left')
    for (const click of this.clicks) {
      const { id, kind, outcome } = click
      const sameCounter = (/** @type {{user: string, group: string}} */ { user, group }) => user === click.user && group === click.group
      const applied = log.filter(sameCounter).map((entry) => entry.id)
      const later = this.clicks.slice(id).filter(sameCounter)
      const count = applied.filter((other) => other === id).length

      // A signed-in user may have clicked on another device since.
      const stale = click.expired && click.user !== '' && outcome !== 'succeeded'
      if (isDesired(click) && later.length === 0 && !click.aborted && !stale) {
        this.#expect((applied.at(-1) ?? 0) === (kind === 'like' ? id : 0), `rule 1: click ${id} was the last, and has not won`)
      }
      this.#expect(outcome !== 'running' || click.tab.state === 'closed', `calls: click ${id} has no outcome`)
      if (kind === 'unlike') continue

      this.#expect(count === log.filter((entry) => entry.id === id).length, `users: click ${id} was sent as another user`)
      this.#expect(count <= 1 || isDesired(click), `rule 2: click ${id} has counted ${count} times`)
      const promised = kind === 'increase' && outcome !== 'failed' && !click.aborted && !click.expired && this.#browser.skewMs === 0
      this.#expect(count > 0 || !(promised || outcome === 'succeeded'), `rule 5: click ${id} is lost`)
      for (const other of later.filter((other) => applied.includes(other.id) && !(isAmount(click) && isAmount(other)))) {
        this.#expect(applied.lastIndexOf(id) < applied.lastIndexOf(other.id), `rule 3: click ${id} was applied after click ${other.id}`)
      }
      this.#expect(count === 0 || outcome !== 'failed', `rule 4: click ${id} has failed, and has counted`)
    }
  }
}

/** @type {(tab: Tab, reads: object) => Stores} returns stores with the tab's queue, and the test's reads */
function storesOf({ tally }, reads) {
  return Stores.of(/** @type {any} */ ({
    get user() {
      return tally.user
    },
    on: tally.on.bind(tally),
    [QUEUED]: tally[QUEUED],
    ...reads,
  }))
}

/** @param {Tab} tab gets the store of a like button, without its reads: the log has the cluster's value */
function showHeart(tab) {
  const stores = storesOf(tab, { live: () => () => {}, query: async () => ({ results: [{ revision: 1 }] }) })
  stores.subscribe(HEART, () => {})
  return stores
}

/** The store of a <tally-count>, whose stream brings a result when the test says so. */
class Counter {
  /** @type {{value: number, atMs: number} | undefined} the first result of the current stream */
  first
  #read
  #stores
  /** @type {(results: object[]) => void} */
  #stream = () => {}

  /** @param {Tab} tab @param {() => {counters: {n: number}}} read */
  constructor(tab, read) {
    this.#read = read
    const live = (/** @type {unknown} */ _parts, /** @type {(results: object[]) => void} */ stream) => {
      this.first = undefined
      this.#stream = stream
      return () => {}
    }
    this.#stores = storesOf(tab, { live, query: async () => ({ results: [read()] }) })
    this.#stores.subscribe(VIEWS, () => {}, true)
  }

  /** @param {number} atMs */
  push(atMs) {
    const result = this.#read()
    this.first ??= { value: result.counters.n, atMs }
    this.#stream([result])
  }

  get value() {
    return this.#stores.state(VIEWS).result.counters.n
  }

  get shown() {
    return this.value + Number(this.#stores.state(VIEWS).added ?? 0)
  }
}

/** Returns what went wrong, or ''. */
async function visitAll() {
  /** @type {Record<string, number>} how many visits break each rule */
  const broken = {}
  let example = ''
  for (const seed of seedsOf(VISITS)) {
    const chance = chanceOf(seed)
    await Browser.run(chance, async (browser) => {
      const visit = new Visit(browser, chance)
      await visit.run()
      for (const rule of new Set(visit.violations.map((text) => text.split(':')[0]))) broken[rule] = (broken[rule] ?? 0) + 1
      if (visit.violations.length > 0) example ||= [`TALLY_SEED=${seed}`, ...visit.story, ...visit.violations].join('\n')
    })
  }
  return example && `${JSON.stringify(broken)}\n${example}`
}

// Inside a test, Node.js tracks every promise, which is much slower.
const report = await visitAll()
test(`${VISITS} random visits keep the seven rules`, () => assert.ok(report === '', report))
