// The cases of the queue that the random visits of model.test.js do not have.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { conflict } from '../src/calls/operations.js'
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
