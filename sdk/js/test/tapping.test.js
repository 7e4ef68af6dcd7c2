// A viewer who keeps tapping while the cluster or the network is in trouble.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { QUEUED } from '../src/pagequeue/queued.js'
import { Unseen } from '../src/unseen.js'
import { Browser, problem } from './browser.js'
import { byTier, chanceOf, tokenWith } from './fakenode.js'

const TAP_MS = 500

/** @type {(name: string, visit: (browser: Browser) => Promise<void>) => unknown} */
const inBrowser = (name, visit) => test(name, () => Browser.run(chanceOf(1), visit))

/** @type {(call: Promise<unknown>, ends: string[]) => Promise<unknown>} */
const record = (call, ends) => call.then(() => ends.push('ok'), ({ reason }) => ends.push(reason))

/** @type {(browser: Browser, ms: number) => Promise<string[]>} returns the list to which each call adds its end */
async function tapFor(browser, ms) {
  const [tab] = browser.tabs
  /** @type {string[]} */
  const ends = []
  for (let atMs = 0; atMs < ms; atMs += TAP_MS) {
    await browser.within(tab, () => record(tab.tally.increase('room', 'n'), ends))
    await browser.pass(TAP_MS)
  }
  return ends
}

for (const [reason, seconds] of /** @type {const} */ ([['overloaded', 8], ['no_leader', 2]])) {
  inBrowser(`taps that expire do not shorten the Retry-After of ${reason}`, async (browser) => {
    await browser.open('ann')
    /** @type {{atMs: number, key: string}[]} */
    const sent = []
    browser.sending = ({ headers }) => sent.push({ atMs: browser.nowMs, key: headers['Idempotency-Key'] })
    browser.fate = () => ({ delayMs: 1, answer: { ...problem(reason, 503), headers: { 'Retry-After': String(seconds) } } })
    const ends = await tapFor(browser, 40_000)
    // Calls have one request at a time, and changes whose calls are over have another.
    const gaps = sent.flatMap(({ atMs, key }, i) => [sent[i + 2], sent.slice(i + 1).find((next) => next.key === key)].flatMap((next) => (next ? next.atMs - atMs : [])))
    assert.ok(gaps.length > 1 && Math.min(...gaps) >= 1000 * seconds, String(gaps))
    // Taps that were sent together keep their key, so they are delivered later.
    assert.deepEqual(new Set(ends), new Set([reason, 'outcome_unknown']))

    browser.fate = () => ({})
    await browser.pass(30_000)
    assert.deepEqual([browser.cluster.log.length, browser.stored], [ends.filter((end) => end !== reason).length, 0])
  })
}

inBrowser('a page recovers although a response takes longer than the pause between taps', async (browser) => {
  await browser.open('ann')
  browser.online = false
  const early = await tapFor(browser, 20_000)
  browser.online = true
  browser.fate = () => ({ delayMs: 2 * TAP_MS })
  const late = await tapFor(browser, 20_000)
  await browser.pass(3000)
  assert.deepEqual(late, Array(40).fill('ok'))
  assert.deepEqual([early.length, browser.cluster.log.length, browser.stored], [40, 80, 0])
})

inBrowser('a batch keeps its key once an expired call has told it to the program', async (browser) => {
  const tab = await browser.open('ann')
  /** @type {string[]} */
  const ends = []
  const keys = new Set()
  browser.sending = ({ headers }) => keys.add(headers['Idempotency-Key'])
  browser.fate = () => ({ delayMs: 200, answer: { ...problem('no_leader', 503), headers: { 'Retry-After': '1' } } })
  await browser.within(tab, () => [100, 500, 5000].map((timeout) => record(tab.tally.set(`g${timeout}`, 'n', 1, { timeout }), ends)))
  browser.fate = () => ({})
  await browser.pass(5000)
  assert.deepEqual([ends, keys.size, browser.cluster.log.length], [['outcome_unknown', 'outcome_unknown', 'ok'], 1, 3])
})

const SETS = /** @type {const} */ ([
  ['succeeds after them', {}, {}, 'ok'],
  ['keeps its own timeout', {}, { timeout: 15_000 }, 'timeout'],
  ["keeps its client's timeout", { timeout: 15_000 }, {}, 'timeout'],
])
for (const [name, ofClient, ofCall, end] of SETS.slice(0, byTier(1, SETS.length))) {
  inBrowser(`a set behind 90 failed increases ${name}`, async (browser) => {
    const tab = await browser.open('ann', ofClient)
    const increase = () => tab.tally.increaseGroupCounter({ groupID: 'room', key: 'n', value: 1, timeout: 100 })
    browser.online = false
    await browser.within(tab, () => Promise.allSettled(Array.from({ length: 90 }, increase)))
    await browser.pass(1000)
    browser.online = true
    /** @type {string[]} */
    const ends = []
    await browser.within(tab, () => record(tab.tally.setGroupCounters({ groupID: 'room', counters: { n: 0 }, ...ofCall }), ends))
    await browser.pass(60_000, () => ends.length > 0)
    assert.deepEqual(ends, [end])
  })
}

