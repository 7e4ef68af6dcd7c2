// Token functions and guests. test/live/visitors.test.js has a real cluster and a browser.

import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { connect } from '../src/index.js'
import { remainingMs } from '../src/identity/token.js'
import { FakeNode, json, problem, reset, silence, stream, tokenWith, until } from './fakenode.js'
import { inApp } from './page.js'

/**
 * @typedef {import('../types/index.d.ts').Chat} Chat
 * @typedef {import('./fakenode.js').Answer} Answer
 */

/** @param {import('node:test').TestContext} t @param {FakeNode} node @param {import('../types/index.d.ts').ConnectOptions} options @returns {Chat} */
function client(t, node, options) {
  const tally = connect(node.url, options)
  tally.setLogLevel(4)
  t.after(() => tally.destroy())
  return tally
}

const counted = json({ group: 'g', revision: 1, counters: { a: '1' } })
const refused = problem('unauthenticated', { status: 401 })
const bearers = (/** @type {FakeNode} */ node) => node.received.map(({ headers }) => headers.authorization?.slice('Bearer '.length))
/** Returns a token function whose results are t1, t2 and so on. */
function numbered() {
  let n = 0
  return async () => `t${++n}`
}

test('the time of a token does not depend on a wrong clock', (t) => {
  t.mock.method(Date, 'now', () => 1_000_000)
  const claims = [{ iat: 990, exp: 1050 }, { iat: 5000, exp: 5060 }, { iat: 10, exp: 70 }, { exp: 1030 }, { exp: 70 }, {}]
  assert.deepEqual([...claims.map(tokenWith), 'opaque'].map(remainingMs), [50_000, 60_000, 60_000, 30_000, Infinity, Infinity, Infinity])
})

