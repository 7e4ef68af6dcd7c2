// Calls when nodes and connections fail: docs/using/retries.md.

import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Endpoints } from '../src/transport/endpoints.js'
import { TIM, connect } from '../src/index.js'
import { Scope } from '../src/scope.js'
import { send } from '../src/transport/request.js'
import { FakeNode, json, problem, reset, silence } from './fakenode.js'
import { inApp, inPages } from './page.js'

const increased = json({ group: 'g', revision: 7, counters: { a: '3' } })
const noLeader = problem('no_leader', { status: 503, retryAfter: 0, errorCode: 10002 })
// The call's time is over before the next attempt.
const noLeaderForLong = problem('no_leader', { status: 503, retryAfter: 5, errorCode: 10002 })
const unknown = problem('outcome_unknown', { status: 504, errorCode: 10002, definite: false })
const limited = problem('rate_limited', { status: 429, retryAfter: 0, errorCode: 2996 })
const outOfRange = problem('out_of_range', { status: 409, revision: 9, errorCode: 10004 })
const forbidden = problem('forbidden', { status: 403, errorCode: 10007 })
const expired = (/** @type {number} */ serverTimeMs) => problem('idempotency_key_expired', { status: 422, revision: 9, serverTimeMs })
const proxy = (/** @type {number} */ status) => (/** @type {any} */ _, /** @type {any} */ response) => response.writeHead(status, { 'Content-Type': 'text/html' }).end('<h1>gateway</h1>')
const cut = (/** @type {any} */ _, /** @type {any} */ response) => response.writeHead(200, { 'Content-Length': 100 }).write('{"group":', () => response.destroy())

/** @param {FakeNode} node */
const client = (node, options = {}) => TIM.create({ SDKAppID: 1, baseURL: node.url, timeout: 20_000, attemptTimeout: 20_000, ...options })
const increase = { groupID: 'g', key: 'a', value: 2 }
const wholeResponse = { code: 0, data: { groupID: 'g', key: 'a', value: 3, counters: { a: 3 } } }

/**
 * Failed attempts, followed by the reply that completes the call.
 *
 * @type {[string, import('./fakenode.js').Answer[]][]}
 */
const repeated = [
  ['nothing at all', []],
  ['a connection that breaks after the request', [reset]],
  ['a reply that breaks off', [cut]],
  ['a node that says nothing', [silence]],
  ['no leader', [noLeader, noLeader]],
  ['an unknown outcome', [unknown]],
  ['no leader after an unknown outcome', [unknown, noLeader]],
  ['too many calls after an unknown outcome', [unknown, limited]],
  ['a refusal of another attempt after an unknown outcome', [reset, forbidden]],
  ['something in between that fails', [proxy(502), proxy(504), proxy(408)]],
  ['a proxy that has lost its node', [proxy(404)]],
  ['a full disk', [problem('disk_full', { status: 507, errorCode: 10002 })]],
  ['an answer that is none', [json({}), json({ group: 'h', revision: 7, counters: { a: '3' } }), json({ group: 'g', counters: { a: 3 } }), json({ group: 'g', counters: {} }), json(null)]],
  ['a mistake of the server', [problem('internal', { status: 500, definite: false })]],
]
for (const [name, failures] of repeated) {
  test(`a change goes on under one key: ${name}`, async (t) => {
    const node = await FakeNode.start(t, [...failures, increased])
    const tim = client(node, failures.includes(silence) ? { attemptTimeout: 2000 } : {})
    assert.deepEqual(await tim.increaseGroupCounter(increase), wholeResponse)
    assert.equal(node.received.length, failures.length + 1)
    assert.equal(new Set(node.keys).size, 1)
    assert.match(node.keys[0] ?? '', /^[0-9a-f]{8}-[0-9a-f]{4}-7/)
    for (const { method, url, body } of node.received) {
      assert.deepEqual({ method, url, body }, { method: 'POST', url: '/v1/groups/g/increase?int64=string', body: { counters: { a: '2' } } })
    }
  })
}

