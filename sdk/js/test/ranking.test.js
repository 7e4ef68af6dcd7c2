// Contributions and rankings when nodes fail. test/live/contributions.test.js has a real cluster.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseDuration } from '../src/requests/contributions.js'
import { connect } from '../src/index.js'
import { FakeNode, json, problem, reset, silence, until } from './fakenode.js'

/** @param {import('node:test').TestContext} t @param {FakeNode} node */
function client(t, node, options = {}) {
  const tally = connect(node.url, { userID: 'ann', ...options })
  tally.setLogLevel(4)
  t.after(() => tally.destroy())
  return tally
}

const liked = json({ results: [{ group: 'g', user: 'ann', contributions: { a: { value: '1', counter: '7', contributors: 7 } } }] })
const notReady = problem('ranking_not_ready', { status: 503, retryAfter: 0 })
/** @param {number} revision @param {string} value */
const page = (revision, value) => ({ name: 'top', revision, version: `v${value}`, count: 1, sum: value, entries: [{ group: 'g', value, rank: 1 }] })
/** @param {...object} pages @returns {import('./fakenode.js').Answer} */
const streamed = (...pages) => (_, response) =>
  response.writeHead(200, { 'Content-Type': 'text/event-stream' }).end(`retry: 1\n\nevent: progress\ndata: {}\n\n${pages.map((each) => `event: ranking\ndata: ${JSON.stringify(each)}\n\n`).join('')}`)

test('the user is the userID, or else the subject of the token', async (t) => {
  const node = await FakeNode.start(t, [], liked)
  const token = `e30.${Buffer.from(JSON.stringify({ sub: 'auth0|zoë???>' })).toString('base64url')}.x`
  const tally = client(t, node, { userID: undefined, token })
  await tally.contribute('g', 'a')
  await tally.contribute('g', 'a', { user: '..' })
  await tally.login({ userID: 'bob', userSig: token })
  await tally.withdraw('g', 'a')
  assert.deepEqual(node.received.map(({ body }) => body.operations[0].user), ['auth0|zoë???>', '..', 'bob'])

  await assert.rejects(tally.contribute('g', 'a', { user: undefined }), { reason: 'invalid_user' })
  await assert.rejects(tally.withdrawAll(''), { reason: 'invalid_user' })
  await assert.rejects(client(t, node, { userID: undefined, token: 'opaque' }).contributions('g'), { reason: 'invalid_user' })
  assert.equal(node.received.length, 3)
})

test('a contribution is repeated under one key until a reply has it', async (t) => {
  const node = await FakeNode.start(t, [reset, json({ results: [{ group: 'g', contributions: {} }] }), liked])
  assert.deepEqual(await client(t, node).increaseContribution('g', 'a'), { value: 1, counter: 7, contributors: 7 })
  assert.deepEqual(node.keys, Array(3).fill(node.keys[0]))
})

test('withdrawAll follows the steps', async (t) => {
  const step = (/** @type {object} */ fields) => json({ user: 'a/b', ...fields })
  const node = await FakeNode.start(t, [step({ withdrawn: 0, next: 'c+1' }), reset, step({ withdrawn: 2, next: 'c2' }), step({ withdrawn: 1 })])
  assert.equal(await client(t, node).withdrawAll('a/b'), 3)
  assert.deepEqual(node.received.map(({ url }) => url.replace('/v1/contributions/-?user=a%2Fb', '')), ['', '&cursor=c%2B1', '&cursor=c%2B1', '&cursor=c2'])

  node.script.push(step({ withdrawn: 2, next: 'c2' }), problem('forbidden', { status: 403 }))
  await assert.rejects(client(t, node).withdrawAll('a/b'), { reason: 'outcome_unknown', definite: false })
})