describe('a token function', () => {
  test('is called once for many calls, and again before its token expires', async (t) => {
    let now = 1e12
    t.mock.method(Date, 'now', () => now)
    const token = t.mock.fn(async () => tokenWith({ sub: 'ann', iat: now / 1000, exp: now / 1000 + 60 }))
    const node = await FakeNode.start(t, [], counted)
    const tally = client(t, node, { token })
    assert.equal(token.mock.callCount(), 0)
    const calls = []
    for (const seconds of [0, 44, 1]) {
      now += seconds * 1000
      await Promise.all([1, 2, 3].map(() => tally.increase('g', 'a')))
      calls.push(token.mock.callCount())
    }
    assert.deepEqual([calls, new Set(bearers(node)).size, tally.user], [[1, 1, 2], 2, 'ann'])
  })

  test('that returns a string names the user of each call, even of calls that begin together', async (t) => {
    const node = await FakeNode.start(t, [], counted)
    const [ann, bob] = [tokenWith({ sub: 'ann' }), tokenWith({ sub: 'bob' })]
    /** @type {string | undefined} */
    let current = ann
    const tally = client(t, node, { token: () => current })
    await tally.get('g')
    current = bob
    await tally.get('g')
    assert.deepEqual([bearers(node), tally.user], [[ann, bob], 'bob'])

    const tokens = [ann, undefined, bob, ann]
    await Promise.all(tokens.map((token, i) => {
      current = token
      return tally.increase('g', 'a', { value: i })
    }))
    const sent = node.received.slice(2).map(({ body }, i) => [Number(body.counters.a), bearers(node)[2 + i]])
    assert.deepEqual(sent.sort(), [...tokens.entries()])
  })

  test('that returns a string, and then throws, does not leave its last user signed in', async (t) => {
    const node = await FakeNode.start(t, [], counted)
    /** @type {any} */
    let session = { token: tokenWith({ sub: 'ann' }) }
    const tally = client(t, node, { token: () => session.token })
    await tally.get('g')
    session = null
    await assert.rejects(tally.get('g'), { reason: 'unauthenticated', definite: true })
    assert.equal(node.received.length, 1)
  })

  test('is called after a refusal, and the change keeps its key', async (t) => {
    const node = await FakeNode.start(t, [reset, refused, counted])
    const tally = client(t, node, { token: numbered() })
    tally.on('kickedOut', () => assert.fail('kicked out'))
    assert.deepEqual(await tally.increase('g', 'a'), { value: 1 })
    assert.deepEqual([bearers(node), new Set(node.keys).size], [['t1', 't1', 't2'], 1])
  })

  test('whose new token is refused, too, ends the call', async (t) => {
    const node = await FakeNode.start(t, [], refused)
    await assert.rejects(client(t, node, { token: numbered() }).increase('g', 'a'), { reason: 'unauthenticated', definite: true })
    assert.deepEqual(bearers(node), ['t1', 't2'])
  })

  for (const userID of [undefined, 'me']) {
    test(`never lets another user continue a change, with the userID ${userID}`, async (t) => {
      const tokens = [tokenWith({ sub: 'ann' }), tokenWith({ sub: 'bob' })]
      const end = new AbortController()
      const node = await FakeNode.start(t, [reset, refused, () => end.abort()])
      let calls = 0
      await assert.rejects(client(t, node, { userID, token: () => tokens[Math.min(calls++, 1)] }).increase('g', 'a', { signal: end.signal }), { reason: 'outcome_unknown' })
      assert.deepEqual(bearers(node), Array(3).fill(tokens[0]))
    })
  }

  test('that fails or hangs ends the call, and is called again for the next', async (t) => {
    const node = await FakeNode.start(t, [], counted)
    const cause = new Error('offline')
    const results = [() => Promise.reject(cause), () => Promise.reject(cause), () => Promise.resolve('two\nlines'), () => new Promise(() => {})]
    const tally = client(t, node, { token: () => /** @type {any} */ (results.shift())() })
    await assert.rejects(tally.increase('g', 'a'), { reason: 'unauthenticated', definite: true, cause, message: /offline/ })
    await assert.rejects(tally.increase('g', 'a', { idempotencyKey: 'k' }), { reason: 'outcome_unknown', idempotencyKey: 'k' })
    await assert.rejects(tally.get('g'), { reason: 'unauthenticated', message: /printable/ })
    await assert.rejects(tally.increase('g', 'a', { timeout: 50 }), { reason: 'timeout', definite: true })
    assert.equal(node.received.length, 0)
  })

  test('gives a watch its next token early, and the watch continues from its cursor', async (t) => {
    const soon = tokenWith({ sub: 'ann', exp: Date.now() / 1000 + 3600, iat: Date.now() / 1000 + 3599 }) // lasts a second
    const later = tokenWith({ sub: 'ann' })
    /** @type {import('node:http').ServerResponse | undefined} */
    let open
    const node = await FakeNode.start(t, [
      json({ cursor: 'c1', events: [{ type: 'reset', group: 'g', revision: 1, counters: {} }] }),
      (request, response) => stream({ cursor: 'c2', events: [] })(request, (open = response)),
    ], silence)
    let calls = 0
    client(t, node, { token: async () => (open && ++calls ? later : soon) }).watch('g', () => {}, assert.fail)
    await until(() => calls === 1)
    open?.end(`event: expired\ndata: ${JSON.stringify({ type: 'urn:tally:error:unauthenticated', code: 'unauthenticated', status: 401 })}\n\n`)
    await until(() => node.received.length === 3)
    assert.deepEqual([bearers(node)[2], node.received[2].body.cursor, calls], [later, 'c2', 1])
  })

  test('that fails for good is reported to every kind of watch', async (t) => {
    const page = { name: 'top', revision: 1, version: 'v', count: 0, entries: [] }
    let expired = false
    const node = await FakeNode.start(t, [], (request, response) => {
      const { url } = request
      if (expired) return refused(request, response)
      const reply = url.includes('/query') ? { results: [{ group: 'g', counters: {} }], version: 'v' } : url.includes('/rankings') ? page
        : url.includes('/groups') ? { revision: 1, groups: [] } : { cursor: '1', events: [] }
      json(reply)(request, response)
    })
    const cause = new Error('signed out')
    const tally = client(t, node, { watch: 'poll', token: () => (expired ? Promise.reject(cause) : 'token') })
    const started = new Set()
    /** @type {Map<string, unknown>} */
    const failures = new Map()
    const start = (/** @type {string} */ name) => () => void (expired = started.add(name).size === 4)
    const fail = (/** @type {string} */ name) => (/** @type {any} */ error) => failures.set(name, [error.reason, error.cause.cause])
    tally.watch('g', start('watch'), fail('watch'))
    tally.watchPrefix('g', start('prefix'), fail('prefix'))
    tally.watchRanking('top', start('ranking'), { failed: fail('ranking') })
    tally.live([{ group: 'g' }], start('live'), { failed: fail('live') })
    await until(() => failures.size === 4)
    assert.deepEqual([...failures.values()], Array(4).fill(['unauthenticated', cause]))
  })
})