/** @type {[string, import('./fakenode.js').Answer[], object][]} */
const settled = [
  ['too many calls', [limited], { code: 2996, reason: 'rate_limited', definite: true, status: 429 }],
  ['a refusal', [forbidden], { code: 10007, reason: 'forbidden', definite: true }],
  ['a refusal after no leader', [noLeader, forbidden], { code: 10007, reason: 'forbidden', definite: true }],
  ['the state machine', [outOfRange], { code: 10004, reason: 'out_of_range', definite: true, revision: 9 }],
  ['the state machine, after an unknown outcome', [unknown, outOfRange], { code: 10004, reason: 'out_of_range', definite: true, revision: 9 }],
  ['the state machine, after a broken connection', [reset, noLeader, outOfRange], { code: 10004, reason: 'out_of_range', definite: true }],
  ['a key that a resent copy has taken, also as a batch', Array(2).fill(problem('idempotency_key_reused', { status: 422, revision: 9 })), { reason: 'idempotency_key_reused', definite: false }],
  ['something in between that refuses', [proxy(403)], { code: 2800, reason: 'unreachable', definite: true, status: 403 }],
  ['no identity', [problem('unauthenticated', { status: 401 })], { code: 60004, reason: 'unauthenticated', definite: true }],
]
for (const [name, answers, error] of settled) {
  test(`a change is settled by a failure: ${name}`, async (t) => {
    const node = await FakeNode.start(t, [...answers], increased)
    await assert.rejects(client(node).increaseGroupCounter(increase), error)
    assert.equal(node.received.length, answers.length)
  })
}

test('a call that removes something refuses options that ask it to remove less', async (t) => {
  const node = await FakeNode.start(t, [])
  const tally = /** @type {any} */ (TIM.connect(node.url, { userID: 'ann' }))
  /** @type {((options: object) => Promise<unknown>)[]} */
  const calls = [
    (options) => tally.withdrawAll('ann', options),
    (options) => tally.deleteRanking('top', options),
    (options) => tally.delete('g', 'a', options),
    (options) => tally.withdraw('g', 'a', options),
    (options) => tally.releaseHold('g', 'h', options),
    (options) => tally.batch([{ op: 'delete', group: 'g', key: 'a' }], options),
    (options) => tally.batch([{ op: 'delete', group: 'g', key: 'a', ...options }]),
    (options) => tally.deleteGroupCounters({ groupID: 'g', ...options }),
    (options) => tally.batchGroupCounters({ operations: [{ op: 'delete', groupID: 'g' }], ...options }),
  ]
  for (const call of calls) {
    for (const options of [{ only: 'board:' }, { dryRun: true }]) await assert.rejects(call(options), { reason: 'invalid_request', definite: true }, String(call))
  }
  await assert.rejects(calls[0]({ prefix: undefined }), { message: /withdrawAll has no option "prefix"/ })
  assert.equal(node.received.length, 0)
})

test('withdrawAll and deleteRanking ignore options that do not change what is removed', async (t) => {
  const node = await FakeNode.start(t, [], json({ user: 'ann', withdrawn: 2, name: 'top' }))
  const tally = /** @type {any} */ (TIM.connect(node.url))
  const options = { timeout: 20_000, idempotencyKey: 'k', requestId: 'r', user: 'ann', dryRun: false, isDryRun: undefined, showPreview: true, GROUP_ID: 'g' }
  assert.equal(await tally.withdrawAll('ann', options), 2)
  await tally.deleteRanking('top', { ...options, prefix: 'post:', key: 'likes' })
  for (const name of ['group', 'groupID', 'keyList', 'limit', 'dry_run', 'isDryRun', 'is_dry_run', 'DRY_RUN', 'shouldSimulate', 'olderThan']) {
    await assert.rejects(tally.withdrawAll('ann', { [name]: 1 }), { reason: 'invalid_request' }, name)
  }
  assert.equal(node.received.length, 2)
})

