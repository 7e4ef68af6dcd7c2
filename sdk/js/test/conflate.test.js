// Tencent's events in a busy room.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TIM } from '../src/index.js'
import { Newest } from '../src/subscribe/newest.js'
import { FakeNode, json, problem, stream, until } from './fakenode.js'
import { Simulation, virtualTime } from './simulation.js'

/** @typedef {import('node:test').TestContext} Test */

const groupID = 'g'

/** @param {import('../types/index.d.ts').Chat} tim */
function eventsOf(tim) {
  /** @type {string[]} */
  const heard = []
  tim.on(TIM.EVENT.GROUP_COUNTER_UPDATED, ({ data }) => heard.push(`${data.key}=${data.value}`))
  tim.on(TIM.EVENT.GROUP_COUNTER_DELETED, ({ data }) => heard.push(`${data.key} deleted`))
  return heard
}

/** @param {Test} t @param {FakeNode} node */
function clientOf(t, node, options = {}) {
  const tim = TIM.create({ baseURL: node.url, userID: 'ann', watch: 'stream', ...options })
  t.after(() => tim.destroy())
  return tim
}

/** @param {Test} t gets a client that has joined a group with n=1, and the function that feeds its live query */
async function joined(t) {
  /** @type {import('node:http').ServerResponse} */
  let live
  const push = (/** @type {number} */ revision, /** @type {object} */ counters) => {
    live.write(`data: ${JSON.stringify({ revision, results: [{ group: groupID, revision, modRevision: revision, counters }] })}\n\n`)
  }
  const node = await FakeNode.start(t, [(request, response) => {
    stream()(request, response)
    live = response
    push(1, { n: '1' })
  }])
  const tim = clientOf(t, node, { conflate: true })
  const heard = eventsOf(tim)
  await tim.joinGroup({ groupID })
  return { node, tim, heard, push }
}

test('conflated events have the keys that differ', async (t) => {
  const { heard, push } = await joined(t)
  push(2, { n: '1', m: '9007199254740993' })
  push(90, { n: '80' })
  await until(() => heard.length === 3)
  assert.deepEqual(heard, ['m=9007199254740993', 'n=80', 'm deleted'])
})

const counted = { group: groupID, revision: 5, counters: { n: '5' } }
const batchOf = (/** @type {object} */ result) => ({ revision: 5, results: [{ group: groupID, ...result }] })
/** @type {[string, object, object, string][]} */
const OWN_CALLS = [
  ['getGroupCounters', {}, counted, 'n=5'],
  ['increaseGroupCounter', { key: 'n', value: 1 }, counted, 'n=5'],
  ['deleteGroupCounters', { keyList: ['n'] }, batchOf({ deleted: ['n'] }), 'n deleted'],
  ['deleteGroupCounters', {}, batchOf({ deletedCount: 1 }), 'n deleted'],
]
for (const [method, options, reply, event] of OWN_CALLS) {
  test(`no event is older than the result of ${method} ${JSON.stringify(options)}`, async (t) => {
    const { node, tim, heard, push } = await joined(t)
    node.script.push(json(reply))
    await Reflect.get(tim, method).call(tim, { groupID, ...options })
    push(4, { n: '4' })
    push(6, { n: '1' })
    await until(() => heard.includes('n=1'))
    assert.deepEqual(heard, [event, 'n=1'])
  })
}

test("an own change hides no other key's value, and reveals no key that is not watched", () => {
  const newest = new Newest()
  newest.takeLive(1, { n: 1, m: 1 })
  assert.deepEqual(newest.takeChanges(5, [{ key: 'n', value: 5 }, { key: 'secret', value: 1 }]), [{ key: 'n', value: 5 }])
  assert.deepEqual(newest.takeChanges(4, [{ key: 'n', value: 4 }]), [])
  assert.deepEqual(newest.takeLive(3, { n: 3, m: 2 }), [{ key: 'm', value: 2 }])
  assert.deepEqual(newest.takeAll(2, { n: 2, m: 1 }), [])
  assert.deepEqual(newest.takeLive(5, { n: 5, m: 2 }), [])
})

