// Tests the shared watch when nodes and connections fail.

import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { assemble } from '../src/client.js'
import { TIM } from '../src/index.js'
import { FakeNode, json, problem, reset, silence, stream, until } from './fakenode.js'

/** @param {string} group @param {Record<string, string>} counters */
const state = (group, counters) => ({ type: 'reset', group, revision: 1, counters })
/** @param {string} key @param {string} value */
const changed = (key, value, group = 'g') => ({ type: 'increase', revision: 1, group, key, value, delta: '1', timeMs: 1 })

/**
 * A client with event handlers, and the events that it has received.
 *
 * @param {import('node:test').TestContext} t
 * @param {FakeNode} node
 */
function listener(t, node, options = {}) {
  const tim = TIM.create({ baseURL: node.url, ...options })
  tim.setLogLevel(4)
  t.after(() => tim.destroy())
  /** @type {string[]} */
  const heard = []
  tim.on(TIM.EVENT.GROUP_COUNTER_UPDATED, ({ data }) => heard.push(`${data.groupID}.${data.key}=${data.value}`))
  tim.on(TIM.EVENT.GROUP_COUNTER_DELETED, ({ data }) => heard.push(`${data.groupID}.${data.key} deleted`))
  return { tim, heard }
}

/**
 * Replies to changes and watches of any group. Each stream starts with one event per group.
 *
 * @type {import('./fakenode.js').Answer}
 */
function watchable(request, response) {
  if (request.url.startsWith('/v1/groups')) return json({ group: request.url.split('/')[3], revision: 1, counters: { a: '1' } })(request, response)
  const groups = request.body.groups.map((/** @type {{group: string}} */ { group }) => group)
  if (request.url.includes('wait=')) json({ cursor: 'c', events: groups.map((/** @type {string} */ group) => state(group, {})) })(request, response)
  else stream({ cursor: 'c', events: groups.map((/** @type {string} */ group) => changed('a', '1', group)) })(request, response)
}

/**
 * The same, but it refuses some groups. As a node does, it names the first of them.
 *
 * @param {(request: import('./fakenode.js').Received) => string[]} refused
 * @returns {import('./fakenode.js').Answer}
 */
function refusing(refused) {
  return (request, response) => {
    const operation = request.body.groups?.findIndex((/** @type {{group: string}} */ { group }) => refused(request).includes(group)) ?? -1
    if (operation < 0) watchable(request, response)
    else problem('forbidden', { status: 403, errorCode: 10007, param: 'Authorization', operation })(request, response)
  }
}

/** @param {FakeNode} node the cursors that it was sent */
const cursors = (node) => node.received.map(({ body }) => body?.cursor)

test('a stream goes on from its cursor wherever it broke', async (t) => {
  const broken = stream({ cursor: 'c2', events: [changed('a', '2')] })
  const node = await FakeNode.start(t, [
    json({ cursor: 'c1', events: [state('g', { a: '1' })] }),
    (request, response) => { broken(request, response); response.write('id: c3\ndata: {"cursor":"c3","eve', () => response.destroy()) },
    reset,
    problem('shutting_down', { status: 503, retryAfter: 0 }),
    stream({ cursor: 'c3', events: [changed('a', '3'), changed('b', '1')] }),
  ], silence)
  const { tim, heard } = listener(t, node)
  assert.deepEqual((await tim.joinGroup({ groupID: 'g' })).data, { status: TIM.TYPES.JOIN_STATUS_SUCCESS, group: { groupID: 'g' } })
  await until(() => heard.length === 3)
  assert.deepEqual(heard, ['g.a=2', 'g.a=3', 'g.b=1'])
  assert.deepEqual(cursors(node), [undefined, 'c1', 'c2', 'c2', 'c2'])
  const [first, second] = node.received
  assert.deepEqual([first.method, first.url, first.body.groups], ['POST', '/v1/watch?int64=string&wait=0ms', [{ group: 'g' }]])
  assert.deepEqual([second.method, second.url, second.headers.accept], ['POST', '/v1/watch?int64=string', 'text/event-stream'])
})

