// The changes of a prefix from a stored cursor. test/live/visitors.test.js has a real cluster.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../src/index.js'
import { nextPollHeaders } from '../src/subscribe/pagesize.js'
import { FakeNode, json, problem, reset, silence, until } from './fakenode.js'

/** @param {import('node:test').TestContext} t @param {FakeNode[]} nodes @returns {import('../types/index.d.ts').Chat} */
function client(t, ...nodes) {
  const tally = connect(nodes.map(({ url }) => url))
  tally.setLogLevel(4)
  t.after(() => tally.destroy())
  return tally
}

const event = (/** @type {number} */ revision, /** @type {string} */ key) => ({ revision, type: 'increase', group: 'g', key, value: '9007199254740993', delta: '2', timeMs: 1000 })
const page = json({ cursor: '9-ab', events: [event(6, 'a'), event(6, 'b'), event(6, 'c'), event(8, 'd')] })
const tooOld = problem('position_too_old', { status: 410 })
const queries = (/** @type {FakeNode} */ node) => node.received.map(({ url }) => url.replace('/v1/watch?prefix=g&', '').replace('int64=string&', '').replace(/wait=7\d{3}ms/, 'wait=8000ms'))

test('each change has a cursor from which the next one follows', async (t) => {
  const node = await FakeNode.start(t, [], page)
  const first = async (/** @type {string} */ cursor) => (await client(t, node).changes('g', { cursor }).next()).value?.changes ?? []
  const changes = await first('5-ab')
  assert.deepEqual(changes[0], { revision: 6, type: 'increase', group: 'g', key: 'a', value: 2n ** 53n + 1n, delta: 2, time: new Date(1000), cursor: '5-ab+1' })
  assert.deepEqual(changes.map(({ cursor }) => cursor), ['5-ab+1', '5-ab+2', '6-ab', '8-ab'])
  assert.deepEqual(await first('5-ab+2'), changes.slice(2))
  assert.deepEqual(queries(node), Array(2).fill('cursor=5-ab&wait=8000ms'))
})

test('long polls spread their waits', async (t) => {
  const node = await FakeNode.start(t, [], page)
  for (let i = 0; i < 6; i++) await client(t, node).changes('g', { cursor: '5-ab' }).next()
  const waits = node.received.map(({ url }) => Number(/wait=(\d+)ms/.exec(url)?.[1]))
  assert.ok(new Set(waits).size > 1 && waits.every((ms) => ms > 7500 && ms <= 8000), waits.join())
})

test('a page is read only when the loop asks, and only if the cursor has moved', async (t) => {
  const empty = (/** @type {string} */ cursor) => json({ cursor, events: [] })
  const node = await FakeNode.start(t, [empty('5-ab'), empty('5-ab'), reset, page, empty('12-ab')])
  const pages = client(t, node).changes('g', { since: new Date(0), confirms: true })
  const seen = []
  for await (const { changes, cursor } of pages) if (seen.push([changes.length, cursor, node.received.length]) === 3) break
  assert.deepEqual(seen, [[0, '5-ab', 1], [4, '9-ab', 4], [0, '12-ab', 5]])
  assert.deepEqual(queries(node).slice(0, 2), ['since=1970-01-01T00%3A00%3A00.000Z&confirms=true&wait=0ms', 'cursor=5-ab&confirms=true&wait=8000ms'])
})

// Revisions 6 to 45 have 100 changes each.
const backlog = json({ cursor: '50-ab', events: Array.from({ length: 4000 }, (_, i) => event(6 + Math.floor(i / 100), 'a')) })

test('a consumer with a backlog asks for more, and yields the usual pages', async (t) => {
  const node = await FakeNode.start(t, [backlog, reset, json({ cursor: '60-ab', events: [] })])
  const seen = []
  for await (const { changes, cursor } of client(t, node).changes('g', { cursor: '5-ab+1' })) {
    seen.push(`${changes.length}@${cursor}`)
    if (changes.length === 0) break
  }
  assert.deepEqual(seen, ['599@11-ab', '600@17-ab', '600@23-ab', '600@29-ab', '600@35-ab', '600@41-ab', '400@50-ab', '0@60-ab'])
  assert.deepEqual(node.received.map(({ headers }) => /^events=\d+$/.test(String(headers.prefer))), [false, true, false])
})

test('a poll asks for as many changes as the link carries', () => {
  assert.deepEqual(nextPollHeaders(512, 200), { Prefer: 'events=4096' })
  assert.deepEqual(nextPollHeaders(512, 1000), { Prefer: 'events=1024' })
  assert.deepEqual(nextPollHeaders(512, 3000), {})
  assert.deepEqual(nextPollHeaders(511, 0), {})
})

