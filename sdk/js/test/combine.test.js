// Reads and live queries that share requests.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../src/index.js'
import { FakeNode, json, problem, reset, silence, until } from './fakenode.js'
import { asAppGuest, inApp } from './page.js'

/** @typedef {import('./fakenode.js').Answer} Answer */

/** @param {import('node:test').TestContext} t @param {FakeNode} node @returns {import('../types/index.d.ts').Chat} */
function client(t, node, /** @type {object} */ options = { userID: 'ann' }) {
  const tally = connect(node.url, options)
  tally.setLogLevel(4)
  t.after(() => tally.destroy())
  return tally
}

const range = (/** @type {number} */ length) => [...Array(length).keys()]
/** The counter n of the group "7" is 7. @param {any} part */
function resultOf({ group, ranking, contributors, hold, user }) {
  if (group === 'secret') return { error: { type: 'urn:tally:error:forbidden', code: 'forbidden', status: 403, definite: true } }
  if (ranking) return { name: ranking, revision: 1, count: 0, entries: [] }
  if (contributors) return { group, key: contributors, revision: 1, count: 0, entries: [] }
  if (hold) return { group, revision: 1, holds: [] }
  return { group, revision: 1, counters: { n: group }, ...(user && { contributions: { n: { value: '1', counter: group, contributors: 1 } } }) }
}

/** @type {Answer} answers reads, queries and live queries */
function reading(request, response) {
  const { pathname, searchParams } = new URL(request.url, 'http://node')
  if (pathname === '/v1/guests') return json({ user: 'g1', token: 'token' })(request, response)
  if (pathname.endsWith('/increase')) return json(resultOf({ group: '5' }))(request, response)
  const parts = request.body?.reads ?? [{ group: pathname.split('/')[3], user: searchParams.get('user') }]
  const operation = parts.findIndex((/** @type {any} */ { group }) => group === 'malformed')
  if (operation >= 0) return problem('invalid_group', { status: 400, ...(request.body && { operation }) })(request, response)
  const reply = request.body ? { revision: 1, results: parts.map(resultOf) } : resultOf(parts[0])
  if (request.headers.accept !== 'text/event-stream') return json(reply)(request, response)
  response.writeHead(200, { 'Content-Type': 'text/event-stream' }).write(`data: ${JSON.stringify(reply)}\n\n`)
}

const sizes = (/** @type {FakeNode} */ node) => node.received.map(({ body }) => body?.reads?.length ?? 'single')

test('reads of one moment are one query, and each has its own result', async (t) => {
  const node = await FakeNode.start(t, [], reading)
  const tally = client(t, node)
  const [mine, counters, again, top, query, secret] = await Promise.all([
    Promise.all(range(50).map((i) => tally.contribution(`${i}`, 'n'))),
    tally.get('7'), tally.get('7'), tally.ranking('top'), tally.query([{ group: '8' }, { group: 'secret' }]), tally.get('secret').catch((error) => error),
  ])
  assert.deepEqual(mine, range(50).map((i) => ({ value: 1, counter: i, contributors: 1 })))
  assert.deepEqual([counters, again, top.name, secret.reason], [{ n: 7 }, { n: 7 }, 'top', 'forbidden'])
  assert.deepEqual(query.results.map((result) => result.error?.reason ?? result.counters), [{ n: 8 }, 'forbidden'])
  assert.deepEqual(sizes(node), [54])
})

test('pages of rankings, contributions and holds share a query', async (t) => {
  const node = await FakeNode.start(t, [], reading)
  const tally = client(t, node)
  await Promise.all([
    tally.contributors('1', 'n'),
    tally.contributors('1', 'n', { limit: 1, around: 'bob' }),
    tally.ranking('top', { limit: 50, order: 'asc' }),
    tally.contributions('2'),
    tally.contribution('2', 'n', { user: 'bob' }),
    tally.getHold('3', 'h'),
  ])
  assert.deepEqual(node.received.map(({ body }) => body?.reads), [[
    { group: '1', contributors: 'n' },
    { group: '1', contributors: 'n', limit: 1, around: 'bob' },
    { ranking: 'top', limit: 50, order: 'asc' },
    { group: '2', user: 'ann' },
    { group: '2', keys: ['n'], user: 'bob' },
    { group: '3', hold: 'h' },
  ]])
})