test('what is sent in pieces and with letters cut in two is understood', async (t) => {
  const bytes = Buffer.from(`id: c2\ndata: ${JSON.stringify({ cursor: 'c2', events: [changed('ключ', '5')] })}\n\n`)
  const node = await FakeNode.start(t, [json({ cursor: 'c1', events: [state('g', {})] }), async (_, response) => {
    response.writeHead(200, { 'Content-Type': 'text/event-stream' })
    for (const byte of bytes) await new Promise((resolve) => response.write(Buffer.of(byte), resolve))
  }])
  const { tim, heard } = listener(t, node)
  await tim.joinGroup({ groupID: 'g' })
  await until(() => heard.length === 1)
  assert.deepEqual(heard, ['g.ключ=5'])
})

test('a group that is refused is nothing to the others', async (t) => {
  const node = await FakeNode.start(t, [], refusing(() => ['bad']))
  const { tim, heard } = listener(t, node)
  const joins = await Promise.allSettled(['one', 'bad', 'two'].map((groupID) => tim.joinGroup({ groupID })))
  assert.deepEqual(joins.map(({ status }) => status), ['fulfilled', 'rejected', 'fulfilled'])
  assert.equal(/** @type {any} */ (joins[1]).reason.code, 10007)
  await until(() => heard.includes('one.a=1') && heard.includes('two.a=1'))
  await assert.rejects(tim.joinGroup({ groupID: 'bad' }), { code: 10007 })
})

for (const form of /** @type {const} */ (['stream', 'poll'])) {
  test(`a group that a new token does not allow ends alone (${form})`, async (t) => {
    const node = await FakeNode.start(t, [], refusing(({ headers }) => (headers.authorization === 'Bearer narrow' ? ['bad', 'worse'] : [])))
    const { tim } = listener(t, node, { userID: 'ann', token: 'wide', watch: form })
    /** @type {Record<string, number>} */
    const heard = {}
    /** @type {string[]} */
    const refused = []
    for (const group of ['one', 'bad', 'two', 'worse']) {
      tim.watch(group, () => { heard[group] = (heard[group] ?? 0) + 1 }, (error) => refused.push(`${group}: ${error.reason}`))
    }
    await until(() => Object.keys(heard).length === 4)
    await tim.login({ userID: 'ann', userSig: 'narrow' })
    await until(() => refused.length === 2)
    const before = { ...heard }
    await tim.joinGroup({ groupID: 'three' })
    await assert.rejects(tim.joinGroup({ groupID: 'bad' }), { reason: 'forbidden' })
    await until(() => heard.one > before.one && heard.two > before.two)
    assert.deepEqual(refused, ['bad: forbidden', 'worse: forbidden'])
    assert.deepEqual([heard.bad, heard.worse], [before.bad, before.worse])
  })
}

test('a group that is watched again after a refusal has its counters', async (t) => {
  const node = await FakeNode.start(t, [], (request, response) => {
    if (request.headers.authorization === 'Bearer narrow') return refusing(() => ['g'])(request, response)
    if (!request.url.includes('wait=')) return silence(request, response)
    // Nodes send no state for a group that the cursor includes.
    json({ cursor: 'c', events: request.body.cursor ? [] : [state('g', { a: '7' })] })(request, response)
  })
  const { tim } = listener(t, node, { userID: 'ann', token: 'wide' })
  const counters = await new Promise((resolve, reject) => {
    tim.watch('g', () => tim.login({ userID: 'ann', userSig: 'narrow' }), () => {
      tim.login({ userID: 'ann', userSig: 'wide' })
      tim.watch('g', resolve, reject)
    })
  })
  assert.deepEqual(counters, { a: 7 })
})

