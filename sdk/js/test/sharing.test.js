// Concurrent changes of a service share bulks. The tests run in virtual time.

import assert from 'node:assert/strict'
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { connect } from '../src/index.js'
import { down, refusal, silent, virtualTime } from './simulation.js'

// So many requests are in progress before calls wait.
const ALONE = 4
const TRIP_MS = 2
const range = (/** @type {number} */ length) => [...Array(length).keys()]
const problemOf = (/** @type {string} */ code, /** @type {number} */ status) => ({ type: `urn:tally:error:${code}`, code, status, definite: true })

/**
 * Returns a client of a node that increases the counter n of groups, once for each key. As for a real
 * node, a batch of one change is another request than that change.
 *
 * @param {import('node:test').TestContext} t
 */
function start(t, options = {}) {
  const pass = virtualTime(t)
  /** @type {Record<string, number>} */
  const values = {}
  const results = new Map()
  const batches = new Set()
  /** @type {(key: string, operations: any[], isBatch: boolean) => any} */
  const apply = (key, [{ group, counters, max }], isBatch) => {
    if (results.has(key) && batches.has(key) !== isBatch) return { error: { ...problemOf('idempotency_key_reused', 422), revision: 1 } }
    if (isBatch) batches.add(key)
    if (max !== undefined) return { error: { ...problemOf('out_of_bounds', 409), revision: 1, operation: 0 } }
    if (!results.has(key)) results.set(key, { revision: 1, results: [{ group, counters: { n: String((values[group] = (values[group] ?? 0) + Number(counters.n))) } }] })
    return results.get(key)
  }
  const node = {
    /** @type {{path: string, body: any, headers: Record<string, string>, atMs: number}[]} */
    requests: [],
    /** @type {(path: string, body: any, answer: () => Response) => Response | Promise<Response>} */
    answer: (_path, _body, answer) => answer(),
    bulks: () => node.requests.filter(({ path }) => path === '/v1/bulk'),
  }
  /** @type {import('../types/index.d.ts').ConnectOptions['fetch']} */
  const fetch = async (url, { body: text, headers }) => {
    const [path, body] = [new URL(url).pathname, JSON.parse(text ?? '{}')]
    node.requests.push({ path, body, headers, atMs: Date.now() })
    await new Promise((resolve) => setTimeout(resolve, TRIP_MS))
    return node.answer(path, body, () => {
      if (path === '/v1/bulk') return Response.json({ results: body.changes.map((/** @type {any} */ change) => apply(change.idempotencyKey, change.operations, true)) })
      const group = path.split('/')[3]
      const isBatch = path === '/v1/batch'
      if (!isBatch && !path.endsWith('/increase')) return Response.json({ group, revision: 1, modRevision: 1, counters: {} })
      const { error, ...reply } = apply(headers['Idempotency-Key'], isBatch ? body.operations : [{ ...body, group }], isBatch)
      return error ? Response.json(error, { status: error.status }) : Response.json(isBatch ? reply : reply.results[0])
    })
  }
  const tally = connect('http://node.test', { token: 'token', fetch, share: true, ...options })
  tally.setLogLevel(4)
  t.after(() => tally.destroy())
  /** @type {(calls: Promise<any>[], ms?: number) => Promise<any[]>} the result or the error of each */
  const all = async (calls, ms = 20_000) => {
    /** @type {any[] | undefined} */
    let outcomes
    void Promise.all(calls.map((call) => call.catch((error) => error))).then((list) => (outcomes = list))
    assert.ok(await pass(ms, () => outcomes), `the calls took more than ${ms} ms`)
    return outcomes ?? []
  }
  const add = (/** @type {number} */ count, group = 'g', more = {}) => range(count).map(() => tally.increase(group, 'n', more))
  return { tally, node, values, all, add, pass }
}

test('a lone change is sent at once, in its own request', async (t) => {
  const { node, all, add } = start(t)
  for (const value of [1, 2, 3]) assert.equal((await all(add(1), TRIP_MS))[0].value, value)
  assert.deepEqual(node.requests.map(({ path }) => path), Array(3).fill('/v1/groups/g/increase'))
})