test('withdrawAll names its key in every step, and refuses a missing one', async (t) => {
  const node = await FakeNode.start(t, [json({ user: 'bot', withdrawn: 2, next: 'c' }), json({ user: 'bot', withdrawn: 1 })])
  const tally = /** @type {any} */ (client(t, node))
  for (const key of [undefined, '', []]) await assert.rejects(tally.withdrawAll('bot', { key }), { reason: 'invalid_key' })
  await assert.rejects(tally.withdrawAll('bot', { keys: ['hearts'] }), { message: /its options are key, signal/ })
  for (const keys of ['hearts', [], ['hearts', 'likes'], new Set(['hearts']), new Map([['key', 'hearts']]), ['hearts'].values()]) {
    await assert.rejects(tally.withdrawAll('bot', keys), { reason: 'invalid_request', definite: true })
  }
  assert.equal(await tally.withdrawAll('bot', { key: 'a&b' }), 3)
  assert.deepEqual(node.received.map(({ url }) => url), ['/v1/contributions/bot?key=a%26b', '/v1/contributions/bot?key=a%26b&cursor=c'])
})

test('a declaration without a reply has an unknown outcome', async (t) => {
  const node = await FakeNode.start(t, [], silence)
  const end = new AbortController()
  const declared = client(t, node).declareRanking('top', { prefix: '', key: 'a', signal: end.signal })
  await until(() => node.received.length > 0)
  end.abort()
  await assert.rejects(declared, { reason: 'outcome_unknown', definite: false })
  assert.equal(node.keys[0], undefined)
})

test('a read waits for a ranking that is being built, and its sum is exact', async (t) => {
  const node = await FakeNode.start(t, [notReady, notReady, json(page(1, '18446744073709551614'))])
  assert.equal((await client(t, node).ranking('top')).sum, 2n ** 64n - 2n)
})

for (const [form, answer] of /** @type {const} */ ([['stream', streamed], ['poll', json]])) {
  test(`a watch skips equal and older pages, and ends when it is refused: ${form}`, async (t) => {
    const gone = problem('ranking_not_found', { status: 404 })
    const node = await FakeNode.start(t, [notReady, answer(page(10, '2')), reset, answer(page(9, '2')), answer(page(9, '1')), answer(page(11, '3')), gone])
    /** @type {unknown[]} */
    const heard = []
    client(t, node, { watch: form }).watchRanking('top', ({ sum }) => heard.push(sum), { limit: 3, failed: ({ reason }) => heard.push(reason) })
    await until(() => heard.includes('ranking_not_found'))
    assert.deepEqual(heard, [2, 3, 'ranking_not_found'])
    if (form === 'poll') assert.deepEqual(node.received.map(({ url }) => new URL(url, node.url).searchParams.get('version')), [null, null, 'v2', 'v2', 'v2', 'v2', 'v3'])
    else assert.doesNotMatch(node.received.map(({ url }) => url).join(), /version/) // nodes refuse it for a stream
  })
}

test('a contribution is renewed until it is refused, but not ended by an expired token', async (t) => {
  const node = await FakeNode.start(t, [liked, problem('unauthenticated', { status: 401 }), liked, problem('forbidden', { status: 403 })])
  const { reason } = await new Promise((failed) => client(t, node).keepContribution('g', 'a', { ttl: '30ms', failed }))
  assert.equal(reason, 'forbidden')
  assert.deepEqual(node.received.map(({ body }) => body.operations), Array(4).fill([{ op: 'contribute', group: 'g', user: 'ann', counters: { a: '1' }, ttl: '30ms' }]))
})

test('durations', () => {
  assert.deepEqual(['60s', '1m30s', '1.5h', '1500ms'].map(parseDuration), [60_000, 90_000, 5_400_000, 1500])
  for (const ttl of ['', 'none', '60', '2027-01-01T00:00:00Z', 60]) assert.throws(() => parseDuration(ttl), { reason: 'invalid_request' })
})

test('a polled part names its parent in the URL', async (t) => {
  const node = await FakeNode.start(t, [json({ name: 'comments', prefix: 'c:1:', key: 'score', revision: 1, count: 0, entries: [] })])
  const { promise, resolve } = Promise.withResolvers()
  const stop = client(t, node).live([{ ranking: 'comments', prefix: 'c:1:' }], resolve, { pollInterval: 60_000 })
  assert.equal((await promise)[0].prefix, 'c:1:')
  stop()
  assert.match(node.received[0].url, /^\/v1\/rankings\/comments\?prefix=c%3A1%3A&/)
})
