// Tests the calls with short names, and the conditions of changes.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../src/index.js'
import { FakeNode, json, problem, silence, stream, until } from './fakenode.js'

// A busy machine must not cause a retry, which would take the next answer of a node.
const patient = { timeout: 120_000, attemptTimeout: 120_000 }
const expires = { a: '2027-01-01T00:00:00.000Z' }
const reset = (/** @type {object} */ counters) => ({ type: 'reset', group: 'g', revision: 1, counters })
const increased = (/** @type {string} */ key, /** @type {string} */ value) => ({ type: 'increase', revision: 2, group: 'g', key, value, delta: '1', timeMs: 1 })

/** @param {import('node:test').TestContext} t @param {FakeNode} node */
function client(t, node) {
  const tally = connect(node.url, patient)
  tally.setLogLevel(4)
  t.after(() => tally.destroy())
  return tally
}

test('in a page, an endpoint can be a path', async (t) => {
  const node = await FakeNode.start(t, [json({ group: 'g', revision: 1, counters: { a: '5' } })])
  assert.throws(() => connect('/tally'), /is not a URL/)
  Object.assign(globalThis, { location: new URL(`${node.url}/posts/1?page=2#top`) })
  t.after(() => Reflect.deleteProperty(globalThis, 'location'))
  for (const text of ['example.org', '127.0.0.1:8101', '//example.org']) assert.throws(() => connect(text), /is not a URL/)
  const fetched = t.mock.fn(fetch)
  const tally = connect('/tally/', { ...patient, fetch: fetched })
  t.after(() => tally.destroy())
  assert.deepEqual(await tally.get('g'), { a: 5 })
  assert.equal(fetched.mock.calls[0].arguments[0], `${node.url}/tally/v1/groups/g/counters?int64=string`)
})

test('conditions are sent, and the reply says what was done', async (t) => {
  const node = await FakeNode.start(t, [
    json({ group: 'g', revision: 1, counters: { a: '5' }, applied: { a: '2' }, expires }),
    json({ group: 'g', revision: 2, counters: { a: '4' } }),
    json({ group: 'g', revision: 3, counters: { a: '9007199254740993' }, expires }),
    json({ revision: 4, results: [{ group: 'g', deleted: [] }] }),
    json({ revision: 5, results: [{ group: 'g', counters: { a: '0' }, applied: { a: '1' }, expires }] }),
    json({ group: 'g', revision: 6, modRevision: 5, counters: { a: '0', b: '1' }, expires }),
  ])
  const tally = client(t, node)
  assert.deepEqual(await tally.increase('g', 'a', { value: 3, max: 2n ** 62n, clamp: true, ttlIfNone: '24h', timeout: 90_000 }), { value: 5, applied: 2, expires: expires.a })
  assert.deepEqual(await tally.decrease('g', 'a', { min: 0, idempotencyKey: 'k' }), { value: 4 })
  assert.deepEqual(await tally.set('g', 'a', 2n ** 53n + 1n, { ttl: new Date(expires.a) }), { value: 2n ** 53n + 1n, expires: expires.a })
  assert.equal(await tally.delete('g', 'a'), false)
  const { data } = await tally.batchGroupCounters({ operations: [{ op: 'decrease', groupID: 'g', counters: { a: 2 }, min: 0, clamp: true }] })
  assert.deepEqual(data.results, [{ groupID: 'g', counters: { a: 0 }, applied: { a: 1 }, expires }])
  assert.deepEqual((await tally.getGroupCounters({ groupID: 'g', keyList: ['b'] })).data, { groupID: 'g', counters: { b: 1 }, expires: {} })
  assert.deepEqual(node.received.map(({ body }) => body), [
    { counters: { a: '3' }, max: '4611686018427387904', clamp: true, ttlIfNone: '24h' },
    { counters: { a: '1' }, min: '0' },
    { counters: { a: '9007199254740993' }, ttl: expires.a },
    { operations: [{ op: 'delete', group: 'g', keys: ['a'] }] },
    { operations: [{ op: 'decrease', group: 'g', counters: { a: '2' }, min: '0', clamp: true }] },
    undefined,
  ])
})

test('a typing error in a condition is refused', async (t) => {
  const node = await FakeNode.start(t, [], problem('invalid_request', { status: 400 }))
  const options = /** @type {any} */ ({ mni: 0 })
  await assert.rejects(client(t, node).decrease('g', 'a', options), { reason: 'invalid_request', param: 'mni', message: /^decrease has no "mni"; it takes .* min,/ })
  assert.deepEqual(node.received, [])
})