test('changes that wait share a bulk, and keep their own results', async (t) => {
  const { tally, node, all } = start(t)
  const outcomes = await all(range(600).map((i) => tally.increase(`g${i}`, 'n', { value: i, ...(i % 10 === 9 && { max: 0 }) })), 2 * TRIP_MS)
  assert.deepEqual(outcomes.map((one) => one.reason ?? one.value), range(600).map((i) => (i % 10 === 9 ? 'out_of_bounds' : i)))
  assert.ok(outcomes[9].definite && !('operation' in outcomes[9]))
  assert.deepEqual(node.bulks().map(({ body }) => body.changes.length), [256, 256, 600 - 512 - ALONE])
  assert.equal(node.bulks()[0].headers['Idempotency-Key'], undefined)
})

test('the callers of one bulk share their next request, and one that is slow delays nobody', async (t) => {
  const { tally, node, all } = start(t)
  await all(range(100).map(async (i) => {
    await tally.increase(`g${i}`, 'n')
    if (i < ALONE) return
    if (i === 99) await new Promise((resolve) => setTimeout(resolve, 1000))
    await tally.increase(`g${i}`, 'n')
  }))
  const [first, second] = node.bulks()
  assert.deepEqual(node.bulks().map(({ body }) => body.changes.length), [100 - ALONE, 99 - ALONE])
  assert.ok(second.atMs - first.atMs <= TRIP_MS + 1)
})

test('callers that began alone join the bulks of the others', async (t) => {
  const { tally, node, all } = start(t)
  await all(range(300).map(async (i) => {
    for (const _ of range(10)) await tally.increase(`g${i}`, 'n')
  }))
  const alone = node.requests.length - node.bulks().length
  assert.ok(alone <= 2 * ALONE, `${alone} changes were sent alone`)
})

test('a change that is aborted as soon as it is called is not sent', async (t) => {
  const { node, all, add } = start(t)
  const control = new AbortController()
  const calls = add(2, 'g', { signal: control.signal })
  control.abort()
  assert.deepEqual((await all(calls)).map(({ reason, definite }) => [reason, definite]), Array(2).fill(['aborted', true]))
  assert.deepEqual(node.requests, [])
})

test('a change is sent as it was at its call', async (t) => {
  const { tally, node, all } = start(t)
  const [exclusive, ttl] = [['a'], new Date(2e12)]
  const call = tally.batch([/** @type {any} */ ({ op: 'contribute', group: 'g', key: 'n', user: 'ann', exclusive, ttl, clamp: undefined })])
  exclusive.push('b')
  ttl.setTime(0)
  await all([call])
  assert.deepEqual(node.requests[0].body.operations, [{ op: 'contribute', group: 'g', user: 'ann', counters: { n: '1' }, exclusive: ['a'], ttl: new Date(2e12).toJSON() }])
})

test('a counter can have the name of a built-in property', async (t) => {
  const { tally, node, all } = start(t)
  for (const key of ['toJSON', '__proto__', 'constructor']) {
    const result = { group: 'g', revision: 1, counters: { [key]: '1' } }
    node.answer = (path) => Response.json(path === '/v1/query' ? { revision: 1, results: [result] } : result)
    assert.deepEqual(await all([tally.increase('g', key)]), [{ value: 1 }])
    assert.deepEqual(node.requests.at(-1)?.body.counters, result.counters)
    assert.deepEqual(await all([tally.get('g'), tally.get('g')]), [{ [key]: 1 }, { [key]: 1 }])
  }
})

test('a burst of reads asks for each group once, and encodes each read only a few times', async (t) => {
  const { tally, node, all } = start(t)
  node.answer = (_, { reads }) => Response.json({ revision: 1, results: reads.map((/** @type {any} */ { group }) => ({ group, counters: {} })) })
  const { mock } = t.mock.method(JSON, 'stringify')
  assert.deepEqual(await all(range(2000).map((i) => tally.get(`g${i % 1000}`))), Array(2000).fill({}))
  assert.equal(node.requests.length, 10)
  assert.ok(mock.callCount() < 4 * 2000, `${mock.callCount()} calls of JSON.stringify`)
})

