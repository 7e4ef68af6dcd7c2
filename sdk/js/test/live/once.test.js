// The option once, and the manual's recipes for usage while everything arrives twice.

import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import * as quota from '../../../../examples/quota.js'
import { TallyError, connect } from '../../src/index.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'
import { codeIn } from './manual.js'

const WORKERS = 8
const TIMEOUT_MS = 120_000

/**
 * Returns functions of a recipe. It leaves out the blocks that print, which only demonstrate them.
 *
 * @param {string} heading
 * @param {string[]} names
 * @param {import('../../types/index.d.ts').Chat} service
 * @returns {Record<string, (...parameters: any[]) => Promise<any>>}
 */
function recipe(heading, names, service) {
  const blocks = codeIn('docs/using/recipes.md', 'js', heading).filter((code) => !code.includes('console.log'))
  return Function('service', `${blocks.join('')}\nreturn { ${names} }`)(service)
}

/**
 * @param {Record<string, Function>} example whose functions take a client first
 * @param {import('../../types/index.d.ts').Chat} service
 */
function withClient(example, service) {
  return Object.fromEntries(Object.entries(example).map(([name, call]) => [name, call.bind(undefined, service)]))
}

/**
 * Returns a fetch for which the cluster knows no idempotency key, as if each attempt came an hour after
 * the one before. It also loses every 13th reply, so that the client repeats changes that were made.
 */
function forgetfulFetch() {
  let count = 0
  return async (/** @type {string} */ url, /** @type {import('../../types/index.d.ts').FetchInit} */ init) => {
    const { 'Idempotency-Key': _, ...headers } = init.headers
    const body = init.body?.replaceAll(/"idempotencyKey":"[^"]*",|,"idempotencyKey":"[^"]*"/g, '')
    const response = await fetch(url, { ...init, headers, body })
    if (++count % 13 !== 0) return response
    await response.text()
    throw new TypeError('the reply was lost')
  }
}

const range = (/** @type {number} */ length) => Array.from({ length }, (_, i) => i)
const sum = (/** @type {number[]} */ list) => list.reduce((a, b) => a + b, 0)