test('the errors of a batch advise only spellings that it accepts', async (t) => {
  const node = await FakeNode.start(t, [], problem('invalid_request', { status: 400 }))
  const tally = /** @type {any} */ (client(t, node))
  const good = { op: 'increase', group: 'g', key: 'a' }
  for (const [operation, message] of /** @type {[object, RegExp][]} */ ([
    [{ ...good, once: 'order-1' }, /^once is an option of the whole call/],
    [{ op: 'once', group: 'g', id: 'order-1', ttl: '72h' }, /^once is an option of the whole call/],
    [{ op: 'require', group: 'g', key: 'a', min: 1, once: 'order-1' }, /^once is an option of the whole call/],
    [{ ...good, amount: 5 }, /^increase has no "amount"; it takes group, key, value, ttl, ttlIfNone, existing, min, max, clamp, hold$/],
    [{ ...good, counters: { a: 5 } }, /^increase has no "counters"; it takes group, key, value,/],
    [{ op: 'increase', group: 'g', counters: { a: 5 } }, /^increase has no "counters"; it takes group, key, value,/],
    [{ op: 'increase', groupID: 'g', key: 'a' }, /^group must be/],
    [{ op: 'delete', group: 'g', key: 'a', keys: ['b'] }, /^delete has no "keys"; it takes group, key$/],
    [{ ...good, op: 'increaseContribution', keep: 'highest', value: 1 }, /^increaseContribution has no "keep"/],
    [{ ...good, op: 'increase-contribution' }, /^op is not one of .* increaseContribution, .* require$/],
  ])) {
    await assert.rejects(tally.batch([good, operation]), { definite: true, operation: 1, message })
  }
  await assert.rejects(tally.batchGroupCounters({ operations: [{ op: 'increase', groupID: 'g', counters: { a: 1 }, once: 'order-1' }] }), { message: /^once is an option of the whole call/ })
  assert.deepEqual(node.received, [])
})

test('a refusal for a bound names its group', async (t) => {
  const refusal = { status: 409, revision: 7, key: 'seats', value: '0', detail: 'the counter "seats" is 0' }
  const node = await FakeNode.start(t, [problem('out_of_bounds', refusal), problem('out_of_bounds', { ...refusal, operation: 1 })])
  const tally = client(t, node)
  const expected = { reason: 'out_of_bounds', definite: true, group: 'show:2', key: 'seats', value: 0, message: 'group "show:2": the counter "seats" is 0' }
  await assert.rejects(tally.decrease('show:2', 'seats', { min: 0 }), expected)
  await assert.rejects(tally.batch(['show:1', 'show:2'].map((group) => ({ op: 'decrease', group, key: 'seats', min: 0 }))), { ...expected, operation: 1 })
})

test('a refusal that names its group does not do so twice', async (t) => {
  const detail = 'the group "show:2" is closed'
  const node = await FakeNode.start(t, [problem('group_closed', { status: 409, revision: 7, detail })])
  await assert.rejects(client(t, node).increase('show:2', 'claps'), { group: 'show:2', message: detail })
})

test('options that are no object are refused', async () => {
  const tally = /** @type {any} */ (connect('http://127.0.0.1:1'))
  for (const call of [() => tally.increase('g', 'a', 5), () => tally.decrease('g', 'a', 5), () => tally.set('g', 'a', 5, 6), () => tally.get('g', 'a'), () => tally.delete('g', 'a', 'b')]) {
    await assert.rejects(call, { reason: 'invalid_request', definite: true, message: /options/ })
  }
  await assert.rejects(tally.confirmHold('g', 'h', 1200), { reason: 'invalid_request', message: /counters/ })
  await assert.rejects(tally.contribute('g', 'ms', { user: 'ann', keep: 'lowest' }), { reason: 'invalid_request', message: /keep needs a value/ })
  assert.throws(() => tally.watch('g'), /callback/)
  assert.throws(() => tally.watchPrefix('g'), /callback/)
  assert.throws(() => tally.watchPrefix(undefined, () => {}), { reason: 'invalid_group' })
})