test('with share: false, each call has its own request', async (t) => {
  const { tally, node, all, add } = start(t, { share: false })
  await all([...add(20), ...range(20).map((i) => tally.get(`g${i}`))])
  assert.equal(node.requests.length, 40)
  assert.throws(() => connect('http://node.test', { share: /** @type {any} */ ('no') }), TypeError)
})

test('slow changes do not hold up later calls', async (t) => {
  const { node, all, add, pass, values } = start(t)
  node.answer = (_, body, answer) => (JSON.stringify(body).includes('slow') ? silent(/** @type {any} */ ({})) : answer())
  for (const round of [1, 2]) {
    for (const call of add(3 * ALONE, 'slow')) call.catch(() => {})
    await pass(100)
    await all(add(20), 20)
    assert.equal(values.g, 20 * round)
  }
})

for (const [when, afterMs] of Object.entries({ queued: 1, sent: TRIP_MS + 1 })) {
  test(`a change that is aborted when it is ${when} leaves the others alone`, async (t) => {
    const { all, add, values } = start(t)
    const control = new AbortController()
    setTimeout(() => control.abort(), afterMs)
    const outcomes = await all([...add(20), ...add(1, 'h', { signal: control.signal })])
    assert.deepEqual([outcomes[20].reason, outcomes[20].definite], when === 'queued' ? ['aborted', true] : ['outcome_unknown', false])
    assert.deepEqual(values, when === 'queued' ? { g: 20 } : { g: 20, h: 1 })
  })
}

test('the key of an unknown outcome settles it, whether or not the change was in a bulk', async (t) => {
  const { tally, all, add, values } = start(t)
  const errors = []
  for (const afterMs of [1, TRIP_MS + 1]) {
    const controls = range(20).map(() => new AbortController())
    setTimeout(() => controls.forEach((control) => control.abort()), afterMs)
    const outcomes = await all(controls.flatMap(({ signal }) => add(1, 'g', { signal })))
    errors.push(...outcomes.filter(({ reason }) => reason === 'outcome_unknown'))
  }
  assert.equal(errors.length, 20)
  const outcomes = await all(errors.reverse().map(({ idempotencyKey }) => tally.increase('g', 'n', { idempotencyKey })))
  assert.deepEqual(outcomes.filter(({ reason }) => reason), [])
  assert.equal(values.g, ALONE + 20)
})

test('a change that leaves a bulk tells the node how much time is left', async (t) => {
  const { node, all, add } = start(t)
  node.answer = async (path, body, answer) => {
    if (path !== '/v1/bulk') return answer()
    await new Promise((resolve) => setTimeout(resolve, 600))
    return Response.json({ results: body.changes.map(() => ({ error: problemOf('overloaded', 503) })) })
  }
  await all(add(20, 'g', { timeout: 1000 }))
  assert.equal(node.requests.at(-1)?.headers['X-Tally-Timeout'], `${Math.floor(0.9 * (1000 - 600 - 2 * TRIP_MS))}ms`)
})

test('changes that a busy node has refused wait for its Retry-After', async (t) => {
  const { node, all, add, values } = start(t)
  const busy = { error: problemOf('overloaded', 503), retryAfter: 1, busy: true }
  const busyUntilMs = Date.now() + 1000
  node.answer = (path, body, answer) => {
    const isRefused = path === '/v1/bulk' && Date.now() < busyUntilMs
    return isRefused ? Response.json({ results: body.changes.map(() => busy) }) : answer()
  }
  await all(add(200), 5000)
  assert.equal(values.g, 200)
  assert.equal(node.requests.filter(({ atMs }) => atMs < busyUntilMs).length, ALONE + 1)
})

test('only changes with similar time limits share a bulk', async (t) => {
  const { node, all, add } = start(t)
  await all([...add(20), ...add(20, 'hurried', { timeout: 200 })])
  const limits = node.bulks().map(({ body, headers }) => [body.changes.length, body.changes[0].operations[0].group, headers['X-Tally-Timeout']])
  assert.deepEqual(limits, [[16, 'g', '4500ms'], [16, 'hurried', '178ms']])
})

