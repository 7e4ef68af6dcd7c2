// Tencent's events in a busy room.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TIM } from '../src/index.js'
import { Newest } from '../src/subscribe/newest.js'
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

/** A client in virtual time. The test writes its stream, and the replies to its other requests. */
class Room {
  /** @type {object[]} */
  replies = []
  /** @type {ReadableStreamDefaultController[]} */
  streams = []
  #cluster

  /** @param {Test} t */
  constructor(t, options = {}) {
    this.#cluster = new Simulation(t)
    this.#cluster.hosts = ['a.test']
    this.#cluster.fail(this.#cluster.hosts, ({ headers }) => {
      if (headers.Accept !== 'text/event-stream') return Response.json(this.replies.shift())
      const body = new ReadableStream({ start: (stream) => void this.streams.push(stream) })
      return new Response(body, { headers: { 'Content-Type': 'text/event-stream' } })
    })
    this.tim = this.#cluster.connect(options)
    this.heard = eventsOf(this.tim)
  }

  settle(ms = 200) {
    return this.#cluster.pass(ms)
  }

  /** @param {object} message */
  async send(message) {
    await this.settle()
    this.streams[0].enqueue(new TextEncoder().encode(`data: ${JSON.stringify(message)}\n\n`))
    await this.settle()
  }

  /** @type {(revision: number, counters: object) => Promise<void>} */
  sendResult(revision, counters) {
    return this.send({ revision, results: [{ group: groupID, revision, modRevision: revision, counters }] })
  }
}

/** @param {Test} t gets a conflated room with n=1 */
async function joined(t) {
  const room = new Room(t, { conflate: true })
  await Promise.all([room.tim.joinGroup({ groupID }), room.sendResult(1, { n: '1' })])
  return room
}

