// The cases of the queue that the random visits of model.test.js do not have.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { conflict } from '../src/pagequeue/operations.js'
import { Pace } from '../src/pagequeue/pace.js'
import { QUEUED } from '../src/pagequeue/queued.js'
import { mintUUIDv7 } from '../src/calls/uuidv7.js'
import { connect } from '../src/index.js'
import { Stores } from '../src/optimistic.js'
import { Browser, Cluster, problem } from './browser.js'
import { chanceOf, tokenWith } from './fakenode.js'
import { virtualTime } from './simulation.js'

/** @type {(name: string, visit: (browser: Browser) => Promise<void>) => unknown} */
const inBrowser = (name, visit) => test(name, () => Browser.run(chanceOf(1), visit))

/** @param {Cluster} cluster */
const applied = ({ log }) => log.map(({ operation: { op, group } }) => `${op} ${group}`)

/** @type {(browser: Browser, ...calls: Promise<unknown>[]) => Promise<any[]>} the result or the error of each call */
async function outcomes(browser, ...calls) {
  /** @type {any[] | undefined} */
  let all
  await browser.within(browser.tabs.at(-1), () => Promise.all(calls.map((call) => call.catch((error) => error))).then((list) => (all = list)))
  await browser.pass(60_000, () => all !== undefined)
  return all ?? assert.fail('a call has not ended')
}

test('the order matters for a whole group, a hold and the answers of a poll', () => {
  const increase = { op: 'increase', counters: { n: '1' }, hold: 'h' }
  for (const [a, b, matters] of /** @type {any[]} */ ([
    [increase, { op: 'delete', all: true }, true],
    [increase, { op: 'require', modRevision: 0 }, true],
    [increase, { op: 'unknown' }, true],
    [increase, { op: 'release', hold: 'h' }, true],
    [increase, { op: 'release', hold: 'other' }, false],
    [increase, { op: 'set', counters: { other: '1' } }, false],
    [{ op: 'contribute', counters: { yes: '1' } }, { op: 'contribute', counters: { no: '1' } }, true],
  ])) {
    assert.deepEqual([conflict(a, b), conflict(b, a)], [matters, matters], JSON.stringify(b))
  }
})

inBrowser('the views and likes of 50 posts need five requests', async (browser) => {
  const { tally } = await browser.open('ann')
  let requests = 0
  browser.sending = () => requests++
  await outcomes(browser, ...Array.from({ length: 50 }, (_, i) => [tally.increase(`a${i}`, 'n'), tally.contribute(`a${i}`, 'n')]).flat())
  assert.deepEqual([browser.cluster.log.length, requests], [100, 5])
})

inBrowser('a click replaces equal unsent ones, and their keys do not bring them back', async (browser) => {
  const { tally } = await browser.open('')
  browser.online = false
  const [{ idempotencyKey }] = await outcomes(browser, tally.contribute('a', 'n'))
  await outcomes(browser, tally.withdraw('a', 'n'), tally.contribute('a', 'n'), tally.withdraw('a', 'n'))
  assert.equal(browser.stored, 2)
  browser.online = true
  await browser.pass(20_000)
  const [{ reason }] = await outcomes(browser, tally.contribute('a', 'n', { idempotencyKey }))
  assert.deepEqual([reason, applied(browser.cluster)], ['idempotency_key_expired', ['contribute a', 'withdraw a']])
})

inBrowser('a vote that is taken back is still sent, because a rule may let it replace another answer', async (browser) => {
  const { tally } = await browser.open('')
  browser.online = false
  await outcomes(browser, tally.contribute('poll', 'tea'))
  await outcomes(browser, tally.contribute('poll', 'coffee'))
  await outcomes(browser, tally.withdraw('poll', 'coffee'))
  browser.online = true
  await browser.pass(20_000)
  const clicks = browser.cluster.log.map(({ operation: { op, keys, counters } }) => `${op} ${keys ?? Object.keys(counters)}`)
  assert.deepEqual(clicks, ['contribute tea', 'contribute coffee', 'withdraw coffee'])
})