test('whose outcome stays unknown says so, with the key to go on', async (t) => {
  const node = await FakeNode.start(t, [reset, noLeader], noLeaderForLong)
  const tim = client(node)
  /** @type {any} */
  const error = await tim.increaseGroupCounter({ ...increase, timeout: 2000 }).catch((/** @type {any} */ e) => e)
  assert.ok(error instanceof TIM.TallyError && error instanceof Error)
  assert.equal(error.reason, 'outcome_unknown')
  assert.equal(error.code, 10002)
  assert.equal(error.definite, false)
  assert.equal(error.idempotencyKey, node.keys[0])
  assert.equal(node.received.length, 3)

  node.otherwise = increased
  assert.deepEqual(await tim.increaseGroupCounter({ ...increase, idempotencyKey: error.idempotencyKey }), wholeResponse)
  assert.equal(new Set(node.keys).size, 1)
})

test('a call that goes on is never ended by what a later attempt meets', async (t) => {
  const node = await FakeNode.start(t, [], forbidden)
  await assert.rejects(client(node).increaseGroupCounter({ ...increase, idempotencyKey: 'k', timeout: 200 }), { reason: 'outcome_unknown', definite: false })
  node.otherwise = expired(Date.now())
  await assert.rejects(client(node).increaseGroupCounter({ ...increase, idempotencyKey: 'k' }), { reason: 'idempotency_key_expired', definite: false })
  assert.deepEqual([...new Set(node.keys)], ['k'])
})

test('a key that is taken leaves the outcome of an earlier attempt open', async (t) => {
  const node = await FakeNode.start(t, [reset], problem('idempotency_key_reused', { status: 422, revision: 9 }))
  for (const options of [increase, { ...increase, idempotencyKey: 'k' }]) {
    await assert.rejects(client(node).increaseGroupCounter(options), { reason: 'idempotency_key_reused', definite: false })
  }
})

test('a call whose attempts certainly did nothing ends with the last of them', async (t) => {
  const node = await FakeNode.start(t, [noLeader], noLeaderForLong)
  await assert.rejects(client(node).increaseGroupCounter({ ...increase, timeout: 2000 }), { reason: 'no_leader', code: 10002, definite: true })
})

test('a node that is down does not hide why the others refuse', async () => {
  for (const [code, status] of /** @type {const} */ ([['no_leader', 503], ['disk_full', 507]])) {
    const replies = [Response.json({ type: `urn:tally:error:${code}`, code, status, definite: true }, { status })]
    const fetch = async () => replies.pop() ?? Promise.reject(new Error('fetch failed', { cause: { code: 'ECONNREFUSED' } }))
    await assert.rejects(TIM.connect('http://a', { fetch, timeout: 300 }).increase('g', 'a'), { reason: code, definite: true })
  }
})

test('a node is told to answer before the attempt or the call ends', async (t) => {
  const node = await FakeNode.start(t, [], increased)
  await client(node, { timeout: 60_000 }).increaseGroupCounter(increase)
  await client(node).increaseGroupCounter({ ...increase, timeout: 10_000 })
  const [attempt, call] = node.received.map(({ headers }) => String(headers['x-tally-timeout']))
  assert.equal(attempt, '18000ms')
  assert.ok(Number.parseInt(call, 10) <= 9000, call)
})

test('nodes that are not there have done nothing', async (t) => {
  const node = await FakeNode.start(t, [])
  const { current } = new Endpoints([node.url])
  node.stop()
  for (const mutates of [true, false]) {
    await assert.rejects(send(current, { method: 'GET', path: '/', mutates, accepts: () => true }, {}, new Scope([], Infinity), 10_000), { reason: 'unreachable', code: 2800, definite: true })
  }
})