for (const method of byTier([], ['increase', 'increaseGroupCounter'])) {
  inBrowser(`a set succeeds after an outage with 90 calls of ${method}, 8 s apart`, async (browser) => {
    const tab = await browser.open('ann')
    const { tally } = tab
    const tap = () => (method === 'increase' ? tally.increase('room', 'n') : tally.increaseGroupCounter({ groupID: 'room', key: 'n', value: 1 }))
    browser.online = false
    for (let i = 0; i < 90; i++) {
      await browser.within(tab, () => record(tap(), []))
      await browser.pass(8000)
    }
    browser.online = true
    /** @type {string[]} */
    const ends = []
    await browser.within(tab, () => record(tally.setGroupCounters({ groupID: 'room', counters: { n: 0 } }), ends))
    await browser.pass(120_000)
    assert.deepEqual(ends, ['ok'])
    assert.equal(browser.cluster.log.at(-1)?.operation.op, 'set')
  })
}

for (const online of [true, false]) {
  inBrowser(`a set and a tap behind 90 stored taps ${online ? 'keep their order' : 'time out while the network is down'}`, async (browser) => {
    const crashed = await browser.open('ann')
    browser.online = false
    for (let i = 0; i < 90; i++) await browser.within(crashed, () => crashed.tally.increase('room', 'n'))
    crashed.state = 'closed'
    await browser.pass(20_000)
    browser.online = online
    const tab = await browser.open('ann')
    /** @type {string[]} */
    const ends = []
    await browser.within(tab, () => {
      void record(tab.tally.setGroupCounters({ groupID: 'room', counters: { n: 0 } }), ends)
      void record(tab.tally.increase('room', 'n'), ends)
    })
    await browser.pass(online ? 60_000 : 15_100)
    assert.deepEqual(ends, online ? ['ok', 'ok'] : ['timeout', 'outcome_unknown'])
    assert.deepEqual(browser.cluster.log.map(({ operation }) => operation.op), online ? [...Array(90).fill('increase'), 'set', 'increase'] : [])
  })
}

test('a rise that was credited to a refused increase passes to the one that has caused it', () => {
  const [refused, applied] = [0, 1].map(() => ({ item: { operations: [], madeMs: Infinity, unsent: false }, isLeftover: false }))
  const unseen = new Unseen((change) => (change === refused ? 8n : 9n), async () => {}, () => {})
  unseen.takeValue(2n)
  unseen.takeQueue([refused, applied])
  unseen.takeValue(11n)
  refused.item.unsent = true
  unseen.takeQueue([refused, applied])
  assert.equal(unseen.sum, 8n)
})

test("another tab's increase is shown, although the same value has arrived again since it was made", (t) => {
  const now = t.mock.method(Date, 'now', () => 0)
  const unseen = new Unseen(() => 3n, async () => {}, () => {})
  unseen.takeValue(10n)
  now.mock.mockImplementation(() => 2)
  unseen.takeValue(10n)
  unseen.takeQueue([{ item: { operations: [], madeMs: 1 }, isLeftover: false }])
  assert.equal(unseen.sum, 3n)
})

const OVERTAKERS = /** @type {const} */ ([
  ['stays shown when a later one has succeeded', true, 3n],
  ['is not shown twice when a later one may have been refused', false, 0n],
])
for (const [name, succeeded, sum] of OVERTAKERS) {
  inBrowser(`an increase without a response ${name}`, async (browser) => {
    const tab = await browser.open('ann')
    const item = { operations: [], madeMs: Infinity }
    const stalled = { item, isLeftover: false }
    const later = { item, isLeftover: false, succeeded }
    const unseen = new Unseen(() => 3n, async () => {}, () => {})
    unseen.takeValue(10n)
    unseen.takeQueue([stalled, later])
    unseen.takeValue(13n)
    await browser.within(tab, () => unseen.takeQueue([stalled]))
    await browser.pass(2000)
    assert.equal(unseen.sum, sum)
    unseen.takeValue(16n)
    assert.equal(unseen.sum, 0n)
  })
}

inBrowser('an increase that the value already had is not shown twice when later ones overtake each other', async (browser) => {
  const tab = await browser.open('ann')
  const item = { operations: [], madeMs: Infinity }
  const [included, stalled, later] = [false, false, true].map((succeeded) => ({ item, isLeftover: false, succeeded }))
  const unseen = new Unseen(() => 3n, async () => {}, () => {})
  unseen.takeQueue([included])
  unseen.takeValue(10n)
  unseen.takeQueue([included, stalled, later])
  unseen.takeValue(13n)
  await browser.within(tab, () => unseen.takeQueue([included, stalled]))
  await browser.pass(2000)
  assert.equal(unseen.sum, 3n)
  await browser.within(tab, () => unseen.takeQueue([included])) // the stalled one has failed
  await browser.pass(2000)
  assert.equal(unseen.sum, 0n)
})