inBrowser('a tab does not send a gift whose call has failed during its probe', async (browser) => {
  browser.urls = ['http://a.test', 'http://b.test']
  const helper = await browser.open('ann')
  await outcomes(browser, helper.tally.increase('first', 'n'))
  const giver = await browser.open('ann')
  browser.fate = (path) => (path === '/livez' ? { delayMs: 2000 } : { answer: problem('no_leader', 503) })
  const gift = giver.tally.increaseGroupCounter({ groupID: 'gifts', key: 'n', value: 1, timeout: 1000 })
  await browser.emit(giver, 'pagehide')
  await browser.emit(giver, 'pageshow')
  const [{ reason }] = await outcomes(browser, gift)
  browser.fate = () => ({})
  await browser.pass(20_000)
  assert.deepEqual([reason, applied(browser.cluster)], ['outcome_unknown', ['increase first']])
})

inBrowser('an increase whose batch was cancelled counts once, and its key gives its result', async (browser) => {
  const { tally } = await browser.open('ann')
  browser.online = false
  const [set, increase] = await outcomes(browser, tally.set('a', 'n', 3), tally.increase('b', 'n'))
  browser.online = true
  await browser.pass(20_000)
  const [{ reason }, result] = await outcomes(browser, tally.set('a', 'n', 3, { idempotencyKey: set.idempotencyKey }), tally.increase('b', 'n', { idempotencyKey: increase.idempotencyKey }))
  assert.deepEqual([reason, result, applied(browser.cluster)], ['aborted', { value: 1 }, ['increase b']])
})

inBrowser('a set that is repeated with its key is not cancelled, and its item ends with the key', async (browser) => {
  const { tally } = await browser.open('ann')
  browser.online = false
  const [{ idempotencyKey }] = await outcomes(browser, tally.set('a', 'n', 3))
  browser.online = true
  const next = await browser.open('ann')
  assert.deepEqual(await outcomes(browser, next.tally.set('a', 'n', 3, { idempotencyKey })), [{ value: 1 }])
  await browser.pass(600_000)
  await browser.open('ann')
  assert.deepEqual([applied(browser.cluster), browser.items.size], [['set a'], 0])
})

inBrowser('an outbox that is full of views takes 200 likes more', async (browser) => {
  const { tally } = await browser.open('ann')
  const item = { nodes: [], operations: [], key: '', madeMs: Date.now(), ownedMs: 0 }
  for (let i = 0; i < 399; i++) browser.items.set(`tally-change ${i}`, JSON.stringify({ ...item, id: String(i) }))
  const stored = ['increase', 'contribute', 'contribute'].map((method) => tally[method]('a', 'n') && browser.stored)
  assert.deepEqual(stored, [399, 400, 400])
  await outcomes(browser)
})

inBrowser('the changes that 0.12.0 has stored are sent once, without the set in their batch', async (browser) => {
  const operation = (/** @type {string} */ op, /** @type {string} */ group) => ({ op, group, counters: { n: '1' } })
  const store = (/** @type {object} */ fields) => {
    const id = mintUUIDv7(Date.now())
    const item = { id, nodes: browser.urls, owner: '["ann","ann"]', single: true, key: id, madeMs: Date.now() + browser.stored, ownedMs: 0, told: true, ...fields }
    browser.items.set(`tally-change ${id}`, JSON.stringify(item))
  }
  const [arrived, lost] = ['a', 'b'].map((group) => ({ key: mintUUIDv7(Date.now()), operations: [operation('set', group), operation('increase', group)], place: 1 }))
  const headers = { Authorization: `Bearer ${tokenWith({ sub: 'ann' })}`, 'Idempotency-Key': arrived.key }
  browser.cluster.answer('/v1/batch', /** @type {any} */ ({ headers, body: JSON.stringify({ operations: arrived.operations }) }), Date.now())
  for (const batch of [arrived, lost]) store({ operations: [batch.operations[1]], batch })
  store({ operations: [operation('increase', 'c')] })
  store({ operations: [operation('contribute', 'd')], single: false, owner: null })

  for (const user of ['ann', 'ann', '']) await browser.open(user)
  await browser.pass(5000)
  assert.deepEqual([applied(browser.cluster).sort(), browser.stored], [['contribute d', 'increase a', 'increase b', 'increase c', 'set a'], 0])
})