test('nodes that say nothing may have done it', async (t) => {
  const node = await FakeNode.start(t, [], silence)
  await assert.rejects(client(node).increaseGroupCounter({ ...increase, timeout: 200 }), { reason: 'outcome_unknown', code: 2801, definite: false })
  await assert.rejects(client(node).getGroupCounters({ groupID: 'g', timeout: 200 }), { reason: 'timeout', code: 2801, definite: true })
})

test('the clock is corrected, once and for all later keys', async (t) => {
  const serverTimeMs = Date.now() + 3_600_000
  const node = await FakeNode.start(t, [expired(serverTimeMs), increased, increased])
  const tim = client(node)
  assert.deepEqual(await tim.increaseGroupCounter(increase), wholeResponse)
  await tim.increaseGroupCounter(increase)
  const [first, second, third] = node.keys.map((key = '') => Number.parseInt(key.slice(0, 13).replace('-', ''), 16))
  assert.ok(first < serverTimeMs - 3_000_000, 'the first key is of the wrong time')
  assert.ok(Math.abs(second - serverTimeMs) < 5000 && Math.abs(third - serverTimeMs) < 5000, 'the others are of the right one')
})

test('no new key after an attempt that may have been applied', async (t) => {
  for (const first of [unknown, reset]) {
    const node = await FakeNode.start(t, [first, expired(Date.now())], increased)
    await assert.rejects(client(node).increaseGroupCounter(increase), { reason: 'idempotency_key_expired', code: 10002, definite: false })
    assert.equal(node.received.length, 2)
    assert.equal(new Set(node.keys).size, 1)
  }
})

test('no new key if the old one has expired during the attempt', async (t) => {
  // The node has applied the change. The browser has sent it again, when its key was 10 minutes old.
  const now = Date.now()
  t.mock.method(Date, 'now', () => now)
  const node = await FakeNode.start(t, [expired(now + 600_000)], increased)
  await assert.rejects(client(node).increaseGroupCounter(increase), { reason: 'idempotency_key_expired', definite: false })
  assert.equal(node.received.length, 1)

  // This key had expired before it was sent.
  node.script = [expired(now + 600_001)]
  assert.deepEqual(await client(node).increaseGroupCounter(increase), wholeResponse)
})

/** @type {Record<string, (t: import('node:test').TestContext) => unknown>} */
const resendingPlatforms = {
  'a page': inPages,
  'an app or a web worker': inApp,
  Bun(t) {
    Object.assign(globalThis, { Bun: {} })
    t.after(() => Reflect.deleteProperty(globalThis, 'Bun'))
  },
}
for (const [name, enter] of Object.entries(resendingPlatforms)) {
  test(`no new key in ${name} at the rate limit`, async (t) => {
    enter(t)
    const node = await FakeNode.start(t, [limited], json({ group: 'g', revision: 7, counters: { n: '1' } }))
    const tally = connect(node.url, { userID: 'ann' })
    t.after(() => tally.destroy())
    await tally.increase('g', 'n')
    const keys = node.received.map(({ headers }) => headers['idempotency-key'])
    assert.deepEqual(keys, [keys[0], keys[0]])
  })

  test(`no new key in ${name} if a full table has evicted the old one`, async (t) => {
    enter(t)
    const node = await FakeNode.start(t, [expired(Date.now() + 120_000)], increased)
    const tim = client(node)
    t.after(() => tim.destroy())
    await assert.rejects(tim.increaseGroupCounter(increase), { reason: 'idempotency_key_expired', definite: false })
    assert.equal(node.received.length, 1)

    // These keys were never valid, because the clock is wrong.
    for (const offsetMs of [3_600_000, -3_600_000]) {
      node.script = [expired(Date.now() + offsetMs)]
      assert.deepEqual(await tim.increaseGroupCounter(increase), wholeResponse)
    }
  })
}

test('no new key if the device has slept during the attempt', async (t) => {
  let now = Date.now()
  t.mock.method(Date, 'now', () => now)
  const node = await FakeNode.start(t, [(...exchange) => expired((now += 3_600_000))(...exchange)], increased)
  await assert.rejects(client(node).increaseGroupCounter(increase), { reason: 'idempotency_key_expired', definite: false })
  assert.equal(node.received.length, 1)
})