test('a group of a call that may not be watched is tried once for each user', async (t) => {
  const node = await FakeNode.start(t, [], refusing(({ headers }) => (headers.authorization === 'Bearer wide' ? [] : ['g'])))
  const { tim, heard } = listener(t, node, { userID: 'ann', token: 'narrow' })
  for (let i = 0; i < 10; i++) await tim.increaseGroupCounter({ groupID: 'g', key: 'a', value: 1 })
  assert.equal(node.received.filter(({ url }) => url.startsWith('/v1/watch')).length, 1)
  await tim.login({ userID: 'ann', userSig: 'wide' })
  await until(() => heard.includes('g.a=1'))
})

test('quitting a group does not end a watch of it', async (t) => {
  const node = await FakeNode.start(t, [], watchable)
  const { tim } = listener(t, node)
  let calls = 0
  const stop = tim.watch('g', () => calls++)
  await tim.joinGroup({ groupID: 'g' })
  await tim.quitGroup('g')
  const before = calls
  await tim.joinGroup({ groupID: 'other' }) // connects anew
  await until(() => calls > before)
  stop()
})

test('a callback that throws harms nobody', async (t) => {
  const node = await FakeNode.start(t, [], watchable)
  const { tim } = listener(t, node)
  await tim.joinGroup({ groupID: 'g' })
  let calls = 0
  // If an error was not caught, it would end the process.
  tim.watch('g', () => {
    calls++
    throw new Error('no')
  })
  await until(() => calls > 0)
  await new Promise((resolve) => setImmediate(resolve))
})

test('a refused token refuses all groups at once', async (t) => {
  const node = await FakeNode.start(t, [], problem('unauthenticated', { status: 401 }))
  const { tim } = listener(t, node)
  const joins = await Promise.allSettled(Array.from({ length: 50 }, (_, i) => tim.joinGroup({ groupID: `g${i}` })))
  assert.ok(joins.every((join) => join.status === 'rejected' && join.reason.code === 60004))
  assert.ok(node.received.length <= 2, `${node.received.length} requests`)
})

test('a stream that is held back gives way to long polls', async (t) => {
  let polls = 0
  let streams = 0
  const node = await FakeNode.start(t, [], (request, response) => {
    if (request.headers.accept === 'text/event-stream') return void streams++ // held back
    if (request.url.includes('wait=0ms')) return json({ cursor: '0', events: [state('g', {})] })(request, response)
    polls++
    assert.equal(request.body.cursor, String(polls - 1))
    if (polls <= 30) json({ cursor: String(polls), events: [changed('a', String(polls))] })(request, response)
  })
  const { tim, heard } = listener(t, node, { attemptTimeout: 50 })
  await tim.joinGroup({ groupID: 'g' })
  await until(() => heard.length === 30)
  assert.deepEqual(heard, Array.from({ length: 30 }, (_, i) => `g.a=${i + 1}`))
  assert.ok(streams <= 2, `${streams} streams were tried`)
})

test('long polls alone, where the client asks for them', async (t) => {
  const node = await FakeNode.start(t, [
    json({ cursor: 'c1', events: [state('g', {})] }),
    json({ cursor: 'c2', events: [changed('a', '1')] }),
    json({ cursor: 'c3', events: [] }),
    reset,
    json({ cursor: 'c4', events: [changed('a', '2')] }),
  ], silence)
  const { tim, heard } = listener(t, node, { watch: 'poll' })
  await tim.joinGroup({ groupID: 'g' })
  await until(() => heard.length === 2)
  assert.deepEqual(cursors(node).slice(0, 5), [undefined, 'c1', 'c2', 'c3', 'c3'])
  assert.ok(node.received.slice(1).every(({ url, headers }) => url.replace(/wait=7\d{3}ms/, 'wait=8000ms') === '/v1/watch?int64=string&wait=8000ms' && headers.accept !== 'text/event-stream'))
})

