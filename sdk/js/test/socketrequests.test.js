// Calls on a socket, in virtual time. The tests answer for the node.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chanceOf, seedsOf } from './fakenode.js'
import { inPages } from './page.js'
import { Simulation, refusal, silent } from './simulation.js'
import { withSockets } from './sockets.js'

/** @typedef {import('node:test').TestContext} Test */

const [BY_SOCKET, BY_HTTP] = [7, 8]
const counted = (/** @type {number} */ n) => ({ group: 'g', revision: 1, counters: { n: String(n) } })
const OK = { status: 200, headers: {}, body: counted(BY_SOCKET) }

/** @type {(code: string, status: number, headers?: object) => {status: number, body: object}} */
const refused = (code, status, headers) => ({ status, headers, body: { type: `urn:tally:error:${code}`, code, status, definite: true } })

/**
 * Lets the fake sockets take two requests at once, which they only record.
 *
 * @param {Test} t
 * @param {object[]} sent
 */
function announceRequests(t, sent) {
  const fake = /** @type {any} */ (WebSocket.prototype)
  const { emit, send } = fake
  t.mock.method(fake, 'emit', function (/** @type {any} */ message) {
    emit.call(this, message.type === 'ready' ? { ...message, requests: 2 } : message)
  })
  t.mock.method(fake, 'send', function (/** @type {string} */ text) {
    const message = JSON.parse(text)
    if (message.type === 'request') sent.push(message)
    else send.call(this, text)
  })
}

/**
 * Returns a client with a live query. The value of a tap tells its transport.
 *
 * @param {Test} t
 * @param {{options?: object, announces?: boolean, hosts?: number, waitMs?: number}} [setup]
 */
async function prepare(t, { options, announces = true, hosts = 1, waitMs = 500 } = {}) {
  const cluster = new Simulation(t)
  cluster.hosts.length = hosts
  const network = withSockets(t, cluster)
  if (announces) announceRequests(t, network.sent)
  for (const host of cluster.hosts) network.clusters.set(host, 'home')
  const http = { requests: /** @type {any[]} */ ([]), answer: () => Response.json(counted(BY_HTTP)) }
  t.mock.method(globalThis, 'fetch', async (/** @type {string} */ url, /** @type {object} */ init) => {
    http.requests.push({ url, ...init })
    return http.answer()
  })
  const tally = cluster.connect({ fetch: undefined, share: false, userID: 'ann', ...options })
  const stop = tally.live([{ group: 'g' }], () => {})
  await cluster.pass(waitMs)
  const [socket] = network.open
  const sent = () => network.sent.filter(({ type }) => type === 'request')
  /** @type {(response?: object, request?: any) => void} */
  const answer = (response = OK, request = sent().at(-1)) => socket.emit({ type: 'response', id: request?.id, ...response })
  const begin = async (callOptions = {}) => {
    /** @type {{result?: any}} */
    const call = {}
    tally.increase('g', 'n', callOptions).then(({ value }) => (call.result = value), (error) => (call.result = error))
    await cluster.pass(1)
    return call
  }
  const tap = async (/** @type {object} */ response = OK) => {
    const before = sent().length
    const call = await begin()
    if (sent().length > before) answer(response)
    await cluster.pass(20_000, () => call.result)
    return call.result
  }
  return { pass: cluster.pass, network, http, tally, stop, socket, sent, answer, begin, tap }
}

test('a change takes the socket, with its key, its time limit and its cluster', async (t) => {
  const { http, sent, tap } = await prepare(t, { hosts: 3 })
  assert.equal(await tap(), BY_SOCKET)
  const [{ idempotencyKey, ...message }] = sent()
  assert.match(idempotencyKey, /^[0-9a-f-]{36}$/)
  assert.deepEqual(message, {
    type: 'request', id: 2, method: 'POST', path: '/v1/groups/g/increase?int64=string',
    headers: { 'X-Tally-Timeout': '4500ms', 'X-Tally-Cluster': 'home' }, body: { counters: { n: '1' } },
  })
  assert.deepEqual(http.requests, [])
})

for (const [name, setup] of Object.entries({
  'the node announces no requests': { announces: false },
  'the socket is not ready': { waitMs: 60 },
  'the program has its own fetch': { options: { watch: 'socket', fetch: (/** @type {string} */ url) => fetch(url) } },
})) {
  test(`a change takes HTTP if ${name}`, async (t) => {
    const { network, tap } = await prepare(t, setup)
    assert.deepEqual([await tap(), network.attempts], [BY_HTTP, 1])
  })
}