test('outside a page, reads that wait for another one begin when it ends', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] }) // no wait ends by time
  /** @type {Promise<unknown>[]} */
  const later = []
  /** @type {string[]} */
  const urls = []
  /** @type {import('../types/index.d.ts').Chat} */
  const tally = connect('http://node.test', {
    share: true,
    async fetch(url, { body }) {
      if (urls.push(url) === 1) later.push(tally.get('2'), tally.get('3'))
      return Response.json(body ? { revision: 1, results: JSON.parse(body).reads.map(resultOf) } : resultOf({ group: '1' }))
    },
  })
  assert.deepEqual([await tally.get('1'), await Promise.all(later), urls.length], [{ n: 1 }, [{ n: 2 }, { n: 3 }], 2])
})

test('a query has at most 100 parts and 2,000 entries, and one consistency', async (t) => {
  const node = await FakeNode.start(t, [], reading)
  const tally = client(t, node)
  await Promise.all(range(150).map((i) => tally.get(`${i}`)))
  await Promise.all(range(4).map((i) => tally.ranking(`top${i}`, { limit: 1000 })))
  await Promise.all([tally.query([{ group: '1' }], { consistency: 'stale' }), tally.query([{ group: '2' }])])
  assert.deepEqual(sizes(node).sort((a, b) => b - a), [100, 50, 2, 2, 1, 1])
})

test('a malformed read fails alone', async (t) => {
  const node = await FakeNode.start(t, [], reading)
  const tally = client(t, node)
  const results = await Promise.all(['1', 'malformed', '2'].map((group) => tally.get(group).catch((error) => [error.reason, error.operation])))
  assert.deepEqual([results, sizes(node).sort()], [[{ n: 1 }, ['invalid_group', undefined], { n: 2 }], [2, 3, 'single']])
})

test('a read that is aborted or late does not end the others', async (t) => {
  /** @type {(() => void) | undefined} */
  let answer
  const node = await FakeNode.start(t, [(request, response) => (answer = () => reading(request, response))])
  const tally = client(t, node, { attemptTimeout: 20_000 })
  const end = new AbortController()
  const [aborted, late, other] = [tally.get('1', { signal: end.signal }), tally.get('2', { timeout: 100 }), tally.get('3')]
  await assert.rejects(late, { reason: 'timeout', definite: true })
  await until(() => answer !== undefined)
  end.abort()
  await assert.rejects(aborted, { reason: 'aborted' })
  answer?.()
  assert.deepEqual(await other, { n: 3 })
})

for (const [name, refusal, queries] of /** @type {const} */ ([['refuses queries', problem('route_not_found', { status: 404 }), 1], ['refuses their preflight', reset, 2]])) {
  test(`a node that ${name} gets single reads`, async (t) => {
    const node = await FakeNode.start(t, [], (request, response) => (request.body ? refusal : reading)(request, response))
    const tally = client(t, node)
    for (const _ of range(2)) assert.deepEqual(await Promise.all(range(5).map((i) => tally.get(`${i}`))), range(5).map((n) => ({ n })))
    assert.equal(sizes(node).filter((size) => size !== 'single').length, queries)
  })
}

test('reads stay combined after a broken connection, and wait for the rate limit', async (t) => {
  const node = await FakeNode.start(t, [reset, reading, problem('rate_limited', { status: 429, retryAfter: 0 })], reading)
  const tally = client(t, node)
  assert.deepEqual(await Promise.all(range(5).map((i) => tally.get(`${i}`))), range(5).map((n) => ({ n })))
  assert.deepEqual(sizes(node), [5, 'single', 4, 4])
})

test('a read is not repeated before Retry-After', async (t) => {
  const node = await FakeNode.start(t, [problem('rate_limited', { status: 429, retryAfter: 30 })], reading)
  await assert.rejects(client(t, node).get('1', { timeout: 2000 }), { reason: 'rate_limited', definite: true })
  assert.equal(node.received.length, 1)
})

test('Next.js is told not to cache, and gets its own exceptions back', async (t) => {
  const interruption = Object.assign(new Error('Dynamic server usage'), { digest: 'DYNAMIC_SERVER_USAGE' })
  /** @type {unknown[]} */
  const options = []
  const patched = async (/** @type {string} */ _, /** @type {RequestInit} */ { cache }) => {
    options.push(cache)
    throw interruption
  }
  const original = fetch
  t.after(() => (globalThis.fetch = original))
  const tally = connect('http://127.0.0.1:1')
  globalThis.fetch = /** @type {any} */ (Object.assign(patched, { __nextPatched: true }))
  const errors = await Promise.all([tally.get('1'), tally.get('2'), tally.increase('1', 'n')].map((call) => call.catch((error) => error)))
  assert.ok(errors.every((error) => error === interruption))
  assert.deepEqual(new Set(options), new Set(['no-store']))
})