test('a cursor that is refused is given up, and the state tells what was missed', async (t) => {
  const node = await FakeNode.start(t, [
    json({ cursor: 'c1', events: [state('g', { a: '1', b: '2', c: '3' })] }),
    problem('invalid_request', { status: 400, param: 'cursor' }),
    stream({ cursor: 'd1', events: [state('g', { a: '1', b: '7' })] }),
  ], silence)
  const { tim, heard } = listener(t, node)
  await tim.joinGroup({ groupID: 'g' })
  await until(() => heard.length === 2)
  assert.deepEqual(heard, ['g.b=7', 'g.c deleted'])
  assert.deepEqual(cursors(node), [undefined, 'c1', undefined])
})

test('one connection for all groups, made anew from the same cursor when they change', async (t) => {
  const node = await FakeNode.start(t, [], (request, response) => {
    const groups = request.body.groups.map((/** @type {any} */ each) => each.group)
    const fresh = groups.filter((/** @type {string} */ group) => !String(request.body.cursor).split(',').includes(group))
    if (request.url.includes('wait=0ms')) json({ cursor: groups.join(), events: fresh.map((/** @type {string} */ group) => state(group, {})) })(request, response)
    else stream({ cursor: groups.join(), events: [] })(request, response)
  })
  const { tim } = listener(t, node)
  await tim.joinGroup({ groupID: 'a' })
  await tim.joinGroup({ groupID: 'b' })
  assert.equal((await tim.joinGroup({ groupID: 'b' })).data.status, TIM.TYPES.JOIN_STATUS_ALREADY_IN_GROUP)
  await tim.quitGroup('a')
  const streamed = (/** @type {string} */ groups) => node.received.some(({ headers, body }) => headers.accept === 'text/event-stream' && body.cursor && JSON.stringify(body.groups) === groups)
  await until(() => streamed('[{"group":"b"}]'))
  const second = node.received.find(({ body }) => body.groups.length === 2)
  assert.equal(second?.body.cursor, 'a')
})

test('a change waits for the watch that is to show it', async (t) => {
  const node = await FakeNode.start(t, [], (request, response) => {
    if (request.url.startsWith('/v1/groups')) return json({ group: 'g', revision: 2, counters: { a: '1' } })(request, response)
    if (request.url.includes('wait=0ms')) return setTimeout(() => json({ cursor: 'c1', events: [state('g', {})] })(request, response), 50)
    stream({ cursor: 'c2', events: [changed('a', '1')] })(request, response)
  })
  const { tim, heard } = listener(t, node)
  await tim.increaseGroupCounter({ groupID: 'g', key: 'a', value: 1 })
  assert.ok(node.received[0].url.startsWith('/v1/watch') && node.received.some(({ url }) => url.startsWith('/v1/groups')))
  await until(() => heard.length === 1)
  assert.deepEqual(heard, ['g.a=1'])
})

test('groups of earlier calls are watched once somebody listens, and no longer than that', async (t) => {
  const node = await FakeNode.start(t, [], (request, response) => {
    if (request.url.startsWith('/v1/groups')) return json({ group: 'g', revision: 2, counters: { a: '1' } })(request, response)
    if (request.url.includes('wait=0ms')) return json({ cursor: 'c1', events: [state('g', {})] })(request, response)
    response.on('close', () => ended++)
    stream({ cursor: 'c2', events: [changed('a', '2')] })(request, response)
  })
  let ended = 0
  let heard = 0
  const tim = TIM.create({ baseURL: node.url })
  t.after(() => tim.destroy())
  await tim.increaseGroupCounter({ groupID: 'g', key: 'a', value: 1 })
  assert.equal(node.received.length, 1)
  const handler = () => heard++
  tim.on(TIM.EVENT.GROUP_COUNTER_UPDATED, handler)
  await until(() => heard === 1)
  tim.off(TIM.EVENT.GROUP_COUNTER_UPDATED, handler)
  await until(() => ended === 1)
})