/** @type {(count: number, call: () => Promise<unknown>) => Promise<unknown>[]} */
const times = (count, call) => Array.from({ length: count }, () => call().catch((error) => error))

for (const [name, limited, options, tookMs] of /** @type {const} */ ([
  ['are spread out after half of the rate limit', true, {}, 500 + 2 * 625],
  ['without a rate limit do not wait', false, {}, 600],
  ['with little time do not wait', true, { timeout: 3000 }, 600],
  ['with a signal do not wait, because it may be a time limit', true, { signal: new AbortController().signal }, 600],
])) {
  inBrowser(`clicks in a row ${name}`, async (browser) => {
    browser.cluster.limited = limited
    const { tally } = await browser.open('ann')
    const startMs = browser.nowMs
    for (let i = 0; i < 12; i++) {
      await browser.pass(10)
      await outcomes(browser, tally.increase('a', 'n', options))
    }
    assert.deepEqual([browser.cluster.log.length, browser.nowMs - startMs], [12, tookMs])
  })
}

inBrowser('a loop that awaits each call does not wait, because no call could join', async (browser) => {
  const { tally } = await browser.open('ann')
  const startMs = browser.nowMs
  const loop = async () => {
    for (let i = 0; i < 20; i++) await tally.increase('a', 'n')
  }
  await outcomes(browser, loop())
  assert.deepEqual([browser.cluster.log.length, browser.nowMs - startMs], [20, 20 * 40])
})

inBrowser("a program's own batch is not split if the rules refuse its retry", async (browser) => {
  const { tally } = await browser.open('ann')
  browser.online = false
  const batch = tally.batch(['a', 'secret'].map((group) => ({ op: 'increase', group, key: 'n' })))
  const other = tally.increase('b', 'n')
  await outcomes(browser)
  await browser.pass(1000)
  browser.online = true
  const [{ reason }] = await outcomes(browser, batch, other)
  await browser.pass(20_000)
  assert.deepEqual([reason, applied(browser.cluster), browser.stored], ['outcome_unknown', ['increase b'], 0])
})

inBrowser('a click waits for 750 ms at most, however low the limit is', async () => {
  const pace = new Pace()
  pace.sending()
  pace.answered({ get: (name) => (name === 'RateLimit' ? '"mutations";r=1;t=60' : '"mutations";q=2;w=60') })
  assert.deepEqual([pace.freshWaitMs(), pace.oldWaitMs], [750, 60_000])
})

inBrowser("the 21st call with Tencent's names gets 2996", async (browser) => {
  const { tally } = await browser.open('ann')
  const codes = []
  while (codes.length < 21) {
    const [{ code }] = await outcomes(browser, tally.increaseGroupCounter({ groupID: 'a', key: 'n', value: 1 }))
    codes.push(code)
  }
  assert.deepEqual(codes, [...Array(20).fill(0), 2996])
})

for (const [name, requests] of /** @type {const} */ ([['is left share requests', 7], ['crashes leave half of the rate limit', 10]])) {
  inBrowser(`the changes of a page that ${name}`, async (browser) => {
    const tab = await browser.open('ann')
    browser.online = false
    for (const count of [1, 30, 29]) await browser.within(tab, () => times(count, () => tab.tally.increase('claps', 'n')))
    if (name.startsWith('is left')) await browser.leave(tab, 'closed')
    tab.state = 'closed'
    await browser.pass(20_000)
    browser.online = true
    let sent = 0
    browser.sending = () => sent++
    await browser.open('ann')
    await browser.pass(4000)
    assert.equal(sent, requests)
    await browser.pass(60_000)
    assert.equal(browser.cluster.log.length, 60)
  })
}

