// Tests the client with a real cluster whose nodes are killed, paused and restarted.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { isDeepStrictEqual, promisify } from 'node:util'
import { after, before, describe, test } from 'node:test'
import { TIM } from '../../src/index.js'
import { until } from '../fakenode.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'
import { codeIn } from './manual.js'

describe('a live cluster', skipFor(missingForCluster()), () => {
  /** @type {Cluster} */
  let cluster
  before(async () => void (cluster = await Cluster.start()))
  after(() => cluster?.end())

  /** @param {import('node:test').TestContext} t */
  function client(t, options = {}) {
    const tim = TIM.create({ SDKAppID: 1, endpoints: cluster.endpoints, timeout: 30_000, ...options })
    tim.setLogLevel(3)
    t.after(() => tim.destroy())
    return tim
  }

  /**
   * Increases a counter by 1, with several concurrent calls.
   *
   * @param {import('../../types/index.d.ts').Chat[]} clients
   * @param {string} groupID
   * @param {number} total
   * @param {(acknowledged: number) => void} [each]
   */
  async function count(clients, groupID, total, each) {
    let begun = 0
    let acknowledged = 0
    const worker = async (/** @type {import('../../types/index.d.ts').Chat} */ tim) => {
      while (begun++ < total) {
        await tim.increaseGroupCounter({ groupID, key: 'likes', value: 1 })
        each?.(++acknowledged)
      }
    }
    await Promise.all(clients.flatMap((tim) => [1, 2, 3, 4].map(() => worker(tim))))
    assert.equal(acknowledged, total)
  }

  /**
   * @param {import('node:test').TestContext} t
   * @param {string} groupID
   */
  async function listen(t, groupID, options = {}) {
    const tim = client(t, options)
    /** @type {unknown[]} */
    const values = []
    tim.on(TIM.EVENT.GROUP_COUNTER_UPDATED, ({ data }) => values.push(data.value))
    await tim.joinGroup({ groupID })
    return values
  }

  /**
   * Collects the changes of a group. It waits for the watch's first state, because a watch does not
   * report the changes before that.
   *
   * @param {import('../../types/index.d.ts').Chat} tally
   * @param {string} group
   * @returns {Promise<object[]>}
   */
  function changesOf(tally, group) {
    /** @type {object[]} */
    const changes = []
    return new Promise((resolve) => tally.watch(group, (_, news) => {
      changes.push(...news)
      resolve(changes)
    }))
  }

  test('the leader is killed in the middle: the sum is exact, and watches hear each change once', async (t) => {
    const total = 1500
    const groupID = 'killed'
    const heard = await Promise.all([listen(t, groupID), listen(t, groupID), listen(t, groupID, { watch: 'poll' })])
    /** @type {Promise<string> | undefined} */
    let kill
    await count([client(t), client(t), client(t)], groupID, total, (acknowledged) => {
      if (acknowledged === total / 3) kill = cluster.killLeader()
    })
    const killed = await kill
    assert.ok(killed)
    assert.deepEqual((await client(t).getGroupCounters({ groupID })).data.counters, { likes: total })
    await until(() => heard.every((values) => values.length >= total))
    // Each change adds 1, so the new value is the number of the change.
    for (const values of heard) assert.deepEqual(values, Array.from({ length: total }, (_, i) => i + 1))
    await cluster.run('start', killed)
  })

  test('the leader is paused in the middle: the sum is exact', async (t) => {
    const total = 300
    const groupID = 'paused'
    /** @type {Promise<string> | undefined} */
    let paused
    await count([client(t, { attemptTimeout: 1000 }), client(t, { attemptTimeout: 1000 })], groupID, total, (acknowledged) => {
      if (acknowledged === total / 3) paused = cluster.run('pause', 'leader')
    })
    const id = /^(n\d) is paused/.exec((await paused) ?? '')?.[1] ?? ''
    await cluster.run('resume', id)
    for (const baseURL of cluster.endpoints) {
      const tim = client(t, { endpoints: undefined, baseURL })
      assert.deepEqual((await tim.getGroupCounters({ groupID })).data.counters, { likes: total })
    }
  })

  test('all nodes are stopped and started: nothing is missed', async (t) => {
    const groupID = 'restarted'
    const tim = client(t)
    /** @type {Record<string, unknown>} */
    const seen = {}
    tim.on(TIM.EVENT.GROUP_COUNTER_UPDATED, ({ data }) => (seen[data.key] = data.value))
    tim.on(TIM.EVENT.GROUP_COUNTER_DELETED, ({ data }) => delete seen[data.key])
    /** @type {ReadonlyMap<string, object> | undefined} */
    let copy
    tim.watchPrefix('restart', (groups) => (copy = groups))
    await tim.setGroupCounters({ groupID, counters: { a: 1, b: 2, c: 3 } })
    await until(() => seen.c === 3)
    await cluster.run('down')
    await cluster.run('up')
    const other = client(t)
    await other.batchGroupCounters({ operations: [
      { op: 'increase', groupID, counters: { a: 4 } },
      { op: 'delete', groupID, keyList: ['b'] },
      { op: 'set', groupID, counters: { d: -1 } },
    ] })
    await until(() => seen.d === -1 && seen.a === 5 && !('b' in seen))
    assert.deepEqual(seen, (await other.getGroupCounters({ groupID })).data.counters)
    await until(() => 'd' in (copy?.get(groupID) ?? {}))
    assert.deepEqual(new Map(copy), new Map([[groupID, seen]]))
  })

  test('64 bits are exact, in calls and in events', async (t) => {
    const groupID = 'größe/../%2F'
    const tim = client(t)
    /** @type {unknown[]} */
    const heard = []
    tim.on(TIM.EVENT.GROUP_COUNTER_UPDATED, ({ data }) => heard.push(data))
    tim.on(TIM.EVENT.GROUP_COUNTER_DELETED, ({ data }) => heard.push(data))
    const max = 2n ** 63n - 1n
    assert.deepEqual((await tim.setGroupCounters({ groupID, counters: { '__proto__x': max, small: -5, '..': 0 } })).data, { groupID, counters: { '__proto__x': max, small: -5, '..': 0 } })
    assert.deepEqual((await tim.decreaseGroupCounter({ groupID, key: '__proto__x', value: 1n })).data, { groupID, key: '__proto__x', value: max - 1n, counters: { '__proto__x': max - 1n } })
    await assert.rejects(tim.increaseGroupCounter({ groupID, key: '__proto__x', value: 2 }), { code: 10004, reason: 'out_of_range', definite: true })
    assert.deepEqual((await tim.getGroupCounter({ groupID, keyList: ['..', 'none'] })).data.counters, { '..': 0 })
    assert.deepEqual((await tim.deleteGroupCounters({ groupID, keyList: ['..', 'none'] })).data, { groupID, deleted: ['..'] })
    await until(() => heard.length === 5)
    assert.deepEqual(heard.slice(3), [{ groupID, key: '__proto__x', value: max - 1n }, { groupID, key: '..' }])
    await assert.rejects(tim.setGroupCounters({ groupID, counters: Object.fromEntries(Array.from({ length: 21 }, (_, i) => [`k${i}`, i])) }), { code: 10063 })
    await assert.rejects(tim.setGroupCounters({ groupID: '@TGS#_a@TOPIC#_b', counters: { a: 1 } }), { code: 10007 })
  })

  test('a user who calls too often is told so, as the original tells it', async (t) => {
    const tim = client(t, { userID: 'busy' })
    const calls = Array.from({ length: 30 }, () => tim.increaseGroupCounter({ groupID: 'limited', key: 'a', value: 1 }))
    const results = await Promise.allSettled(calls)
    const refused = results.filter(({ status }) => status === 'rejected').map((each) => /** @type {any} */ (each).reason.code)
    assert.equal(results.length - refused.length, 20)
    assert.deepEqual(new Set(refused), new Set([2996]))
    assert.deepEqual((await client(t).getGroupCounters({ groupID: 'limited' })).data.counters, { a: 20 })
  })

  test('the examples of the manual and the README', async () => {
    const examples = [...codeIn('docs/using/tencent.md', 'js'), ...['A first program', 'Calls'].flatMap((heading) => codeIn('docs/using/javascript.md', 'js', heading))]
    assert.deepEqual(codeIn('sdk/js/README.md', 'js'), [examples[1]])
    const outputs = await Promise.all(examples.map(async (example) => {
      let code = example
      cluster.endpoints.forEach((url, i) => (code = code.replace(`http://127.0.0.1:${8101 + i}`, url)))
      assert.ok(!code.includes(':810'), code)
      const client = /const (\w+) = (connect|TIM.create)\(/.exec(code)?.[1]
      const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', `${code}\nawait ${client}.destroy()`], { cwd: new URL('../..', import.meta.url) })
      return stdout
    }))
    assert.equal(outputs.length, 4)
    assert.match(outputs[1], /^98 seats are left$/m)
    assert.match(outputs[0], /^2 \{ likes: 2, views: 100 \}$/m)
    assert.match(outputs[2], /^likes: 1, mine: 1$.*^my rank: 1$/ms)
    assert.match(outputs[3], /^my like: 1, ranking: ranking_not_found$/m)
  })

  test('contributions, of users with any name', async (t) => {
    const tally = client(t, { userID: 'ann' })
    const [group, key, user] = ['votes/1', '..', 'a/b?c=%41 é+#']
    /** @type {object[]} */
    const changes = []
    await tally.joinGroup({ groupID: group })
    tally.watch(group, (_, news) => changes.push(...news))
    await assert.rejects(tally.contribute(group, key, { existing: true }), { reason: 'counter_not_found', definite: true })
    for (const _ of [1, 2]) assert.deepEqual(await tally.contribute(group, key), { value: 1, counter: 1, contributors: 1 })
    assert.deepEqual(await tally.increaseContribution(group, key, { user, value: 2n ** 62n }), { value: 2n ** 62n, counter: 2n ** 62n + 1n, contributors: 2 })
    const none = { value: 0, counter: 2n ** 62n, contributors: 1 }
    const voted = { value: 2, counter: 2, contributors: 1 }
    assert.deepEqual(await tally.contribute(group, 'no', { value: 5, max: 2, clamp: true, exclusive: [key, 'no'] }), { ...voted, others: { [key]: none } })
    assert.deepEqual(await tally.contributions(group), { [key]: none, no: voted })
    assert.equal((await tally.contribution(group, key, { user })).value, 2n ** 62n)
    assert.deepEqual(await tally.contribution(group, 'constructor'), { value: 0, counter: 0, contributors: 0 })
    assert.deepEqual(await tally.withdraw(group, 'no'), { value: 0, counter: 0, contributors: 0 })
    assert.equal(await tally.withdrawAll(user), 1)
    assert.deepEqual(await tally.get(group), { [key]: 0, no: 0 })
    await until(() => changes.length > 0)
    assert.deepEqual(changes[0], { key, value: 1, contributor: 'ann' })
  })

  test('a kept contribution is renewed, and expires after it is stopped', async (t) => {
    let accepted = 0
    const counting = async (/** @type {string} */ url, /** @type {RequestInit} */ init) => {
      const response = await fetch(url, init)
      if (response.ok) accepted++
      return response
    }
    const stop = client(t, { userID: 'viewer', fetch: counting }).keepContribution('stream', 'viewers', { ttl: '1s' })
    await until(() => accepted >= 2)
    stop()
    await new Promise((resolve) => client(t).watch('stream', ({ viewers }) => viewers === 0 && resolve(undefined)))
  })

  test('rankings, their pages and their watches', async (t) => {
    const tally = client(t)
    const [name, most] = ['top/?%', 2n ** 63n - 1n]
    await tally.declareRanking(name, { prefix: 'ranked:', key: 'gifts' })
    /** @type {unknown[]} */
    const tops = []
    for (const [i, each] of [tally, client(t, { watch: 'poll' })].entries()) {
      each.watchRanking(name, ({ sum, entries }) => (tops[i] = [sum, entries]), { limit: 1, failed: ({ reason }) => (tops[i] = reason) })
      each.watchContributors('ranked:a', 'gifts', ({ entries }) => (tops[2 + i] = entries), { limit: 1, order: 'asc' })
    }
    await until(() => Object.keys(tops).length === 4)
    await tally.batchGroupCounters({ operations: [
      ...Object.entries({ ann: 5, bob: 5, cy: 1 }).map(([user, gifts]) => (/** @type {const} */ ({ op: 'contribute', groupID: 'ranked:a', user, counters: { gifts } }))),
      { op: 'set', groupID: 'ranked:b', counters: { gifts: most } },
    ] })
    const [groups, users] = [[most + 11n, [{ group: 'ranked:b', value: most, rank: 1 }]], [{ user: 'cy', value: 1, rank: 1 }]]
    await until(() => isDeepStrictEqual(tops, [groups, groups, users, users]))

    const first = await tally.contributors('ranked:a', 'gifts', { limit: 2 })
    assert.deepEqual([first.count, first.entries], [3, [{ user: 'ann', value: 5, rank: 1 }, { user: 'bob', value: 5, rank: 1 }]])
    const last = await tally.contributors('ranked:a', 'gifts', { cursor: first.next })
    assert.deepEqual([last.entries, last.next], [[{ user: 'cy', value: 1, rank: 3 }], undefined])
    assert.deepEqual((await tally.ranking(name, { around: 'ranked:a', limit: 1 })).entries, [{ group: 'ranked:a', value: 11, rank: 2 }])
    assert.deepEqual((await tally.rankings()).map((each) => [each.name, each.prefix, each.key]), [[name, 'ranked:', 'gifts']])

    await tally.deleteRanking(name)
    await until(() => isDeepStrictEqual(tops.slice(0, 2), ['ranking_not_found', 'ranking_not_found']))
  })

  test('bounds, and counters whose time is up', async (t) => {
    const tally = client(t)
    const group = 'shop'
    const changes = await changesOf(tally, group)
    await tally.set(group, 'seats', 3)
    assert.deepEqual(await tally.decrease(group, 'seats', { value: 2, min: 0 }), { value: 1 })
    await assert.rejects(tally.decrease(group, 'seats', { value: 2, min: 0 }), { reason: 'out_of_bounds', definite: true, key: 'seats', value: 1 })
    assert.deepEqual(await tally.decrease(group, 'seats', { value: 2, min: 0, clamp: true }), { value: 0, applied: 1 })
    const { expires = '' } = await tally.increase(group, 'calls', { max: 1000, ttlIfNone: '1s' })
    assert.ok(Date.parse(expires) > Date.now() - 60_000, expires)
    assert.deepEqual((await tally.getGroupCounters({ groupID: group, keyList: ['seats'] })).data.counters, { seats: 0 })
    await until(() => changes.length >= 5)
    assert.deepEqual(changes, [...[3, 1, 0].map((value) => ({ key: 'seats', value })), { key: 'calls', value: 1 }, { key: 'calls', value: undefined, expired: true }])
    assert.deepEqual(await tally.get(group), { seats: 0 })
    // @ts-expect-error not an option
    await assert.rejects(tally.decrease(group, 'seats', { mni: 0 }), { reason: 'invalid_request', definite: true })
  })

  test('a hold counts once until it ends', async (t) => {
    const tally = client(t)
    const group = 'holds'
    const changes = await changesOf(tally, group)
    await tally.set(group, 'seats', 10)
    const reserve = (/** @type {string} */ hold, value = 2) => tally.decrease(group, 'seats', { value, min: 0, hold, ttl: '10m' })
    assert.deepEqual([await reserve('a'), await reserve('a'), await reserve('b', 3)], [{ value: 8 }, { value: 8 }, { value: 5 }])
    await tally.confirmHold(group, 'a')
    await assert.rejects(tally.confirmHold(group, 'a'), { reason: 'hold_confirmed', definite: true })
    await assert.rejects(tally.batch([{ op: 'releaseHold', group, hold: 'a' }]), { reason: 'hold_confirmed' })
    assert.equal(await tally.releaseHold(group, 'a'), false)
    await assert.rejects(reserve('a'), { reason: 'hold_confirmed', definite: true })
    await assert.rejects(tally.set(group, 'seats', 30), { reason: 'counter_in_use', definite: true })
    assert.deepEqual([await tally.releaseHold(group, 'b'), await tally.releaseHold(group, 'b')], [true, false])
    assert.deepEqual(await tally.get(group), { seats: 8 })
    await until(() => changes.length >= 4)
    assert.deepEqual(changes, [{ key: 'seats', value: 10 }, { key: 'seats', value: 8, hold: 'a' }, { key: 'seats', value: 5, hold: 'b' }, { key: 'seats', value: 8, hold: 'b' }])
  })

  test('a device whose clock is wrong counts all the same', async (t) => {
    const tim = client(t)
    const now = Date.now
    t.after(() => void (Date.now = now))
    for (const hours of [5, -5]) {
      Date.now = () => now() + hours * 3_600_000
      const { data } = await tim.increaseGroupCounter({ groupID: 'clock', key: 'a', value: 1 })
      assert.equal(data.value, hours > 0 ? 1 : 2)
    }
  })
})