test('a join that takes too long or is given up is undone', async (t) => {
  const node = await FakeNode.start(t, [], silence)
  const tim = TIM.create({ baseURL: node.url, attemptTimeout: 50 })
  t.after(() => tim.destroy())
  await assert.rejects(tim.joinGroup({ groupID: 'g', timeout: 100 }), { code: 2801, reason: 'timeout' })
  const end = new AbortController()
  const join = tim.joinGroup({ groupID: 'g', signal: end.signal })
  end.abort()
  await assert.rejects(join, { name: 'AbortError', reason: 'aborted' })
  node.otherwise = json({ cursor: 'c', events: [] })
  assert.equal((await tim.joinGroup({ groupID: 'g' })).data.status, TIM.TYPES.JOIN_STATUS_SUCCESS)
})

test('a join is repeated when a proxy asks to come back later', async (t) => {
  const later = (/** @type {number} */ status) => (/** @type {any} */ _, /** @type {any} */ response) => response.writeHead(status, { 'Retry-After': '0' }).end('later')
  const node = await FakeNode.start(t, [later(429), later(408), later(404)], watchable)
  const { tim, heard } = listener(t, node)
  await tim.joinGroup({ groupID: 'g' })
  await until(() => heard.length > 0)
})

test('groups that are quit do not delay the joins of others', async (t) => {
  const node = await FakeNode.start(t, [], watchable)
  const { tim } = listener(t, node)
  await Promise.all(['a', 'b'].map((groupID) => tim.joinGroup({ groupID })))
  let admissions = 0
  /** @type {() => void} */
  let answer = () => {}
  node.otherwise = (request, response) => {
    if (!request.url.includes('wait=')) return watchable(request, response)
    admissions++
    answer = () => watchable(request, response)
  }
  const join = tim.joinGroup({ groupID: 'c' })
  await until(() => admissions === 1)
  await tim.quitGroup('a')
  answer()
  await join
  assert.equal(admissions, 1)
})

test('a join after a quit is not undone by the join before it', async (t) => {
  const node = await FakeNode.start(t, [], silence)
  const tim = TIM.create({ baseURL: node.url })
  t.after(() => tim.destroy())
  const first = assert.rejects(tim.joinGroup({ groupID: 'g' }), { reason: 'aborted' })
  await tim.quitGroup('g')
  const second = tim.joinGroup({ groupID: 'g' })
  await first
  node.otherwise = json({ cursor: 'c', events: [state('g', {})] })
  assert.equal((await second).data.status, TIM.TYPES.JOIN_STATUS_SUCCESS)
})

for (const called of [false, true]) {
  test(`an aborted join ends neither the next join nor its events${called ? ', nor those of earlier calls' : ''}`, async (t) => {
    const node = await FakeNode.start(t, [], watchable)
    const { tim, heard } = listener(t, node)
    if (called) await tim.increaseGroupCounter({ groupID: 'g', key: 'a', value: 1 })
    const unmounted = new AbortController()
    const first = assert.rejects(tim.joinGroup({ groupID: 'g', signal: unmounted.signal }), { name: 'AbortError' })
    unmounted.abort()
    if (!called) await tim.joinGroup({ groupID: 'g' })
    await first
    heard.length = 0
    await tim.joinGroup({ groupID: 'other' }) // connects anew
    await until(() => heard.includes('g.a=1'))
  })
}

test('a join beyond the limit leaves nothing behind', async (t) => {
  const node = await FakeNode.start(t, [], watchable)
  const { tim } = listener(t, node)
  await Promise.all(Array.from({ length: 1000 }, (_, i) => tim.joinGroup({ groupID: `g${i}` })))
  const { signal } = new AbortController()
  await assert.rejects(tim.joinGroup({ groupID: 'g', signal }), { reason: 'invalid_request' })
  assert.deepEqual(getEventListeners(signal, 'abort'), [])
})

