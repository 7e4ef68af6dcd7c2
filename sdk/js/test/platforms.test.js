// The client in stand-ins for phones, with fake nodes. platforms/nodes.test.js has real ones.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { FakeNode, json, reset, silence, until } from './fakenode.js'
import { assertNames } from './names.js'
import { built, load, oldEngine, reactNative } from './platforms/engine.js'
import { Phone } from './platforms/phone.js'

const increased = json({ group: 'g', revision: 1, counters: { a: '1' } })
const SAME_SEED_AND_TIME = 'let seed = 1; Math.random = () => (seed = (seed * 48271) % 2147483647) / 2147483647; Date.now = () => 1.8e12'

/** @type {Record<string, (setup?: string) => any>} */
const DEVICES = {
  'React Native': (setup) => load(oldEngine(reactNative(), setup), built('tally.cjs')),
  'a mini program': (setup) => new Phone().launch({ setup }).TIM,
}

for (const [name, start] of Object.entries(DEVICES)) {
  test(`${name}: keys differ between devices with the same seed and time`, async (t) => {
    const node = await FakeNode.start(t, [], increased)
    for (let device = 0; device < 3; device++) {
      const tally = start(SAME_SEED_AND_TIME).connect(node.url)
      await setImmediate()
      await tally.increase('g', 'a')
      await tally.increase('g', 'a')
    }
    assert.equal(new Set(node.keys).size, 6)
  })

  test(`${name}: a change keeps its key after a broken connection`, async (t) => {
    const node = await FakeNode.start(t, [reset], increased)
    assert.equal((await start().connect(node.url).increase('g', 'a')).value, 1)
    assert.deepEqual(node.keys, [node.keys[0], node.keys[0]])
  })

  test(`${name}: an error says why a call has ended`, async (t) => {
    const node = await FakeNode.start(t, [], silence)
    const tally = start().connect(node.url)
    const read = assert.rejects(tally.get('g'), { reason: 'not_ready', definite: true })
    const change = assert.rejects(tally.increase('g', 'a'), { reason: 'outcome_unknown', definite: false })
    await until(() => node.received.length >= 2)
    await assert.rejects(tally.get('g', { timeout: 50 }), { reason: 'timeout', definite: true })
    await tally.destroy()
    await Promise.all([read, change])
  })

  test(`${name}: classes and errors have their names`, () => assertNames(start()))

  test(`${name}: a wrong endpoint is refused`, () => {
    const { connect } = start()
    for (const url of ['node:8101', '/tally', 'ws://node', 'https://', 'https://a:b@node', 'https://node?a', 'https://node/#a', undefined]) {
      assert.throws(() => connect([url]), /is no endpoint|is not a URL/)
    }
  })
}

test('a mini program has eight requests in flight, and never sends one that was given up', async (t) => {
  /** @type {import('../src/miniprogram/host.js').RequestOptions[]} */
  const sent = []
  const abort = t.mock.fn()
  const phone = new Phone()
  phone.api.request = (options) => {
    sent.push(options)
    return { abort }
  }
  const tally = phone.launch().TIM.connect('https://tally.invalid', { timeout: 600_000, attemptTimeout: 600_000 })
  t.after(() => tally.destroy())
  const calls = Array.from({ length: 12 }, () => new AbortController())
  calls.forEach(({ signal }, i) => tally.getGroupCounters({ groupID: `g${i}`, signal }).catch(() => {}))
  await setImmediate()
  assert.equal(sent.length, 8)

  calls[8].abort()
  calls[0].abort()
  sent[1].success({ statusCode: 200, data: '{"group":"g1","counters":{}}' })
  await setImmediate()
  assert.deepEqual(sent.slice(8).map(({ url }) => /g\d+/.exec(url)?.[0]), ['g9', 'g10'])
  assert.equal(abort.mock.callCount(), 1)
})

test("a user's tap in a mini program does not wait for the host's storage", async (t) => {
  const node = await FakeNode.start(t, [], increased)
  const phone = new Phone()
  const spies = ['getStorageSync', 'setStorageSync', 'removeStorageSync'].map((name) => t.mock.method(phone.api, name))
  await phone.launch().TIM.connect(node.url, { userID: 'ann' }).increase('g', 'a')
  assert.deepEqual(spies.map(({ mock }) => mock.callCount()), [0, 0, 0])
})

test('the build for mini programs sets no global', () => {
  const { context, TIM } = new Phone().launch()
  TIM.connect('https://tally.invalid')
  assert.deepEqual(Object.keys(context), ['setTimeout', 'clearTimeout', 'console', 'wx'])
})

test('elsewhere, the build for mini programs names the right one', async () => {
  await assert.rejects(import('tally-sdk/miniprogram'), /needs wx or uni.*import "tally-sdk"/)
})