describe('once', skipFor(missingForCluster()), () => {
  /** @type {Cluster} */
  let cluster
  before(async () => void (cluster = await Cluster.start()))
  after(() => cluster?.end())

  /**
   * @param {import('node:test').TestContext} t
   * @param {import('../../types/index.d.ts').ConnectOptions} [options]
   */
  function client(t, options) {
    const service = connect(cluster.endpoints, { timeout: TIMEOUT_MS, ...options })
    t.after(() => service.destroy())
    return service
  }

  /**
   * Delivers each message twice, to workers that run at the same time. The leader dies after a third.
   *
   * @template Message
   * @param {Message[]} messages
   * @param {(message: Message) => Promise<unknown>} handle
   */
  async function deliverTwice(messages, handle) {
    // Half of the repeats race with their first delivery, and the others come at the end.
    const queue = [...messages.flatMap((message, i) => (i % 2 ? [message, message] : [message])), ...messages.filter((_, i) => i % 2 === 0)]
    const third = Math.floor(queue.length / 3)
    let killed = ''
    await Promise.all(range(WORKERS).map(async () => {
      for (let message; (message = queue.shift()) !== undefined;) {
        const killing = queue.length === 2 * third && cluster.killLeader().then((id) => (killed = id))
        await Promise.all([handle(message), killing])
        // Other workers repeat their messages until the leader has died, so that some are under way.
        while (queue.length <= 2 * third && killed === '') await handle(message)
      }
    }))
    await cluster.run('start', killed)
  }

  test('every change takes it', async (t) => {
    const tally = client(t)
    const group = 'kinds'
    await tally.increase(group, 'held', { hold: 'h', ttl: '1h' })
    /** @type {[(options: {once: any}) => Promise<unknown>, unknown][]} */
    const changes = [
      [(options) => tally.set(group, 'a', 5, options), { value: 5 }],
      [(options) => tally.increase(group, 'a', options), { value: 6 }],
      [(options) => tally.decrease(group, 'a', { ...options, min: 0 }), { value: 5 }],
      [(options) => tally.delete(group, 'a', options), true],
      [(options) => tally.confirmHold(group, 'h', options), undefined],
      [(options) => tally.releaseHold(group, 'other', options), false],
      [(options) => tally.contribute(group, 'b', { ...options, user: 'ann' }), { value: 1, counter: 1, contributors: 1 }],
      [(options) => tally.increaseContribution(group, 'b', { ...options, user: 'ann' }), { value: 2, counter: 2, contributors: 1 }],
      [(options) => tally.withdraw(group, 'b', { ...options, user: 'ann' }), { value: 0, counter: 0, contributors: 0 }],
      [(options) => tally.batch([{ op: 'increase', group, key: 'c' }], options), [{ value: 1 }]],
      [async (options) => (await tally.setGroupCounters({ ...options, groupID: group, counters: { d: 1 } })).data.counters, { d: 1 }],
      [async (options) => (await tally.increaseGroupCounter({ ...options, groupID: group, key: 'd', value: 1 })).data.value, 2],
      [async (options) => (await tally.batchGroupCounters({ ...options, operations: [{ op: 'delete', groupID: group, keyList: ['c'] }] })).data.results, [{ groupID: group, deleted: ['c'] }]],
      [async (options) => (await tally.deleteGroupCounters({ ...options, groupID: group })).data.deletedCount, 3],
    ]
    for (const [i, [change, result]] of changes.entries()) {
      assert.deepEqual(await change({ once: `id-${i}` }), result)
      const error = await change({ once: { id: `id-${i}`, ttl: new Date(Date.now() + 3_600_000) } }).catch((error) => error)
      assert.ok(error instanceof TallyError, `change ${i} was made twice`)
      assert.deepEqual([error.reason, error.definite, error.operation], ['already_applied', true, undefined])
    }
    await assert.rejects(tally.batch([{ op: 'increase', group, key: 'a' }, { op: 'confirmHold', group, hold: 'other' }], { once: 'new' }), { reason: 'hold_not_found', operation: 1 })
    assert.deepEqual(await tally.get(group), {})
  })

  test("the order of a payment's lines does not decide where its ID is stored", async (t) => {
    const tally = client(t)
    /** @type {(groups: string[], once: any) => Promise<unknown>} */
    const sell = (groups, once) => tally.batch(groups.map((group) => ({ op: 'increase', group, key: 'sold' })), { once })
    await assert.rejects(sell(['hat', 'mug'], 'payment-17'), { reason: 'invalid_request', message: /several groups/ })
    await sell(['hat', 'mug'], { id: 'payment-17', group: 'shop:hats' })
    await assert.rejects(sell(['mug', 'hat'], { id: 'payment-17', group: 'shop:hats' }), { reason: 'already_applied' })
    assert.deepEqual(await tally.get('hat'), { sold: 1 })
  })

  test('calls are billed once for what they used', async (t) => {
    const service = client(t)
    const { bill } = withClient(quota, client(t, { fetch: forgetfulFetch() }))
    const calls = range(90).map((i) => ({ id: `call-${i}`, customer: 'acme', started: '2030-01-31T23:59:00Z', used: [0, 60, 120][i % 3] }))
    await deliverTwice(calls, (call) => bill(call, call.used))
    assert.equal((await service.get('usage:acme:2030-01')).tokens, sum(calls.map(({ used }) => used)))
  })

  test('events feed their hour, day and month once', async (t) => {
    const service = client(t)
    const { count } = recipe('Events from a queue', ['count'], client(t, { fetch: forgetfulFetch() }))
    // They cross the end of a month.
    const events = range(150).map((i) => ({ id: `event-${i}`, customer: 'acme', time: new Date(Date.UTC(2030, 0, 31, 22, 2 * i)).toISOString(), bytes: 1 + i }))
    await deliverTwice(events, count)
    for (const [period, length] of Object.entries({ month: 7, day: 10, hour: 13 })) {
      const counted = []
      for await (const { group, counters } of service.groups(`${period}:`, { counters: true })) counted.push([group, counters])
      const times = [...new Set(events.map(({ time }) => time.slice(0, length)))]
      const bytesOf = (/** @type {string} */ start) => sum(events.filter(({ time }) => time.startsWith(start)).map(({ bytes }) => bytes))
      assert.deepEqual(counted, times.map((start) => [`${period}:acme:${start}`, { bytes: bytesOf(start) }]))
    }
  })

  test('one moment is billed to one period, in whichever time zone it is written', async (t) => {
    const service = client(t)
    const { count } = recipe('Events from a queue', ['count'], service)
    const [customer, times] = ['zones', ['2030-01-31T20:00:00Z', '2030-02-01T04:00:00+08:00', '2030-01-31T15:00:00-0500']]
    for (const time of times) {
      for (const id of [time, 'repeated']) {
        await count({ id, customer, time, bytes: 1 })
        await quota.bill(service, { id, customer, started: time }, 1)
      }
    }
    for (const group of ['month:zones:2030-01', 'day:zones:2030-01-31', 'hour:zones:2030-01-31T20']) {
      assert.deepEqual(await service.get(group), { bytes: 4 }, group)
    }
    assert.equal((await service.get('usage:zones:2030-01')).tokens, 4)
  })

  test('a time without a zone is refused, because each worker would read it in its own', async (t) => {
    const service = client(t)
    const { count } = recipe('Events from a queue', ['count'], service)
    const [id, customer, time] = ['a', 'local', '2030-01-31T20:00:00']
    await assert.rejects(count({ id, customer, time, bytes: 1 }), /time zone/)
    await assert.rejects(quota.bill(service, { id, customer, started: time }, 1), /time zone/)
  })
})