test('changes are sent while groups cannot be watched, and only the first waits', async (t) => {
  const node = await FakeNode.start(t, [], (request, response) => {
    if (request.url.startsWith('/v1/watch')) problem('too_many_watchers', { status: 503, retryAfter: 1 })(request, response)
    else watchable(request, response)
  })
  const { tim } = listener(t, node)
  await tim.increaseGroupCounter({ groupID: 'g', key: 'a', value: 1, timeout: 4000 }).catch(() => {})
  assert.ok(node.received.some(({ url }) => url.startsWith('/v1/groups')))
  // If each change waited for the watch, the test would time out.
  for (let i = 0; i < 20; i++) await tim.increaseGroupCounter({ groupID: `g${i}`, key: 'a', value: 1 })
})

test('calls leave nothing behind while groups cannot be watched', async (t) => {
  const node = await FakeNode.start(t, [], silence)
  const { session, following } = assemble({ baseURL: node.url })
  t.after(() => session.destroy())
  session.events.on(TIM.EVENT.GROUP_COUNTER_UPDATED, () => {})
  following.handlersChanged()
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc')
  collect()
  const before = process.memoryUsage().heapUsed
  for (let i = 0; i < 200_000; i++) following.called(['g'])
  await until(() => node.received.length > 0)
  collect()
  const left = process.memoryUsage().heapUsed - before
  assert.ok(left < 20e6, `${left} bytes are left`)
})

test('quitting in a handler ends what it hears of the group at once', async (t) => {
  const node = await FakeNode.start(t, [
    json({ cursor: 'c1', events: [state('g', {})] }),
    stream({ cursor: 'c2', events: [changed('a', '1'), changed('b', '1')] }),
  ], silence)
  const { tim, heard } = listener(t, node)
  tim.on(TIM.EVENT.GROUP_COUNTER_UPDATED, ({ data }) => void tim.quitGroup(data.groupID))
  await tim.joinGroup({ groupID: 'g' })
  await until(() => heard.length > 0)
  assert.deepEqual(heard, ['g.a=1'])
})

test('a token that counts no longer is told once, and the next goes on from the cursor', async (t) => {
  const body = { type: 'urn:tally:error:unauthenticated', code: 'unauthenticated', status: 401, definite: true }
  const node = await FakeNode.start(t, [
    json({ cursor: 'c1', events: [state('g', {})] }),
    (_, response) => response.writeHead(200, { 'Content-Type': 'text/event-stream' }).end(`id: c2\ndata: ${JSON.stringify({ cursor: 'c2', events: [changed('a', '1')] })}\n\nevent: expired\ndata: ${JSON.stringify(body)}\n\n`),
  ], stream({ cursor: 'c3', events: [changed('a', '2')] }))
  const { tim, heard } = listener(t, node, { userID: 'ann', token: 'old' })
  /** @type {unknown[]} */
  const kicked = []
  tim.on(TIM.EVENT.KICKED_OUT, ({ data }) => {
    kicked.push(data.type)
    assert.equal(node.received.length, 2)
    void tim.login({ userID: 'ann', userSig: 'new' })
  })
  await tim.joinGroup({ groupID: 'g' })
  await until(() => heard.length === 2)
  assert.deepEqual(heard, ['g.a=1', 'g.a=2'])
  assert.deepEqual(kicked, [TIM.TYPES.KICKED_OUT_USERSIG_EXPIRED])
  assert.deepEqual([node.received[2].headers.authorization, node.received[2].body.cursor], ['Bearer new', 'c2'])
})