/** @type {Record<string, [(body: any, answer: () => Response) => Response | Promise<Response>, number]>} a reply, and the bulks of two rounds */
const failures = {
  'an older node': [() => refusal('route_not_found', 404), 1],
  'a proxy that forbids the path': [() => new Response('no', { status: 403 }), 1],
  'a bulk that is too large': [() => refusal('body_too_large', 413), 2],
  'changes that must wait': [({ changes }) => Response.json({ results: changes.map(() => ({ error: problemOf('overloaded', 503), retryAfter: 1 })) }), 2],
  'a lost reply': [(_, answer) => answer() && down(/** @type {any} */ ({})), 2],
  'missing results': [(_, answer) => answer() && Response.json({ results: [] }), 2],
}
for (const [name, [reply, bulks]] of Object.entries(failures)) {
  test(`after ${name}, each change is repeated and counts once`, async (t) => {
    const { node, all, add, values } = start(t)
    const failed = new Set()
    node.answer = (path, body, answer) => {
      const isRetry = path === '/v1/bulk' && JSON.stringify([...failed]).includes(body.changes[0].idempotencyKey)
      if (path !== '/v1/bulk' || isRetry) return answer()
      failed.add(body)
      return reply(body, answer)
    }
    const outcomes = [...await all(add(20), 200), ...await all(add(20), 200)]
    assert.deepEqual(outcomes.map(({ value }) => value).sort((a, b) => a - b), range(40).map((i) => i + 1))
    assert.deepEqual([values.g, failed.size], [40, bulks])
  })
}

test('changes go alone if a proxy breaks every bulk', async (t) => {
  const { node, all, add, values } = start(t)
  node.answer = (path, _, answer) => (path === '/v1/bulk' ? new Response('', { status: 502 }) : answer())
  for (const _ of range(5)) await all(add(20))
  const bulks = node.bulks().length
  await all(add(20))
  assert.deepEqual([values.g, node.bulks().length], [120, bulks])
})

test('a change that was applied alone gets its result when its retry is in a bulk', async (t) => {
  const { node, all, add, values } = start(t)
  t.mock.method(Math, 'random', () => 0) // all retries begin together
  const electedMs = Date.now() + 500
  node.answer = async (_path, _body, answer) => {
    const response = answer()
    if (Date.now() >= electedMs) return response
    await new Promise((resolve) => setTimeout(resolve, electedMs - Date.now()))
    return down(/** @type {any} */ ({}))
  }
  const results = await all(range(10).map((i) => new Promise((resolve) => setTimeout(() => resolve(add(1)[0]), 20 * i))))
  assert.ok(JSON.stringify(node.bulks()).includes(node.requests[9].headers['Idempotency-Key']))
  assert.deepEqual([results, values], [range(10).map((i) => ({ value: i + 1 })), { g: 10 }])
})

for (const [name, fault] of Object.entries({ killed: down, frozen: silent })) {
  test(`after the leader is ${name}, retries share bulks and one probe of each node`, async (t) => {
    const pass = virtualTime(t)
    const result = { group: 'g', counters: { n: '1' } }
    /** @type {string[]} */
    const urls = []
    let leader = ''
    let electedMs = 0
    const tally = connect(['http://a.test', 'http://b.test', 'http://c.test'], {
      share: true,
      async fetch(url, init) {
        const { host } = new URL(url)
        leader ||= host
        urls.push(url)
        if (electedMs > 0 && host === leader) return fault(init)
        await new Promise((resolve) => setTimeout(resolve, Math.max(TRIP_MS, init.body ? electedMs - Date.now() : 0)))
        const { changes } = JSON.parse(init.body ?? '{}')
        return Response.json(changes ? { results: changes.map(() => ({ results: [result] })) } : result, { headers: { 'X-Tally-Cluster': 'c' } })
      },
    })
    await Promise.all([tally.increase('g', 'n'), pass(100)])
    electedMs = Date.now() + 2000
    await Promise.all([...range(500).map(() => tally.increase('g', 'n')), pass(6000)])
    const probes = urls.filter((url) => url.endsWith('/livez'))
    assert.ok(probes.length > 0 && probes.length === new Set(probes).size, String(probes))
    assert.ok(urls.length < 60, `${urls.length} requests`)
  })
}