test('administration, polling and large requests take HTTP', async (t) => {
  const { pass, http, tally, sent } = await prepare(t)
  http.answer = () => refusal('forbidden', 403)
  const large = Array.from({ length: 30 }, (_, i) => ({ group: `${i}${'房'.repeat(41)}` }))
  tally.live([{ group: 'g' }], () => {}, { pollInterval: 5000 })
  void Promise.allSettled([tally.cluster(), tally.rankings(), tally.deleteRanking('top'), tally.withdrawAll('bob'), tally.query(large)])
  await pass(100)
  assert.deepEqual([sent(), http.requests.length], [[], 6])
})

test('a full socket leaves requests to HTTP, and responses arrive in any order', async (t) => {
  const { pass, sent, answer, begin } = await prepare(t)
  const calls = [await begin(), await begin(), await begin()]
  answer(refused('forbidden', 403), sent()[1])
  answer(OK, sent()[0])
  await pass(0)
  const [first, second, third] = calls.map(({ result }) => result)
  assert.deepEqual([first, second.reason, second.definite, third], [BY_SOCKET, 'forbidden', true, BY_HTTP])
})

/** @type {Record<string, (socket: {close: () => void, emit: (message: object) => void}) => void>} */
const FAILURES = {
  'closes': (socket) => socket.close(),
  'stays silent': () => {},
  'ends with a definite error': (socket) => socket.emit({ type: 'error', error: refused('unauthenticated', 401).body }),
  'sends a malformed response': (socket) => socket.emit({ type: 'response', id: 2 }),
}
for (const [name, fail] of Object.entries(FAILURES)) {
  test(`if the socket ${name}, the outcome is unknown, and HTTP gets the same key`, async (t) => {
    const { pass, http, socket, sent, begin } = await prepare(t)
    http.answer = () => refusal('forbidden', 403)
    const call = await begin()
    fail(socket)
    await pass(20_000)
    const [{ idempotencyKey }] = sent()
    assert.equal(http.requests[0].headers['Idempotency-Key'], idempotencyKey)
    assert.deepEqual([call.result.reason, call.result.idempotencyKey], ['outcome_unknown', idempotencyKey])
  })
}

test('a silent socket gets no request until it has answered', async (t) => {
  const { pass, answer, begin, tap } = await prepare(t)
  await begin({ timeout: 100 })
  await pass(100)
  assert.equal(await tap(), BY_HTTP)
  answer()
  assert.equal(await tap(), BY_SOCKET)
})

for (const hosts of [1, 3]) {
  test(`with ${hosts} endpoints, a socket is replaced if it stays silent while the retry succeeds`, async (t) => {
    const { pass, network, socket, begin } = await prepare(t, { hosts })
    socket.emit = () => {}
    const call = await begin()
    await pass(5500)
    assert.deepEqual([call.result, network.open.has(socket), network.open.size], [BY_HTTP, false, 1])
  })
}

for (const [name, overloaded] of Object.entries({ refuses: () => refusal('overloaded', 503), 'is late for': silent })) {
  test(`a silent socket stays if its node also ${name} the retry`, async (t) => {
    const { pass, network, http, begin } = await prepare(t)
    Object.assign(http, { answer: overloaded })
    await begin()
    await pass(30_000)
    assert.notEqual(http.requests.length, 0)
    assert.equal(network.attempts, 1)
  })
}

test('a socket stays if anything has arrived since its unanswered request', async (t) => {
  const { pass, network, socket, begin } = await prepare(t)
  const call = await begin()
  socket.emit({ type: 'progress' })
  await pass(8000)
  assert.deepEqual([call.result, network.attempts], [BY_HTTP, 1])
})

const events = (/** @type {number} */ length) => ({ type: 'data', id: 99, data: 'x'.repeat(length) })

for (const { cause, waitMs, length, next } of [
  { cause: 'a weak link', waitMs: 1000, length: 17_000, next: BY_HTTP },
  { cause: 'a slow node', waitMs: 4000, length: 15_000, next: BY_SOCKET },
  { cause: 'a busy group on a fast link', waitMs: 900, length: 500_000, next: BY_SOCKET },
]) {
  test(`${cause} ${next === BY_HTTP ? 'clogs' : 'does not clog'} a socket`, async (t) => {
    const { pass, socket, answer, begin, tap } = await prepare(t)
    await begin()
    await pass(waitMs)
    socket.emit(events(length))
    answer()
    assert.equal(await tap(), next)
  })
}