test('an aborted consumer gets no more pages of a response', async (t) => {
  const end = new AbortController()
  const pages = client(t, await FakeNode.start(t, [backlog])).changes('g', { cursor: '5-ab', signal: end.signal })
  await pages.next()
  end.abort()
  await assert.rejects(pages.next(), { reason: 'aborted' })
})

test('a gap is an error only if no node can fill it', async (t) => {
  const nodes = await Promise.all([1, 2, 3].map(() => FakeNode.start(t, [], tooOld)))
  const tally = client(t, ...nodes)
  await assert.rejects(tally.changes('g', { cursor: '5-ab', timeout: 1 }).next(), { reason: 'position_too_old' })
  assert.ok(nodes.every((node) => node.received.length > 0 && queries(node).every((query) => query.startsWith('cursor=5-ab'))))
  for (const complete of nodes) {
    complete.script.push(page)
    assert.equal((await tally.changes('g', { cursor: '5-ab', timeout: 1 }).next()).value?.cursor, '9-ab')
  }
})

test('a cursor that the cluster has lost is an error at once', async (t) => {
  const node = await FakeNode.start(t, [problem('position_too_old', { status: 410, param: 'cursor' })], page)
  await assert.rejects(client(t, node).changes('g', { cursor: '5-ab' }).next(), { reason: 'position_too_old' })
})

test('a cursor inside a batch that the cluster has lost is an error', async (t) => {
  const node = await FakeNode.start(t, [], json({ cursor: '9-cd', events: [event(8, 'd')] }))
  const next = (/** @type {string} */ cursor) => client(t, node).changes('g', { cursor }).next()
  await assert.rejects(next('5-ab+1'), { reason: 'position_too_old', param: 'cursor' })
  for (const cursor of ['5-ab', '5-cd+1', '7-ab+1']) assert.equal((await next(cursor)).value?.cursor, '9-cd')
})

test('the consumer waits while a node expects the changes', async (t) => {
  const busy = problem('overloaded', { status: 503 })
  const nodes = [await FakeNode.start(t, [], tooOld), await FakeNode.start(t, [busy, busy, busy], page)]
  assert.equal((await client(t, ...nodes).changes('g', { cursor: '5-ab', timeout: 1 }).next()).value?.cursor, '9-ab')
})

test('holds that are confirmed during the first copy come before the state', async (t) => {
  const confirm = { revision: 7, type: 'confirm', group: 'g', key: 'seats', value: '9', amount: '-1', hold: 'cart', timeMs: 1000 }
  /** @type {import('../types/index.d.ts').ConnectOptions['fetch']} */
  const fetch = async (url) => {
    const { pathname, searchParams } = new URL(url)
    if (pathname === '/v1/groups') return Response.json({ revision: 8, groups: [{ group: 'g', size: 1, modRevision: 8, counters: { seats: '8' } }] })
    return Response.json(searchParams.has('cursor') ? { cursor: '8-ab', events: searchParams.has('confirms') && searchParams.get('cursor') === '5-ab' ? [confirm] : [] } : { cursor: '5-ab', events: [] })
  }
  const tally = connect('http://n1', { fetch })
  t.after(() => tally.destroy())
  assert.deepEqual((await tally.changes('g', { confirms: true }).next()).value, {
    cursor: '8-ab',
    changes: [
      { revision: 7, type: 'confirm', group: 'g', key: 'seats', value: 9, amount: -1, hold: 'cart', time: new Date(1000), cursor: '' },
      { revision: 8, type: 'reset', group: 'g', counters: { seats: 8 } },
    ],
  })
})

test('the loop ends with an error, never silently', async (t) => {
  const node = await FakeNode.start(t, [problem('unauthenticated', { status: 401 })], silence)
  const tally = client(t, node)
  await assert.rejects(tally.changes('g', { cursor: '5-ab' }).next(), { reason: 'unauthenticated' })
  for (const options of [{ cursor: 'now' }, { cursor: 5 }, { since: 5 }, { since: new Date(NaN) }, { curser: '5-ab' }]) {
    await assert.rejects(tally.changes('g', /** @type {any} */ (options)).next(), { reason: 'invalid_request' })
  }
  const end = new AbortController()
  const [aborted, copying, destroyed] = [{ cursor: '5-ab', signal: end.signal }, { signal: end.signal }, { since: 'now' }].map((options) => tally.changes('g', options).next())
  await until(() => node.received.length === 4)
  end.abort()
  await Promise.all([aborted, copying].map((call) => assert.rejects(call, { reason: 'aborted' })))
  void tally.destroy()
  await assert.rejects(destroyed, { reason: 'not_ready' })
})