test('a call that is repeated until its outcome is known ends when its key has expired', async (t) => {
  const node = await FakeNode.start(t, [forbidden], expired(Date.now()))
  const tim = client(node)
  /** @type {any} */
  let error = { reason: 'outcome_unknown', idempotencyKey: 'k' }
  while (error.reason === 'outcome_unknown') {
    error = await tim.increaseGroupCounter({ ...increase, idempotencyKey: error.idempotencyKey }).catch((/** @type {any} */ e) => e)
  }
  assert.deepEqual([error.reason, error.definite], ['idempotency_key_expired', false])
  assert.match(error.message, /read the counters/)
  assert.deepEqual([...new Set(node.keys)], ['k'])
})

test('keys that are refused again and again end the call', async (t) => {
  const node = await FakeNode.start(t, [], expired(Date.now()))
  await assert.rejects(client(node).increaseGroupCounter(increase), { reason: 'idempotency_key_expired', definite: true })
  assert.equal(node.received.length, 3)
  assert.equal(new Set(node.keys).size, 3)
})

test('another node is asked when one fails, and then stays the one', async (t) => {
  const bad = await FakeNode.start(t, [], noLeader)
  const good = await FakeNode.start(t, [], increased)
  const tim = TIM.create({ endpoints: [bad.url, good.url] })
  for (let i = 0; i < 5; i++) await tim.increaseGroupCounter(increase)
  assert.ok(bad.received.length <= 1)
  assert.equal(good.received.length, 5)
})

test('reads carry no key, and go on over nodes that fail', async (t) => {
  const node = await FakeNode.start(t, [reset, noLeader, json({ group: 'g', revision: 1, modRevision: 1, counters: { a: '1', b: '9007199254740993' } })])
  const { data } = await client(node).getGroupCounters({ groupID: 'g', keyList: ['b', 'none', 'b'] })
  assert.deepEqual(data, { groupID: 'g', counters: { b: 9007199254740993n } })
  assert.deepEqual(node.keys, [undefined, undefined, undefined])
})

test('a read is repeated when a proxy is busy or has lost its node', async (t) => {
  const node = await FakeNode.start(t, [proxy(404), proxy(408), proxy(429), increased])
  assert.deepEqual(await client(node).get('g'), { a: 3 })
})

test('reads are never answered from here', async (t) => {
  let n = 0
  const node = await FakeNode.start(t, [], (request, response) => json({ group: 'g', revision: 1, modRevision: 1, counters: { a: String(++n) } })(request, response))
  const tim = client(node)
  for (const a of [1, 2, 3]) assert.deepEqual((await tim.getGroupCounters({ groupID: 'g' })).data.counters, { a })
})

test('a read over the limit is rejected as the original does', async (t) => {
  const node = await FakeNode.start(t, [limited])
  await assert.rejects(client(node).getGroupCounters({ groupID: 'g' }), { code: 2996 })
})

test('a call that is given up says what is known', async (t) => {
  const node = await FakeNode.start(t, [], silence)
  const tim = client(node, { attemptTimeout: 10_000 })
  const before = AbortSignal.abort(new Error('changed my mind'))
  await assert.rejects(tim.increaseGroupCounter({ ...increase, signal: before }), { name: 'AbortError', reason: 'aborted', definite: true, code: 20 })
  assert.equal(node.received.length, 0)

  const during = new AbortController()
  node.otherwise = () => during.abort()
  await assert.rejects(tim.increaseGroupCounter({ ...increase, signal: during.signal }), (/** @type {any} */ error) => {
    assert.deepEqual([error.name, error.reason, error.definite, error.idempotencyKey], ['AbortError', 'outcome_unknown', false, node.keys[0]])
    return true
  })
  const reading = new AbortController()
  node.otherwise = () => reading.abort()
  await assert.rejects(tim.getGroupCounters({ groupID: 'g', signal: reading.signal }), { name: 'AbortError', reason: 'aborted', definite: true })
})

