// The search for exceptions to the law that a write gets a new key only if no earlier attempt can have
// been applied, or can still be. It gives the first writes of each visit every sequence of fates.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Browser, problem } from './browser.js'
import { byTier, chanceOf } from './fakenode.js'

/**
 * @typedef {import('./browser.js').Fate} Fate
 * @typedef {{kind: 'clap' | 'like' | 'unlike', id: number, outcome: string}} Click
 */

const limited = { ...problem('rate_limited', 429), headers: { 'Retry-After': '1' } }
const unavailable = { ...problem('no_leader', 503), headers: { 'Retry-After': '2' } }

/** @type {Record<string, Fate>} */
const FATES = {
  delivered: {},
  'request lost': { answer: unavailable, lost: true },
  'response lost': { lost: true },
  late: { answer: unavailable, lost: true, copyMs: 4000 },
  resent: { copyMs: 10 },
  'resent, and the first copy late': { copyMs: 4000 },
  'resent to the rate limit': { answer: limited, copyMs: 4000 },
  'resent to an outage': { answer: unavailable, copyMs: 10 },
}
const SKEWS_MS = [0, 63_000]

class Visitor {
  /** @type {Click[]} */
  clicks = []

  /** @param {Browser} browser @param {import('./browser.js').Tab} tab */
  constructor(browser, tab) {
    this.browser = browser
    this.tab = tab
  }

  /** Clicks at one moment. A number is a clap with that timeout. @param {(Click['kind'] | number)[]} kinds */
  click(...kinds) {
    return this.browser.within(this.tab, () => {
      for (const kind of kinds) this.#call(typeof kind === 'number' ? 'clap' : kind, typeof kind === 'number' ? kind : undefined)
    })
  }

  /** @param {Click['kind']} kind @param {number} [timeout] */
  #call(kind, timeout) {
    const { tally } = this.tab
    const click = { kind, id: this.clicks.length + 1, outcome: 'running' }
    this.clicks.push(click)
    const call = kind === 'unlike' ? tally.withdraw('post', 'n') : tally[kind === 'like' ? 'contribute' : 'increase'](kind === 'like' ? 'post' : 'views', 'n', { value: click.id, timeout })
    call.then(() => (click.outcome = 'succeeded'), () => (click.outcome = 'failed'))
  }

  async reload() {
    await this.browser.leave(this.tab, 'closed')
    this.tab = await this.browser.open('ann')
  }

  /** Returns what the visitor would complain about. */
  get complaint() {
    const log = this.browser.cluster.log.map(({ operation: { group, counters } }) => ({ group, id: Number(counters?.n ?? 0) }))
    for (const { id, outcome } of this.clicks.filter(({ kind }) => kind === 'clap')) {
      const count = log.filter((entry) => entry.id === id).length
      if (count > 1) return 'a clap counts twice'
      if (count === 0 && outcome === 'succeeded') return 'a clap is lost'
    }
    const last = this.clicks.filter(({ kind }) => kind !== 'clap').at(-1)
    const liked = log.filter(({ group }) => group === 'post').at(-1)?.id ?? 0
    return liked === (last?.kind === 'like' ? last.id : 0) ? undefined : 'the last click has not won'
  }
}

/** @type {Record<string, (visitor: Visitor) => Promise<void>>} */
const VISITS = {
  async 'two claps'(visitor) {
    await visitor.click('clap')
    await visitor.browser.pass(300)
    await visitor.click('clap')
  },
  'combined claps, of which one is impatient': (visitor) => visitor.click('clap', 1500, 'clap'),
  async 'like and unlike'(visitor) {
    await visitor.click('like')
    await visitor.browser.pass(300)
    await visitor.click('unlike')
  },
  async 'like and clap, reload, unlike'(visitor) {
    await visitor.click('like', 'clap')
    await visitor.browser.pass(300)
    await visitor.reload()
    await visitor.click('unlike')
  },
}

/** @type {(length: number) => string[][]} */
const sequences = (length) => (length === 0 ? [[]] : sequences(length - 1).flatMap((first) => Object.keys(FATES).map((fate) => [...first, fate])))

/**
 * Returns the first example of each complaint.
 *
 * @param {number} length how many writes have a fate
 * @param {(browser: Browser) => void} [prepare]
 */
async function search(length, prepare) {
  /** @type {Record<string, string>} */
  const found = {}
  const cases = Object.keys(VISITS).flatMap((name) => SKEWS_MS.flatMap((skewMs) => sequences(length).map((fates) => ({ name, skewMs, fates }))))
  for (const { name, skewMs, fates } of cases) {
    await Browser.run(chanceOf(1), async (browser) => {
      const left = [...fates]
      browser.skewMs = skewMs
      browser.fate = (path) => (path.startsWith('/v1/') ? FATES[left.shift() ?? 'delivered'] : {})
      prepare?.(browser)
      const visitor = new Visitor(browser, await browser.open('ann'))
      await VISITS[name](visitor)
      await browser.pass(60_000)
      const { complaint } = visitor
      if (complaint) found[complaint] ??= `${name}, with a clock ${skewMs} ms ahead: ${fates.join('; ')}`
    })
  }
  return found
}

// Inside a test, Node.js tracks every promise, which is much slower.
const found = await search(byTier(2, 3))
const foundAtLevel8 = await search(1, ({ cluster }) => (cluster.spendsKeys = false))

test('no lost, late or repeated request makes a click count twice or out of order', () => assert.deepEqual(found, {}))

test('the search notices a cluster that accepts a key after it has refused it', () => {
  assert.deepEqual(Object.keys(foundAtLevel8).sort(), ['a clap counts twice', 'the last click has not won'])
})