test('an undefined amount or bound is refused, and a call without an amount means 1', async (t) => {
  const node = await FakeNode.start(t, [], problem('forbidden', { status: 403 }))
  const tally = /** @type {any} */ (client(t, node))
  const one = { groupID: 'g', key: 'a', value: 1 }
  for (const name of ['value', 'min', 'max']) {
    const unset = { [name]: undefined }
    const many = { groupID: 'g', ...(name === 'value' ? { counters: { a: undefined } } : { counters: { a: 1 }, ...unset }) }
    const calls = [
      ...['increase', 'decrease', 'contribute', 'increaseContribution'].flatMap((op) => [() => tally[op]('g', 'a', unset), () => tally.batch([{ op, group: 'g', key: 'a', ...unset }])]),
      ...['increase', 'decrease'].flatMap((op) => [() => tally[`${op}GroupCounter`]({ ...one, ...unset }), () => tally[`${op}GroupCounters`](many)]),
      ...['increase', 'decrease', 'contribute', 'increase-contribution'].map((op) => () => tally.batchGroupCounters({ operations: [{ op, ...many }] })),
      () => new Promise((_, failed) => tally.keepContribution('g', 'a', { ...unset, failed })),
    ]
    for (const call of calls) await assert.rejects(call, { reason: 'invalid_value', definite: true, message: new RegExp(`${name}.* is undefined`) })
  }
  await assert.rejects(tally.set('g', 'a', undefined), { reason: 'invalid_value' })
  await assert.rejects(tally.increase('g', 'a', { ttl: undefined }), { reason: 'forbidden' })
  assert.deepEqual(node.received.map(({ body }) => body), [{ counters: { a: '1' } }])
})

test('events that do not exist are refused, with those that do', () => {
  const tally = /** @type {any} */ (connect('http://127.0.0.1:1'))
  for (const name of ['onGroupCounterChanged', undefined]) {
    for (const call of [() => tally.on(name, () => {}), () => tally.off(name, () => {})]) assert.throws(call, /GROUP_COUNTER_UPDATED \('onGroupCounterUpdated'\)/)
  }
})

for (const count of [1, 3]) {
  test(`an application learns at once that ${count === 1 ? 'its node' : 'no node'} can be reached, and when one is back`, async (t) => {
    const node = await FakeNode.start(t, [], json({ group: 'g', revision: 1, modRevision: 1, counters: { a: '1' } }))
    let up = false
    const tally = connect(Array.from({ length: count }, (_, i) => `${node.url}/${i}`), {
      ...patient,
      fetch: (url, init) => (up ? fetch(url, init) : Promise.reject(new TypeError('Failed to fetch'))),
    })
    tally.setLogLevel(4)
    t.after(() => tally.destroy())
    /** @type {unknown[]} */
    const heard = []
    tally.on('netStateChange', ({ data }) => heard.push(data.state === 'disconnected' ? [data.state, data.error.reason] : data.state))
    const reads = Promise.all([1, 2, 3].map(() => tally.get('g')))
    await until(() => heard.length === 1)
    up = true
    assert.deepEqual(await reads, [{ a: 1 }, { a: 1 }, { a: 1 }])
    assert.deepEqual(heard, [['disconnected', 'unreachable'], 'connected'])
  })
}

for (const count of [1, 3]) {
  test(`a node without a quorum does not count as connected, among ${count} endpoints`, async (t) => {
    let quorum = false
    const answers = [problem('no_leader', { status: 503 }), json({ group: 'g', revision: 1, modRevision: 1, counters: { a: '1' } })]
    const node = await FakeNode.start(t, [], (request, response) => answers[Number(quorum)](request, response))
    const tally = connect(Array.from({ length: count }, (_, i) => `${node.url}/${i}`), {
      ...patient,
      fetch: (url, init) => (url.startsWith(`${node.url}/0`) ? fetch(url, init) : Promise.reject(new TypeError('Failed to fetch'))),
    })
    tally.setLogLevel(4)
    t.after(() => tally.destroy())
    /** @type {unknown[]} */
    const heard = []
    tally.on('netStateChange', ({ data }) => heard.push(data.state))
    const read = tally.get('g')
    await until(() => node.received.length >= 4)
    assert.deepEqual(heard, ['disconnected'])
    quorum = true
    assert.deepEqual([await read, heard], [{ a: 1 }, ['disconnected', 'connected']])
  })
}