inBrowser("a rise that was credited to another tab's refused increase passes on when that one is dropped", async (browser) => {
  const tab = await browser.open('ann')
  const item = { operations: [], madeMs: Infinity }
  const [refused, applied] = [0, 1].map(() => ({ item, isLeftover: false }))
  let shown = 0n
  const unseen = new Unseen(() => 3n, async () => {}, () => (shown = unseen.sum))
  unseen.takeValue(10n)
  unseen.takeQueue([refused, applied])
  await browser.within(tab, () => unseen.takeQueue([applied]))
  unseen.takeValue(13n)
  await browser.pass(2000)
  assert.equal(shown, 0n)
})

for (const refused of [false, true]) {
  inBrowser(`all tabs show the right sum when an overtaking increase is ${refused ? 'refused' : 'applied'}`, async (browser) => {
    const tabs = [await browser.open('ann'), await browser.open('ann'), await browser.open('ann')]
    const displays = tabs.map(({ tally }) => {
      const unseen = new Unseen(() => 1n, async () => {}, () => {})
      unseen.takeValue(10n)
      tally[QUEUED].subscribe(unseen.takeQueue.bind(unseen))
      return unseen
    })
    const fates = [{ delayMs: 4000 }, { delayMs: 100, answer: refused ? problem('forbidden', 403) : undefined }]
    for (const [i, fate] of fates.entries()) {
      browser.fate = () => fate
      await browser.within(tabs[i], () => record(tabs[i].tally.increase('room', 'n'), []))
      await browser.pass(10)
    }
    for (const unseen of displays) unseen.takeValue(11n)
    await browser.pass(2000)
    assert.deepEqual(displays.map(({ sum }) => sum), Array(3).fill(refused ? 0n : 1n))
    await browser.pass(3000)
    assert.deepEqual([...browser.items.keys()], [])
  })
}

inBrowser("a tab shows an increase that it sends again after another tab's has overtaken it", async (browser) => {
  const [tab, other] = [await browser.open('ann'), await browser.open('ann')]
  const unseen = new Unseen(() => 1n, async () => unseen.takeValue(11n), () => {})
  unseen.takeValue(10n)
  tab.tally[QUEUED].subscribe(unseen.takeQueue.bind(unseen))
  browser.fate = () => ({ answer: { ...problem('rate_limited', 429), headers: { 'Retry-After': '1' } } })
  await browser.within(tab, () => void record(tab.tally.increase('room', 'n'), []))
  await browser.pass(800)
  browser.fate = () => ({})
  await browser.within(other, () => void record(other.tally.increase('room', 'n'), []))
  await browser.pass(100)
  browser.fate = () => ({ delayMs: 4000 })
  await browser.pass(2000)
  assert.equal(browser.cluster.log.length, 1)
  assert.equal(unseen.sum, 1n)
})

for (const taps of [1, 5]) {
  inBrowser(`${taps} taps count once, and have no definite error, if the rules change before their retry`, async (browser) => {
    const tab = await browser.open('ann')
    browser.fate = () => ({ lost: true })
    const calls = /** @type {Promise<any>[]} */ ([])
    await browser.within(tab, () => calls.push(...Array.from({ length: taps }, () => tab.tally.increase('room', 'n').catch((/** @type {unknown} */ error) => error))))
    await browser.pass(1000, () => browser.cluster.log.length > 0)
    browser.cluster.ruleOptions = 'while: open'
    browser.fate = () => ({})
    await browser.pass(60_000)
    const errors = (await Promise.all(calls)).map(({ reason, definite }) => [reason, definite])
    assert.deepEqual([errors, browser.cluster.log.length, browser.stored], [Array(taps).fill(['idempotency_key_reused', false]), taps, 0])
  })
}

inBrowser('taps belong to the user whom a synchronous token function names at each tap', async (browser) => {
  let user = 'ann'
  const tab = await browser.open(user, { token: () => tokenWith({ sub: user }) })
  /** @type {string[]} */
  const ends = []
  await browser.within(tab, () => {
    for (user of ['ann', 'ann', 'bob', 'bob']) void record(tab.tally.increase(user, 'n'), ends)
  })
  await browser.pass(60_000)
  const applied = browser.cluster.log.map(({ user, operation }) => `${user} in ${operation.group}`)
  assert.deepEqual([applied, ends], [['ann in ann', 'ann in ann', 'bob in bob', 'bob in bob'], Array(4).fill('ok')])
})