test('a fixed token that expires is reported to every kind of watch, and they continue after a login', async (t) => {
  let state = 'first'
  const node = await FakeNode.start(t, [], (request, response) => {
    const { url, headers } = request
    if (state !== 'first' && headers.authorization === 'Bearer old') return refused(request, response)
    const revision = state === 'first' ? 1 : 2
    const events = [{ type: 'reset', group: 'g', revision, counters: { a: String(revision) } }]
    // The result of the live query stays the same, and still its caller must learn that it continues.
    const reply = url.includes('/query') ? { results: [{ group: 'g', counters: {} }], version: 'v' }
      : url.includes('/rankings') ? { name: 'top', revision, version: `v${revision}`, count: 0, entries: [] }
      : url.includes('/groups') ? { revision: 1, groups: [] } : { cursor: String(revision), events }
    json(reply)(request, response)
  })
  const tally = client(t, node, { watch: 'poll', token: 'old' })
  /** @type {Record<string, string[]>} each state in which a callback was called, and each failure */
  const heard = { watch: [], prefix: [], ranking: [], live: [] }
  const hear = (/** @type {string} */ name) => () => void (heard[name].includes(state) || heard[name].push(state))
  const fail = (/** @type {string} */ name) => (/** @type {any} */ { reason }) => void heard[name].push(reason)
  const all = (/** @type {string} */ word) => until(() => Object.values(heard).every((words) => words.includes(word)))
  tally.watch('g', hear('watch'), fail('watch'))
  tally.watchPrefix('g', hear('prefix'), fail('prefix'))
  tally.watchRanking('top', hear('ranking'), { failed: fail('ranking') })
  tally.live([{ group: 'g' }], hear('live'), { failed: fail('live') })
  await all('first')
  state = 'expired'
  await all('unauthenticated')
  state = 'second'
  await tally.login({ userID: 'ann', userSig: 'new' })
  await all('second')
  assert.deepEqual(Object.values(heard).map((words) => words.filter((word) => word !== 'expired')), Array(4).fill(['first', 'unauthenticated', 'second']))
})

