// Queries when nodes fail. test/live/query.test.js has a real cluster.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../src/index.js'
import { Endpoints } from '../src/transport/endpoints.js'
import { FakeNode, json, problem, reset, until } from './fakenode.js'

/** @param {import('node:test').TestContext} t @param {FakeNode} node @returns {import('../types/index.d.ts').Chat} */
function client(t, node, options = {}) {
  const tally = connect(node.url, { userID: 'ann', ...options })
  tally.setLogLevel(4)
  t.after(() => tally.destroy())
  return tally
}

const parts = [{ group: 'a' }, { group: 'b' }]
/** @param {string} group @param {number} revision @param {number} n */
const result = (group, revision, n) => ({ group, revision, counters: { n: String(n) } })
/** @param {number} revision @param {number} a @param {number} b */
const all = (revision, a, b) => ({ revision, results: [result('a', revision, a), result('b', revision, b)] })
/** @param {string} code @param {number} status */
const error = (code, status) => ({ type: `urn:tally:error:${code}`, code, status, definite: true })
/** @param {...(object | string)} messages */
const events = (...messages) => `retry: 1\n\nevent: progress\ndata: {}\n\n${messages.map((each) => typeof each === 'string' ? each : `data: ${JSON.stringify(each)}\n\n`).join('')}`
/** @param {...(object | string)} messages @returns {import('./fakenode.js').Answer} */
const streamed = (...messages) => (_, response) => response.writeHead(200, { 'Content-Type': 'text/event-stream' }).end(events(...messages))
/** @param {...(object | string)} messages @returns {import('./fakenode.js').Answer} */
const held = (...messages) => (_, response) => response.writeHead(200, { 'Content-Type': 'text/event-stream' }).write(events(...messages))
const forbidden = problem('forbidden', { status: 403 })

/** Starts a live query, and returns what it reports. @param {import('../types/index.d.ts').Chat} tally */
function listen(tally) {
  /** @type {string[]} */
  const heard = []
  tally.live(parts, (results, changed) => heard.push(`${results.map((each) => each.error?.reason ?? each.counters?.n)} [${changed}]`), { failed: ({ reason }) => heard.push(reason) })
  return heard
}

test('a query is repeated until a reply has the result of each part', async (t) => {
  const wrong = [{ results: [result('a', 1, 1)] }, { results: all(1, 1, 1).results.reverse() }, { changed: { 0: result('a', 1, 1) } }]
  const node = await FakeNode.start(t, [...wrong.map(json), json(all(2, 3, 4))])
  const { revision, results } = await client(t, node).query(parts, { user: 'bob', consistency: 'stale' })
  assert.deepEqual([revision, results.map(({ counters }) => counters)], [2, [{ n: 3 }, { n: 4 }]])
  const { url, body } = node.received[0]
  assert.deepEqual([url, body], ['/v1/query?int64=string&consistency=stale', { user: 'bob', reads: parts }])
})

test('mistakes are not sent', async (t) => {
  const node = await FakeNode.start(t, [])
  const tally = /** @type {any} */ (client(t, node))
  for (const [reason, wrong, options] of [
    ['invalid_request', { group: 'a' }], ['invalid_request', ['a']], ['invalid_request', parts, { limit: 5 }],
    ['invalid_user', [{ group: 'a', user: undefined }]], ['invalid_user', parts, { user: '' }],
  ]) {
    await assert.rejects(tally.query(wrong, options), { reason })
    assert.throws(() => tally.live(wrong, () => {}, options), { reason })
  }
  assert.throws(() => tally.live(parts), TypeError)
  assert.equal(node.received.length, 0)
})

test('a live query merges changes, and reports only what is new after it reconnects', async (t) => {
  const refused = { error: error('forbidden', 403) }
  const node = await FakeNode.start(t, [
    streamed({ changed: { 0: result('a', 1, 9) } }), // without all results first
    streamed(all(2, 1, 1), { changed: { 1: result('b', 3, 2) } }),
    reset,
    streamed(all(4, 1, 2), { changed: { 2: result('a', 5, 9) } }), // nothing new, and no such part
    streamed(all(6, 3, 2), { changed: { 1: refused } }, { changed: { 1: refused } }, { changed: { 1: result('b', 7, 2) } }),
    forbidden,
  ])
  const heard = listen(client(t, node))
  await until(() => heard.includes('forbidden'))
  assert.deepEqual(heard, ['1,1 [0,1]', '1,2 [1]', '3,2 [0]', '3,forbidden [1]', '3,2 [1]', 'forbidden'])
})

test('earlier results stay as they were, and unchanged ones are the same objects', async (t) => {
  const node = await FakeNode.start(t, [held(all(2, 1, 1), { changed: { 1: result('b', 3, 2) } })])
  /** @type {any[]} */
  const heard = []
  client(t, node).live(parts, (results) => heard.push(results))
  await until(() => heard.length === 2)
  assert.equal(heard[0][0], heard[1][0])
  assert.deepEqual(heard.map(([, b]) => b.counters.n), [1, 2])
})

test('an expired token is reported once, and the live query continues after a login', async (t) => {
  const node = await FakeNode.start(t, [streamed(all(1, 1, 1), `event: expired\ndata: ${JSON.stringify(error('unauthenticated', 401))}\n\n`), held(all(2, 1, 2))])
  const tally = client(t, node, { token: 'old' })
  const heard = listen(tally)
  tally.on('kickedOut', () => void tally.login({ userID: 'ann', userSig: 'new' }))
  await until(() => heard.length === 3)
  assert.deepEqual(heard, ['1,1 [0,1]', 'unauthenticated', '1,2 [1]'])
  assert.deepEqual(node.received.map(({ headers }) => headers.authorization), ['Bearer old', 'Bearer new'])
})

test('a live query uses long polls if fetch cannot stream', async (t) => {
  const polled = (/** @type {number} */ revision, /** @type {number} */ a) => json({ ...all(revision, a, 1), version: `v${a}` })
  const node = await FakeNode.start(t, [polled(1, 1), polled(2, 1), polled(3, 2), forbidden])
  const original = Response
  globalThis.Response = /** @type {any} */ (class {}) // as in React Native, it has no body
  const tally = client(t, node)
  globalThis.Response = original
  const heard = listen(tally)
  await until(() => heard.includes('forbidden'))
  assert.deepEqual(heard, ['1,1 [0,1]', '2,1 [0]', 'forbidden'])
  assert.deepEqual(node.received.map(({ url }) => url.replace('/v1/query?int64=string', '').replace(/wait=7\d{3}ms/, 'wait=8000ms')), ['&wait=8000ms', '&version=v1&wait=8000ms', '&version=v1&wait=8000ms', '&version=v2&wait=8000ms'])
})

test('the clients of a failed node move to both of the others', () => {
  const moves = new Set(Array.from({ length: 1000 }, () => {
    const endpoints = new Endpoints(['http://a.test', 'http://b.test', 'http://c.test'])
    const first = endpoints.current
    endpoints.failed(first)
    return `${first} ${endpoints.current}`
  }))
  assert.equal(moves.size, 6)
})