inBrowser('cancellations do not use up the rate limit', async (browser) => {
  const { tally } = await browser.open('ann')
  browser.online = false
  await outcomes(browser, ...times(25, () => tally.increaseGroupCounter({ groupID: 'a', key: 'n', value: 1, timeout: 100 })))
  browser.online = true
  const set = tally.set('a', 'n', 1)
  await outcomes(browser)
  await browser.pass(2000)
  await outcomes(browser, set, tally.increaseGroupCounter({ groupID: 'b', key: 'n', value: 1 }))
  assert.deepEqual(applied(browser.cluster), ['increase b', 'set a'])
})

inBrowser('a forbidden change takes no other with it when the page is left', async (browser) => {
  const tab = await browser.open('ann')
  for (const group of ['a', 'secret', 'b']) await browser.within(tab, () => tab.tally.increase(group, 'n'))
  await browser.leave(tab, 'closed')
  await browser.pass(1000)
  assert.deepEqual(applied(browser.cluster), ['increase a', 'increase b'])
})

inBrowser('a batch that has counted before its rules changed neither counts again nor fails definitely', async (browser) => {
  const { tally } = await browser.open('ann')
  browser.fate = () => {
    if (browser.cluster.log.length === 0) return { lost: true }
    browser.cluster.forbidden = ['a']
    return {}
  }
  const errors = await outcomes(browser, tally.increase('a', 'n'), tally.increase('b', 'n'))
  await browser.pass(20_000)
  assert.deepEqual(errors.map(({ definite }) => definite), [false, false])
  assert.deepEqual([applied(browser.cluster), browser.stored], [['increase a', 'increase b'], 0])
})

inBrowser('a set succeeds although another tab has cancelled its batch', async (browser) => {
  await browser.open('ann')
  const tab = await browser.open('ann')
  browser.online = false
  const calls = [tab.tally.set('a', 'n', 1), tab.tally.increase('b', 'n')]
  await outcomes(browser)
  await browser.leave(tab, 'suspended')
  browser.online = true
  await browser.pass(1000)
  await browser.show(tab)
  assert.deepEqual(await outcomes(browser, ...calls), [{ value: 1 }, { value: 1 }])
  assert.deepEqual(applied(browser.cluster), ['increase b', 'set a'])
})

inBrowser('the next page shows the like of a visitor who is no guest yet', async (browser) => {
  browser.online = false
  const tab = await browser.open('')
  await browser.within(tab, () => tab.tally.contribute('a', 'n'))
  tab.state = 'closed' // this like holds up the next one, so no request causes the report
  await outcomes(browser, (await browser.open('')).tally.contribute('a', 'n', { value: 2, timeout: 100 }))
  const { tally } = await browser.open('')
  let shown
  tally[QUEUED].follow('a', 'n', (/** @type {number} */ value) => (shown = value))
  assert.equal(shown, 2)
})

inBrowser('a hidden tab releases the lock for a new guest', async (browser) => {
  let locks = 0
  const request = async (/** @type {any[]} */ ...parameters) => {
    locks++
    await parameters[2]()
    locks--
  }
  Object.assign(navigator, { locks: { request } })
  const tab = await browser.open('')
  await browser.within(tab, () => tab.tally.contribute('a', 'n'))
  assert.equal(locks, 1)
  await browser.leave(tab, 'suspended')
  assert.equal(locks, 0)
})

test('outside a page, as in React Native, the clicks of a hook keep their order', async (t) => {
  const pass = virtualTime(t)
  const cluster = new Cluster()
  const tally = connect('http://a.test', {
    token: tokenWith({ sub: 'ann' }),
    async fetch(url, init) {
      if (!url.includes('/batch')) return new Promise(() => {})
      await new Promise((resolve) => setTimeout(resolve, init.body?.includes('withdraw') ? 10 : 1000))
      return Response.json(cluster.answer('/v1/batch', init, Date.now()).body)
    },
  })
  for (const value of [1, 0]) {
    void Stores.of(tally).contribute(JSON.stringify({ group: 'a', keys: ['n'], mine: true }), value)
    await pass(100)
  }
  await pass(2000)
  await tally.destroy()
  assert.deepEqual(applied(cluster), ['contribute a', 'withdraw a'])
})