describe('a guest', () => {
  /** @type {(t: import('node:test').TestContext, get: () => unknown) => void} */
  function defineStorage(t, get) {
    const original = Object.getOwnPropertyDescriptor(globalThis, 'localStorage')
    Object.defineProperty(globalThis, 'localStorage', { get, configurable: true })
    t.after(() => (original ? Object.defineProperty(globalThis, 'localStorage', original) : Reflect.deleteProperty(globalThis, 'localStorage')))
  }

  /** Gives the process a localStorage. @param {import('node:test').TestContext} t */
  function withStorage(t) {
    const items = new Map()
    const value = { getItem: (/** @type {string} */ key) => items.get(key) ?? null, setItem: items.set.bind(items), removeItem: items.delete.bind(items) }
    defineStorage(t, () => value)
    return items
  }

  /** Starts a node with guests. The token of g1 is g1.0, and g1.1 after a renewal. @param {import('node:test').TestContext} t */
  function startNode(t, forgotten = new Set()) {
    inApp(t)
    let guests = 0
    return FakeNode.start(t, [], (request, response) => {
      const [user, renewals] = request.headers.authorization?.slice('Bearer '.length).split('.') ?? []
      if (forgotten.has(user)) return refused(request, response)
      const reply = request.url === '/v1/guests' ? (user ? { user, token: `${user}.${Number(renewals) + 1}` } : { user: `g${++guests}`, token: `g${guests}.0` })
        : request.body ? { results: request.body.operations.map(() => ({ group: 'g', contributions: { a: { value: '1', counter: '7', contributors: 7 } } })) }
        : { group: 'g', counters: { a: '6' } }
      json(reply)(request, response)
    })
  }

  test('is created by the first change, not by a read', async (t) => {
    withStorage(t)
    const node = await startNode(t)
    const tally = client(t, node, { guest: true })
    assert.deepEqual([await tally.contribution('g', 'a'), tally.user], [{ value: 0, counter: 6, contributors: 0 }, undefined])
    await Promise.all([tally.contribute('g', 'a'), tally.contribute('g', 'a')])
    assert.deepEqual(node.received.slice(0, 2).map(({ url }) => url), ['/v1/groups/g/counters?key=a&int64=string', '/v1/guests'])
    assert.deepEqual([tally.user, [...new Set(bearers(node).slice(2))], node.received[2].body.operations[0].user], ['g1', ['g1.0'], 'g1'])
  })

  test('of an app lives in the storage that the app gives, and does not write without one', async (t) => {
    const node = await startNode(t)
    defineStorage(t, () => undefined)
    const bare = client(t, node, { guest: true })
    assert.deepEqual(await bare.get('g'), { a: 6 })
    await assert.rejects(bare.contribute('g', 'a'), { reason: 'invalid_user', definite: true, message: /option storage/ })

    const items = new Map()
    const storage = {
      getItem: async (/** @type {string} */ key) => items.get(key) ?? null,
      setItem: async (/** @type {string} */ key, /** @type {string} */ text) => void items.set(key, text),
      removeItem: async (/** @type {string} */ key) => void items.delete(key),
    }
    const broken = () => Promise.reject(new Error('the disk is full'))
    await assert.rejects(client(t, node, { guest: true, storage: { ...storage, setItem: broken } }).contribute('g', 'a'), { definite: true, message: /disk is full/ })
    for (let launch = 0; launch < 3; launch++) await client(t, node, { guest: true, storage }).contribute('g', 'a')
    const blind = client(t, node, { guest: true, storage: { ...storage, getItem: broken } })
    assert.deepEqual(await blind.get('g'), { a: 6 })
    await assert.rejects(blind.contribute('g', 'a'), { definite: true, message: /disk is full/ })
    assert.deepEqual(node.received.flatMap(({ body }) => body?.operations[0].user ?? []), ['g2', 'g2', 'g2'])
    assert.throws(() => connect(node.url, { guest: true, storage: /** @type {any} */ (items) }), TypeError)
  })

  test('of an app lives in a storage that allows only plain keys, as SecureStore of Expo does', async (t) => {
    const forgotten = new Set()
    const node = await startNode(t, forgotten)
    defineStorage(t, () => undefined)
    const items = new Map()
    const checked = (/** @type {string} */ key) => (/^[\w.-]+$/.test(key) ? key : assert.fail('invalid key'))
    /** @type {import('../types/index.d.ts').GuestStorage} */
    const storage = { getItem: (key) => items.get(checked(key)), setItem: async (key, text) => items.set(checked(key), text), removeItem: async (key) => items.delete(checked(key)) }
    const launch = () => client(t, node, { guest: true, storage })
    await launch().contribute('g', 'a')
    await launch().contribute('g', 'a')
    forgotten.add('g1')
    await launch().contribute('g', 'a')
    const last = launch()
    await last.get('g')
    assert.deepEqual([node.received.flatMap(({ body }) => body?.operations[0].user ?? []), last.user], [['g1', 'g1', 'g1', 'g2'], 'g2'])
    assert.deepEqual([...items.keys()], [`tally-guest_20_http_3a__2f__2f_127.0.0.1_3a_${new URL(node.url).port}`])
  })

  test('of an app keeps its usual key, and is not replaced while that item cannot be read', async (t) => {
    const node = await startNode(t)
    defineStorage(t, () => undefined)
    const usual = `tally-guest ${node.url}`
    const items = new Map([[usual, JSON.stringify({ user: 'g9', token: 'g9.0', dueMs: Date.now() + 3_600_000 })]])
    let readable = false
    /** @type {import('../types/index.d.ts').GuestStorage} */
    const storage = { getItem: async (key) => (readable || key !== usual ? items.get(key) : assert.fail('locked')), setItem: (key, text) => items.set(key, text), removeItem: (key) => items.delete(key) }
    const tally = client(t, node, { guest: true, storage })
    await assert.rejects(tally.contribute('g', 'a'), { definite: true, message: /locked/ })
    readable = true
    await tally.contribute('g', 'a')
    assert.deepEqual([tally.user, [...items.keys()]], ['g9', [usual]])
  })

  test('is shared by clients that begin together, and by later visits, which renew it', async (t) => {
    withStorage(t)
    const node = await startNode(t)
    const tabs = [1, 2].map(() => client(t, node, { guest: true }))
    await Promise.all(tabs.map((tab) => tab.contribute('g', 'a')))
    const { user } = tabs[0]
    assert.deepEqual(new Set(bearers(node)), new Set([undefined, `${user}.0`]))

    const tomorrow = Date.now() + 86_400_000
    t.mock.method(Date, 'now', () => tomorrow)
    const visit = client(t, node, { guest: true })
    assert.equal(visit.user, user)
    while (bearers(node).at(-1) !== `${user}.1`) await visit.get('g')
    assert.equal(connect(['http://127.0.0.1:1', node.url], { guest: true }).user, user, 'the list of nodes has changed')
    assert.equal(connect('http://127.0.0.1:1', { guest: true }).user, undefined, 'this is another cluster')
  })

  test('that the nodes refuse, or that is corrupt, is replaced', async (t) => {
    const items = withStorage(t)
    const forgotten = new Set()
    const node = await startNode(t, forgotten)
    items.set(`tally-guest ${node.url}`, '{"user":')
    const tally = client(t, node, { guest: true })
    await tally.contribute('g', 'a')
    forgotten.add('g1')
    await tally.contribute('g', 'a')
    assert.deepEqual([tally.user, node.received.at(-1)?.body.operations[0].user], ['g2', 'g2'])
    forgotten.add('g2')
    assert.deepEqual([(await tally.contribution('g', 'a')).counter, tally.user], [6, undefined])
  })

  test('gives way to the token of a user who signs in', async (t) => {
    withStorage(t)
    const node = await startNode(t)
    /** @type {string | null} */
    let token = null
    const tally = client(t, node, { guest: true, token: () => token })
    await tally.contribute('g', 'a')
    token = tokenWith({ sub: 'ann' })
    await tally.contribute('g', 'a')
    assert.deepEqual(node.received.slice(1).map(({ body }) => body.operations[0].user), ['g1', 'ann'])
  })

  test('reads on a server, but neither writes there nor touches localStorage', async (t) => {
    const getStorage = t.mock.fn()
    defineStorage(t, getStorage)
    const node = await startNode(t)
    delete process.versions.electron
    const refusal = { reason: 'invalid_user', definite: true, message: /on a server/ }
    /** @type {string | undefined} */
    let token
    const tally = client(t, node, { guest: true, token: () => token })
    assert.deepEqual(await tally.get('g'), { a: 6 })
    await assert.rejects(tally.contribute('g', 'a'), refusal)
    await assert.rejects(tally.increaseGroupCounter({ groupID: 'g', key: 'a', value: 1 }), refusal)
    await assert.rejects(client(t, node, { guest: true }).batch([{ op: 'increase', group: 'g', key: 'a' }]), refusal)
    token = tokenWith({ sub: 'ann' })
    await tally.contribute('g', 'a')
    assert.deepEqual(node.received.map(({ body }) => body?.operations[0].user), [undefined, 'ann'])
    assert.equal(getStorage.mock.callCount(), 0)
  })

  test('that cannot be had ends the change, and the error says why', async (t) => {
    inApp(t)
    withStorage(t)
    const node = await FakeNode.start(t, [problem('route_not_found', { status: 404 }), problem('rate_limited', { status: 429, retryAfter: 600 })])
    const tally = client(t, node, { guest: true })
    await assert.rejects(tally.increase('g', 'a'), { definite: true, message: /--guest-secret-file/ })
    await assert.rejects(tally.increase('g', 'a'), { definite: true, reason: 'rate_limited', retryAfterMs: 600_000 })
    assert.throws(() => connect(node.url, { guest: true, userID: 'ann' }), TypeError)
  })
})