test('the reason of an abort says nothing about the call', async (t) => {
  const node = await FakeNode.start(t, [], silence)
  const tim = client(node, { attemptTimeout: 10_000 })
  const refused = new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } }) // of another request
  const during = new AbortController()
  node.otherwise = () => during.abort(refused)
  const unknown = await tim.increaseGroupCounter({ ...increase, signal: during.signal }).catch((error) => error)
  assert.deepEqual([unknown.reason, unknown.definite], ['outcome_unknown', false])
  const aborted = await tim.increaseGroupCounter({ ...increase, signal: AbortSignal.abort(unknown) }).catch((error) => error)
  assert.deepEqual([aborted.reason, aborted.definite, aborted.idempotencyKey], ['aborted', true, undefined])
})

test('calls that share a signal leave no listeners', async (t) => {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc')
  const node = await FakeNode.start(t, [], (request, response) => {
    collectGarbage()
    increased(request, response)
  })
  const tim = client(node)
  const { signal } = new AbortController()
  await Promise.all([1, 2, 3].map(() => tim.increaseGroupCounter({ ...increase, signal })))
  assert.equal(getEventListeners(signal, 'abort').length, 0)
})

test('a client that is destroyed ends its calls', async (t) => {
  const node = await FakeNode.start(t, [])
  const tim = client(node, { attemptTimeout: 10_000 })
  node.otherwise = () => void tim.destroy()
  await assert.rejects(tim.increaseGroupCounter(increase), { reason: 'outcome_unknown', definite: false })
  await assert.rejects(tim.increaseGroupCounter(increase), { code: 2999, reason: 'not_ready' })
  await assert.rejects(tim.login({ userID: 'ann' }), { code: 2999 })
})

test('a client that is not ready does not settle an earlier call', async (t) => {
  const tim = client(await FakeNode.start(t, []))
  await tim.logout()
  await assert.rejects(tim.increaseGroupCounter(increase), { reason: 'not_ready', definite: true })
  await assert.rejects(tim.increaseGroupCounter({ ...increase, idempotencyKey: 'k' }), { code: 2999, reason: 'not_ready', definite: false, idempotencyKey: 'k' })
})

test('a client without watches reports an expired token', async (t) => {
  const node = await FakeNode.start(t, [], problem('unauthenticated', { status: 401 }))
  const tim = client(node)
  const kickedOut = t.mock.fn()
  tim.on(TIM.EVENT.KICKED_OUT, kickedOut)
  const login = () => tim.login({ userID: 'ann', userSig: 'token' })
  await assert.rejects(tim.get('g'))
  assert.equal(kickedOut.mock.callCount(), 0, 'there was no token')
  await login()
  await Promise.all([assert.rejects(tim.get('g')), login()])
  assert.equal(kickedOut.mock.callCount(), 0, 'the token was replaced during the call')
  await assert.rejects(tim.get('g'), { reason: 'unauthenticated' })
  assert.equal(kickedOut.mock.callCount(), 1)

  // A repeated change does not end with the refusal.
  await login()
  const repeating = new AbortController()
  node.script = [problem('unauthenticated', { status: 401 }), () => repeating.abort()]
  await assert.rejects(tim.increase('g', 'a', { idempotencyKey: 'k', signal: repeating.signal }), { reason: 'outcome_unknown' })
  assert.equal(kickedOut.mock.callCount(), 2)
})

test('what is given may be changed once the call is made', async (t) => {
  const node = await FakeNode.start(t, [increased])
  /** @type {Record<string, number>} */
  const counters = { a: 2 }
  const call = client(node).increaseGroupCounters({ groupID: 'g', counters })
  counters.b = 1
  assert.deepEqual((await call).data.counters, { a: 3 })
  assert.deepEqual(node.received.map(({ body }) => body), [{ counters: { a: '2' } }])
})