test('a redirect is not followed', async (t) => {
  const node = await FakeNode.start(t, [(_, response) => response.writeHead(302, { Location: '/elsewhere' }).end(), json({ group: 'g', revision: 1, counters: { a: '1' } })])
  await client(t, node).increase('g', 'a')
  assert.deepEqual(node.received.map(({ url }) => url), Array(2).fill('/v1/groups/g/increase?int64=string'))
})

test('lists have all pages', async (t) => {
  const expires = '2027-01-01T00:00:00.000Z'
  const node = await FakeNode.start(t, [
    json({ revision: 9, groups: [{ group: 'a', size: 1, modRevision: 3 }], next: 'x=' }),
    json({ revision: 9, groups: [{ group: 'b', size: 1, modRevision: 4 }] }),
    json({ revision: 9, groups: [{ group: 'a', size: 1, modRevision: 3, counters: { k: '9007199254740993' } }] }),
    json({ group: 'g', revision: 9, holds: [{ hold: 'h', key: 'k', value: '-2', expires }], next: 'y' }),
    json({ group: 'g', revision: 9, holds: [] }),
  ])
  const tally = client(t, node)
  assert.deepEqual(await all(tally.groups()), [{ group: 'a', size: 1, modRevision: 3 }, { group: 'b', size: 1, modRevision: 4 }])
  assert.deepEqual(await all(tally.groups('a&b', { counters: true })), [{ group: 'a', size: 1, modRevision: 3, counters: { k: 2n ** 53n + 1n } }])
  assert.deepEqual(await all(tally.holds('g')), [{ hold: 'h', key: 'k', value: -2, expires }])
  assert.deepEqual(node.received.map(({ url }) => url), [
    '/v1/groups?prefix=&counters=false&int64=string&limit=1000',
    '/v1/groups?prefix=&counters=false&int64=string&limit=1000&cursor=x%3D',
    '/v1/groups?prefix=a%26b&counters=true&int64=string&limit=1000',
    '/v1/groups/g/holds?int64=string&limit=1000',
    '/v1/groups/g/holds?int64=string&limit=1000&cursor=y',
  ])
})

/** @template T @param {AsyncIterable<T>} list */
async function all(list) {
  const items = []
  for await (const item of list) items.push(item)
  return items
}

test('a change out of bounds says which counter it was', async (t) => {
  const node = await FakeNode.start(t, [], problem('out_of_bounds', { status: 409, revision: 9, key: 'a', value: '1', expires: '2030-01-01T00:00:00.000Z' }))
  await assert.rejects(client(t, node).decrease('g', 'a', { value: 2, min: 0 }), { reason: 'out_of_bounds', definite: true, key: 'a', value: 1, expires: '2030-01-01T00:00:00.000Z' })
})

test('a watch has the state at once, and then once for each message', async (t) => {
  const node = await FakeNode.start(t, [
    json({ cursor: 'c1', events: [reset({ a: '1' })] }),
    stream({ cursor: 'c2', events: [increased('a', '2'), increased('b', '1')] }, { cursor: 'c3', events: [{ type: 'delete', revision: 3, group: 'g', key: 'a', expired: true, timeMs: 1 }] }),
  ], silence)
  const tally = client(t, node)
  /** @type {unknown[][]} */
  const heard = []
  const stop = tally.watch('g', (...update) => heard.push(update))
  await until(() => heard.length === 3)
  assert.deepEqual(heard, [
    [{ a: 1 }, []],
    [{ a: 2, b: 1 }, [{ key: 'a', value: 2 }, { key: 'b', value: 1 }]],
    [{ b: 1 }, [{ key: 'a', value: undefined, expired: true }]],
  ])

  /** @type {unknown[][]} */
  const second = []
  const stopSecond = tally.watch('g', (...update) => second.push(update))
  await until(() => second.length === 1)
  assert.deepEqual(second, [[{ b: 1 }, []]])
  assert.equal(node.received.length, 2)
  stopSecond()
  stopSecond() // does not end the first watch
  assert.equal((await tally.joinGroup({ groupID: 'g' })).data.status, 'AlreadyInGroup')
  stop()
})

test('a watch that is refused says so and ends', async (t) => {
  const node = await FakeNode.start(t, [], problem('forbidden', { status: 403 }))
  const error = await new Promise((resolve) => client(t, node).watch('g', assert.fail, resolve))
  assert.equal(error.reason, 'forbidden')
})