test('a clogged socket takes no requests until its groups have calmed down', async (t) => {
  const { pass, network, socket, answer, begin, tap } = await prepare(t)
  /** @type {(seconds: number, perSecond: number) => Promise<void>} */
  const receive = async (seconds, perSecond) => {
    for (let i = 0; i < seconds; i++) {
      await pass(1000)
      socket.emit(events(perSecond))
    }
  }
  await begin()
  await receive(2, 10_000)
  assert.equal(await tap(), BY_HTTP)
  answer()
  await receive(60, 10_000)
  assert.equal(await tap(), BY_HTTP)
  await receive(10, 500)
  assert.deepEqual([await tap(), network.attempts], [BY_SOCKET, 1])
})

for (const hosts of [1, 3]) {
  test(`with ${hosts} endpoints, calls leave the socket of a failing node, and return later`, async (t) => {
    const { pass, tap } = await prepare(t, { hosts })
    assert.deepEqual([await tap(refused('no_leader', 503)), await tap()], [BY_HTTP, BY_HTTP])
    await pass(30_000)
    assert.equal(await tap(), BY_SOCKET)
  })
}

for (const { code, status, hosts } of [{ code: 'overloaded', status: 503, hosts: 1 }, { code: 'rate_limited', status: 429, hosts: 3 }]) {
  test(`after ${code}, a call waits and stays on the socket`, async (t) => {
    const { pass, http, tally, sent, answer } = await prepare(t, { hosts })
    const read = tally.get('g')
    await pass(1)
    answer(refused(code, status, { 'retry-after': '2' }))
    await pass(1999)
    assert.equal(sent().length, 1)
    await pass(2000)
    answer()
    assert.deepEqual([await read, http.requests], [{ n: BY_SOCKET }, []])
  })
}

test('a request takes the socket only if the node has accepted its caller', async (t) => {
  const { pass, http, tally, answer, begin, tap } = await prepare(t)
  await begin()
  answer(refused('overloaded', 503, { 'retry-after': '2' }))
  await tally.login({ userID: 'bob' })
  await pass(1)
  assert.equal(await tap(), BY_HTTP)
  await pass(4000)
  assert.deepEqual(http.requests.map(({ headers }) => headers['X-Tally-User']), ['bob', 'ann'])
  assert.equal(await tap(), BY_SOCKET)
})

test('a socket without subscriptions waits for its responses, and a call opens no other', async (t) => {
  const { pass, network, stop, answer, begin, tap } = await prepare(t)
  stop()
  await pass(500)
  const call = await begin()
  await pass(3000)
  answer()
  await pass(1000)
  assert.deepEqual([call.result, network.open.size, await tap(), network.attempts], [BY_SOCKET, 0, BY_HTTP, 1])
})

test('a hidden page uses HTTP, and one that is left repeats its unanswered change at once', async (t) => {
  const emit = inPages(t).open()
  const { pass, http, sent, begin, tap } = await prepare(t)
  Object.assign(document, { hidden: true })
  assert.equal(await tap(), BY_HTTP)
  Object.assign(document, { hidden: false })
  await begin()
  emit('pagehide')
  await pass(0)
  const [, { keepalive, headers }] = http.requests
  assert.deepEqual([keepalive, headers['Idempotency-Key']], [true, sent()[0].idempotencyKey])
})

for (const seed of seedsOf(30)) {
  test(`a random response leads to a retry: seed ${seed}`, async (t) => {
    const { pass, http, answer, begin } = await prepare(t, { hosts: 3 })
    const chance = chanceOf(seed)
    const pick = (/** @type {unknown[]} */ values) => values[Math.floor(chance() * values.length)]
    const junk = [undefined, null, -1, '200', [], {}, { 'x-tally-cluster': 5 }, { 'content-type': 'application/problem+json' }]
    const call = await begin()
    answer({ status: pick([200, 503, pick(junk)]), headers: pick(junk), body: pick(junk) })
    await pass(1000)
    assert.equal(call.result, BY_HTTP)
    assert.equal(http.requests.filter(({ method }) => method === 'POST').length, 1)
  })
}