test('live queries share a stream, and a later one joins it', async (t) => {
  const node = await FakeNode.start(t, [], reading)
  const tally = client(t, node)
  /** @type {unknown[]} */
  const heard = []
  const start = (/** @type {string} */ group) => tally.live([{ group }], ([result], changed) => heard.push([result.error?.reason ?? result.counters?.n, changed]))
  const stops = [...range(50).map(String), '7', 'secret'].map(start)
  await until(() => heard.length === 52)
  assert.deepEqual(heard, [...range(50), 7, 'forbidden'].map((n) => [n, [0]]))
  stops[0]()
  stops[7]() // another live query has the same part
  start('99')
  await until(() => heard.length === 53)
  assert.deepEqual([heard[52], sizes(node)], [[99, [0]], [51, 51]])
})

test('a malformed live query ends alone, and learns which of its parts is wrong', async (t) => {
  const node = await FakeNode.start(t, [], reading)
  const tally = client(t, node)
  const heard = await Promise.all([['1'], ['2', 'malformed']].map((groups) => new Promise((resolve) => {
    tally.live(groups.map((group) => ({ group })), ([{ counters }]) => resolve(counters), { failed: ({ reason, operation }) => resolve([reason, operation]) })
  })))
  assert.deepEqual(heard, [{ n: 1 }, ['invalid_group', 1]])
})

test('presence leaves the stream when its live query ends', async (t) => {
  const node = await FakeNode.start(t, [], silence)
  const tally = client(t, node)
  tally.live([{ group: '1' }], () => {})
  const stop = tally.live([{ group: '1', present: 'viewers' }], () => {})
  await until(() => node.received.length === 1)
  stop()
  await until(() => node.received.length === 2)
  assert.deepEqual(node.received[1].body.reads, [{ group: '1' }])
})

test('a part with mine moves to the guest', async (t) => {
  inApp(t)
  const node = await FakeNode.start(t, [], reading)
  const tally = client(t, node, asAppGuest())
  const { results } = await tally.query([{ group: '5', mine: true }])
  assert.deepEqual(results[0].contributions, { n: { value: 0, counter: 5, contributors: 0 } })
  /** @type {unknown[]} */
  const heard = []
  tally.live([{ group: '5', mine: true }], ([{ contributions }]) => heard.push(contributions?.n.value))
  await until(() => heard.length === 1)
  await tally.increase('5', 'n')
  await until(() => heard.length === 2)
  assert.deepEqual([heard, node.received.filter(({ body }) => body?.reads).map(({ body }) => body.reads[0].user)], [[0, 1], [undefined, undefined, 'g1']])
  assert.throws(() => tally.live([{ group: '5', mine: true, user: 'bob' }], () => {}), { reason: 'invalid_request' })
})

test('a polled live query sends no token, reports each change once, and never goes back', async (t) => {
  const at = (/** @type {number} */ revision, /** @type {number} */ n) => json({ group: 'g', revision, counters: { n: String(n) } })
  const replies = [at(5, 1), at(4, 0), at(6, 2)]
  const node = await FakeNode.start(t, [], (request, response) => (request.url.includes('rankings') ? problem('ranking_not_ready', { status: 503 }) : replies.shift() ?? silence)(request, response))
  const tally = client(t, node, { token: 'token', pollInterval: 1000 })
  /** @type {unknown[]} */
  const heard = []
  tally.live([{ group: 'g', keys: ['n'] }, { ranking: 'top', limit: 3 }], ([{ counters }, { error }], changed) => heard.push([counters?.n, error?.reason, changed]))
  await until(() => heard.length === 2)
  assert.deepEqual(heard, [[1, 'ranking_not_ready', [0, 1]], [2, 'ranking_not_ready', [0]]])
  assert.deepEqual(new Set(node.received.map(({ url, headers }) => `${url} ${headers.authorization}`)), new Set([
    '/v1/groups/g/counters?consistency=stale&int64=string&key=n undefined', '/v1/rankings/top?limit=3&consistency=stale&int64=string undefined',
  ]))

  tally.live([{ group: 'g', mine: true }], () => {})
  await until(() => node.received.some(({ headers }) => headers.accept === 'text/event-stream'))
  assert.throws(() => tally.live([{ group: 'g', mine: true }], () => {}, { pollInterval: 1000 }), { reason: 'invalid_request' })
  assert.throws(() => tally.live([{ group: 'g' }], () => {}, { pollInterval: 999 }), { reason: 'invalid_request' })
})