test('conflated events have the keys that differ', async (t) => {
  const room = await joined(t)
  await room.sendResult(2, { n: '1', m: '9007199254740993' })
  await room.sendResult(90, { n: '80' })
  assert.deepEqual(room.heard, ['m=9007199254740993', 'n=80', 'm deleted'])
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
    const room = await joined(t)
    room.replies.push(reply)
    await Promise.all([Reflect.get(room.tim, method).call(room.tim, { groupID, ...options }), room.settle()])
    await room.sendResult(4, { n: '4' })
    await room.sendResult(6, { n: '1' })
    assert.deepEqual(room.heard, [event, 'n=1'])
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

test('a key that the user may read but not watch causes no event', () => {
  const newest = new Newest()
  newest.takeAll(1, { n: 1, secret: 1 })
  assert.deepEqual(newest.takeLive(2, { n: 2 }), [{ key: 'n', value: 2 }])
  assert.deepEqual(newest.takeAll(5, { n: 2, added: 5, secret: 1 }), [])
  assert.deepEqual(newest.takeLive(4, { n: 2, added: 4 }), [{ key: 'added', value: 5 }])
  assert.deepEqual(newest.takeLive(6, { n: 2, added: 5 }), [])
})

/** @type {[string, (room: Room) => unknown, string[], number][]} */
const AFTER_OWN_CHANGE = [
  ['is undone before the live query sees it', () => {}, ['n=5', 'n=1'], 1],
  ['the live query confirms', (room) => room.sendResult(5, { n: '5' }), ['n=5'], 0],
  ['quitGroup follows', (room) => room.tim.quitGroup(groupID), ['n=5'], 0],
]
for (const [name, next, heard, reads] of AFTER_OWN_CHANGE) {
  test(`an own change that ${name} causes ${reads} reads`, async (t) => {
    const room = await joined(t)
    const undone = { group: groupID, revision: 6, counters: { n: '1' } }
    room.replies.push(counted, undone, undone)
    await Promise.all([room.tim.increaseGroupCounter({ groupID, key: 'n', value: 4 }), room.settle()])
    await next(room)
    await room.settle(11_000)
    assert.deepEqual([room.heard, 2 - room.replies.length], [heard, reads])
  })
}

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

const UNAUTHENTICATED = { error: { type: 'urn:tally:error:unauthenticated', code: 'unauthenticated', status: 401, definite: true } }
const publicly = (/** @type {object} */ counters) => ({ group: groupID, revision: 2, modRevision: 2, counters })
const offline = () => Promise.reject(new Error('offline'))
/** @type {[string, () => unknown, object, string[]][]} */
const WITHOUT_TOKEN = [
  ['fails in a private room', offline, UNAUTHENTICATED, []],
  ['fails in a room with a private key', offline, publicly({}), []],
  ['fails in a public room', offline, publicly({ n: '2' }), ['n=2']],
  ['returns nothing in a private room', () => undefined, UNAUTHENTICATED, []],
]
for (const [name, noToken, publicResult, meanwhile] of WITHOUT_TOKEN) {
  test(`events continue after the token function ${name}`, async (t) => {
    const cluster = new Simulation(t)
    cluster.publicResult = publicResult
    /** @type {() => unknown} */
    let token = () => 'old'
    const tim = cluster.connect({ conflate: true, token: () => token() })
    const heard = eventsOf(tim)
    await Promise.all([tim.joinGroup({ groupID }), cluster.pass(1000)])
    token = noToken
    cluster.expire('old')
    cluster.increase()
    await cluster.pass(30_000)
    assert.deepEqual(heard, meanwhile)

    token = () => 'new'
    await cluster.pass(30_000)
    cluster.increase()
    await cluster.pass(1000)
    assert.deepEqual(heard, ['n=2', 'n=3'])
  })
}

test('joinGroup of a private room fails without a token', async (t) => {
  const room = new Room(t, { conflate: true })
  await Promise.all([assert.rejects(room.tim.joinGroup({ groupID }), { reason: 'unauthenticated' }), room.send({ revision: 1, results: [UNAUTHENTICATED] })])
})

test('joinGroup reports a refused token, and conflate is a boolean', async (t) => {
  const cluster = new Simulation(t)
  cluster.expire('old')
  const tim = cluster.connect({ conflate: true, token: 'old' })
  await Promise.all([assert.rejects(tim.joinGroup({ groupID }), { reason: 'unauthenticated' }), cluster.pass(1000)])
  assert.throws(() => cluster.connect({ conflate: 'false' }), /conflate is true or false/)
})

const reset = (/** @type {object} */ counters) => ({ type: 'reset', group: groupID, revision: 1, counters })
const like = (/** @type {number} */ value, timeMs = 0) => ({ type: 'increase', group: groupID, revision: 1, key: 'n', value: String(value), timeMs })

test('the event and watch have the right values after a node has skipped a backlog', async (t) => {
  const room = new Room(t)
  room.replies.push({ cursor: 'c', events: [reset({ n: '1', same: '1', gone: '1' })] })
  /** @type {unknown[]} */
  const watched = []
  room.tim.watch(groupID, (counters, changes) => watched.push([counters, changes.map(({ key }) => key)]))
  for (const event of [like(2), reset({ n: '900', same: '1', added: '3' }), like(901)]) await room.send({ cursor: 'c', events: [event] })
  assert.deepEqual(room.heard, ['n=2', 'n=900', 'added=3', 'gone deleted', 'n=901'])
  assert.deepEqual(watched.slice(-2), [[{ n: 900, same: 1, added: 3 }, ['n', 'added', 'gone']], [{ n: 901, same: 1, added: 3 }, ['n']]])
  assert.equal(room.streams.length, 1)
})

for (const [gapMs, warnings] of [[9, 1], [10, 0]]) {
  test(`a like every ${gapMs} ms causes ${warnings} warnings`, async (t) => {
    const warn = t.mock.method(console, 'warn', () => {})
    const events = Array.from({ length: 1000 }, (_, i) => like(i, i * gapMs))
    const room = new Room(t)
    room.tim.setLogLevel(2)
    room.replies.push({ cursor: 'c', events: [reset({})] })
    await Promise.all([room.tim.joinGroup({ groupID }), room.send({ cursor: 'd', events })])
    assert.equal(room.heard.length, events.length)
    assert.equal(warn.mock.calls.filter((call) => /conflate: true/.test(String(call.arguments))).length, warnings)
  })
}