test('calls that begin one by one during an election need few connections', async (t) => {
  const { node, add, pass } = start(t)
  node.answer = () => silent(/** @type {any} */ ({}))
  for (const _ of range(500)) {
    add(1)[0].catch(() => {})
    await pass(4)
  }
  assert.ok(node.requests.length < 125, `${node.requests.length} requests`)
})

test('a custom fetch sees each attempt in the async context of its call, unless share is true', async (t) => {
  const context = new AsyncLocalStorage()
  t.after(() => context.disable())
  /** @type {unknown[]} */
  const asked = []
  const token = async () => `token${asked.push(context.getStore())}`
  const { tally, node, all, values } = start(t, { share: undefined, token })
  /** @type {string[]} */
  const seen = []
  node.answer = (path, _, answer) => {
    const attempt = seen.filter((text) => text.endsWith(path)).length
    seen.push(`${context.getStore()} ${path}`)
    return attempt === 0 ? refusal('rate_limited', 429) : attempt === 1 ? answer() && down(/** @type {any} */ ({})) : answer()
  }
  const tenants = range(20).map((i) => `tenant${i}`)
  await all(tenants.flatMap((tenant) => context.run(tenant, () => [tally.increase(tenant, 'n'), tally.get(tenant)])))
  const wanted = tenants.flatMap((tenant) => ['increase', 'counters'].flatMap((action) => Array(3).fill(`${tenant} /v1/groups/${tenant}/${action}`)))
  assert.deepEqual(seen.sort(), wanted.sort())
  assert.deepEqual([Object.values(values), asked], [Array(20).fill(1), ['tenant0']])
})

test('at the rate limit, a custom fetch combines only the calls that had the token of the client', async (t) => {
  const context = new AsyncLocalStorage()
  t.after(() => context.disable())
  const sha256 = (/** @type {any} */ data) => createHash('sha256').update(data).digest()
  // The real digest runs in another thread, outside of virtual time.
  t.mock.method(crypto.subtle, 'digest', async (/** @type {string} */ _, /** @type {any} */ data) => Uint8Array.from(sha256(data)).buffer)
  const { tally, node, all } = start(t, { share: undefined })
  // Like real timers, these keep the async context.
  const virtual = setTimeout
  Object.assign(globalThis, { setTimeout: (/** @type {() => void} */ run, ms = 0) => virtual(AsyncResource.bind(run), ms) })
  const control = new AbortController()
  const aborted = context.run('token', () => tally.increase('g', 'n', { signal: control.signal }).catch(({ reason }) => reason))
  context.run('tenant', () => setTimeout(() => control.abort(), 500))
  const freeMs = Date.now() + 1000
  /** @type {string[]} */
  const combined = []
  node.answer = (_, { operations, reads }, answer) => {
    const credentialsHash = sha256(`Bearer ${context.getStore()}\n`).toString('hex', 0, 16)
    if (Date.now() < freeMs) return Response.json({ ...problemOf('rate_limited', 429), credentialsHash }, { status: 429, headers: { 'Retry-After': '1' } })
    /** @type {{group: string}[] | undefined} */
    const parts = operations ?? reads
    if (!parts) return answer()
    combined.push(...parts.map(({ group }) => `${context.getStore()} ${group.slice(0, -1)}`))
    return Response.json({ revision: 1, results: parts.map(({ group }) => ({ group, revision: 1, counters: { n: '1' } })) })
  }
  const callAs = (/** @type {string} */ token, /** @type {number} */ i) => context.run(token, () => [tally.increase(token + i, 'n'), tally.get(token + i)])
  const outcomes = await all(range(10).flatMap((i) => [...callAs('token', i), ...callAs('tenant', i)]))
  assert.deepEqual([outcomes.filter(({ reason }) => reason), new Set(combined)], [[], new Set(['token token'])])
  assert.equal(await aborted, 'aborted')
  assert.ok(combined.length >= 18, `${combined.length} calls were combined`)
})