test('another user connects anew', async (t) => {
  const node = await FakeNode.start(t, [json({ cursor: 'c1', events: [state('g', {})] })], stream({ cursor: 'c2', events: [] }))
  const { tim } = listener(t, node, { userID: 'ann' })
  await tim.joinGroup({ groupID: 'g' })
  await until(() => node.received.length === 2)
  const ready = new Promise((resolve) => tim.on(TIM.EVENT.SDK_READY, resolve))
  const { data } = await tim.login({ userID: 'bob', userSig: 't0ken' })
  assert.deepEqual(data, { actionStatus: 'OK', errorCode: 0, errorInfo: '', userID: 'bob', repeatLogin: false })
  assert.deepEqual(await ready, { name: 'sdkStateReady', data: { userID: 'bob' } })
  await until(() => node.received.length === 3)
  assert.deepEqual(node.received.map(({ headers }) => [headers['x-tally-user'], headers.authorization]), [['ann', undefined], ['ann', undefined], ['bob', 'Bearer t0ken']])
  assert.equal(tim.isReady(), true)
  await tim.logout()
  assert.equal(tim.isReady(), false)
  await assert.rejects(tim.getGroupCounters({ groupID: 'g' }), { code: 2999 })
})

for (const form of /** @type {const} */ (['stream', 'poll'])) {
  test(`a ${form} is hung up when nobody wants it any more, also after garbage was collected`, async (t) => {
    // Garbage collection can make Node's fetch lose its signal, so that an abort closes nothing.
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc')
    let called = false
    let hungUp = false
    const node = await FakeNode.start(t, [json({ cursor: 'c1', events: [state('g', { a: '1' })] }), (request, response) => {
      called = true
      response.on('close', () => { hungUp = true })
      if (form === 'stream') stream({ cursor: 'c2', events: [changed('a', '2')] })(request, response)
    }])
    const { tim, heard } = listener(t, node, { watch: form, attemptTimeout: 15_000 })
    await tim.joinGroup({ groupID: 'g' })
    await until(() => called && (form === 'poll' || heard.length === 1))
    for (let i = 0; i < 10; i++) {
      collect()
      await new Promise((resolve) => setImmediate(resolve))
    }
    await tim.destroy()
    await until(() => hungUp)
  })
}

test('a watch that another callback has ended is not called again', async (t) => {
  const node = await FakeNode.start(t, [json({ cursor: 'c', events: [{ type: 'reset', group: 'g', revision: 1, counters: {} }] })], stream())
  const tally = TIM.connect(node.url)
  t.after(() => tally.destroy())
  /** @type {string[]} */
  const called = []
  tally.watch('g', () => {
    called.push('first')
    stopSecond()
  })
  const stopSecond = tally.watch('g', () => called.push('second'))
  await until(() => called.length > 0)
  assert.deepEqual(called, ['first'])
})

for (const end of /** @type {const} */ (['destroy', 'logout'])) {
  test(`no callback is called after ${end}`, async (t) => {
    const node = await FakeNode.start(t, [json({ cursor: 'c', events: [{ type: 'reset', group: 'g', revision: 1, counters: { a: '1' } }] })], stream())
    const tally = TIM.connect(node.url)
    t.after(() => tally.destroy())
    /** @type {unknown[]} */
    const late = []
    tally.watch('g', () => void tally[end]())
    tally.watch('g', (counters) => late.push(counters))
    await until(() => !tally.isReady())
    assert.deepEqual(late, [])
  })
}

test('a long poll works with the longest attemptTimeout', async (t) => {
  const timers = t.mock.method(globalThis, 'setTimeout')
  const node = await FakeNode.start(t, [json({ cursor: 'c', events: [] })], () => {})
  const tally = TIM.connect(node.url, { watch: 'poll', attemptTimeout: 2 ** 31 - 1 })
  t.after(() => tally.destroy())
  await tally.joinGroup({ groupID: 'g' })
  await until(() => node.received.length > 1)
  // Longer timers fire at once.
  assert.deepEqual(timers.mock.calls.map((call) => Number(call.arguments[1])).filter((ms) => ms >= 2 ** 31), [])
})