test('events follow a cluster that was restored', async (t) => {
  const pass = virtualTime(t)
  const newest = new Newest()
  newest.takeAll(8, { n: 8 })
  newest.takeChanges(9, [{ key: 'n', value: 9 }])
  await pass(15_001)
  assert.deepEqual(newest.takeLive(2, { n: 2 }), [{ key: 'n', value: 2 }])
})

test('after a login, watch gets each missed change and the event only the last', async (t) => {
  const cluster = new Simulation(t)
  const tim = cluster.connect({ conflate: true, token: 'old' })
  const heard = eventsOf(tim)
  /** @type {unknown[]} */
  const watched = []
  const stop = tim.watch(groupID, (_, changes) => watched.push(...changes.map(({ value }) => value)))
  await Promise.all([tim.joinGroup({ groupID }), cluster.pass(1000)])
  cluster.expire('old')
  await cluster.pass(1000)
  for (let i = 0; i < 3; i++) cluster.increase()
  await tim.login({ userID: 'ann', userSig: 'new' })
  await cluster.pass(1000)
  assert.deepEqual([heard, watched], [['n=4'], [2, 3, 4]])

  await tim.quitGroup(groupID)
  assert.equal(cluster.connections.size, 1)
  stop()
  assert.equal(cluster.connections.size, 0)
})

test('joinGroup reports a refused token, and conflate is a boolean', async (t) => {
  const node = await FakeNode.start(t, [], problem('unauthenticated', { status: 401 }))
  const tim = clientOf(t, node, { conflate: true })
  tim.setLogLevel(4)
  await assert.rejects(tim.joinGroup({ groupID }), { reason: 'unauthenticated' })
  assert.throws(() => clientOf(t, node, { conflate: 'false' }), /conflate is true or false/)
})

const reset = (/** @type {object} */ counters) => ({ type: 'reset', group: groupID, revision: 1, counters })
const like = (/** @type {number} */ value, timeMs = 0) => ({ type: 'increase', group: groupID, revision: 1, key: 'n', value: String(value), timeMs })

test('the event and watch have the right values after a node has skipped a backlog', async (t) => {
  const messages = [[like(2)], [reset({ n: '900', same: '1', added: '3' })], [like(901)]].map((events) => ({ cursor: 'c', events }))
  const node = await FakeNode.start(t, [json({ cursor: 'c', events: [reset({ n: '1', same: '1', gone: '1' })] }), stream(...messages)])
  const tim = clientOf(t, node)
  const heard = eventsOf(tim)
  /** @type {unknown[]} */
  const watched = []
  tim.watch(groupID, (counters, changes) => watched.push([counters, changes.map(({ key }) => key)]))
  await until(() => heard.includes('n=901'))
  assert.deepEqual(heard, ['n=2', 'n=900', 'added=3', 'gone deleted', 'n=901'])
  assert.deepEqual(watched.slice(-2), [[{ n: 900, same: 1, added: 3 }, ['n', 'added', 'gone']], [{ n: 901, same: 1, added: 3 }, ['n']]])
  assert.equal(node.received.length, 2)
})

for (const [gapMs, warnings] of [[9, 1], [10, 0]]) {
  test(`a like every ${gapMs} ms causes ${warnings} warnings`, async (t) => {
    const warn = t.mock.method(console, 'warn', () => {})
    const events = Array.from({ length: 1000 }, (_, i) => like(i, i * gapMs))
    const tim = clientOf(t, await FakeNode.start(t, [json({ cursor: 'c', events: [reset({})] }), stream({ cursor: 'd', events })]))
    const heard = eventsOf(tim)
    await tim.joinGroup({ groupID })
    await until(() => heard.length === events.length)
    assert.equal(warn.mock.calls.filter((call) => /conflate: true/.test(String(call.arguments))).length, warnings)
  })
}
