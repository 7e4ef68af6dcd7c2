// Conditions, the read of one hold, and the IDs in the change feed.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../src/index.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'

test('conditions, holds and IDs', skipFor(missingForCluster()), async (t) => {
  const cluster = await Cluster.prepare()
  t.after(() => cluster.end())
  await cluster.run('up', '--nodes', '1')
  const tally = connect(cluster.nodes.n1, { timeout: 120_000 })
  t.after(() => tally.destroy())

  await t.test('a condition guards its batch', async () => {
    const group = 'guarded'
    await tally.set(group, 'big', 2n ** 60n)
    await tally.contribute(group, 'likes', { user: 'ann' })
    const { modRevision } = (await tally.query([{ group }])).results[0]
    const guarded = (/** @type {object} */ fields) => tally.batch([{ op: 'increase', group: 'sum', key: 'n' }, { op: 'require', group, ...fields }])
    const met = [{ key: 'closed', value: 0 }, { counters: { big: 2n ** 60n } }, { key: 'likes', min: 1 }, { all: true, user: 'bob', max: 0 }, { modRevision }]
    for (const [i, fields] of met.entries()) assert.deepEqual(await guarded(fields), [{ value: i + 1 }, undefined])

    const failed = { reason: 'condition_failed', definite: true, operation: 1 }
    await assert.rejects(guarded({ keys: ['likes', 'big'], max: 1 }), { ...failed, key: 'big', value: 2n ** 60n })
    await assert.rejects(guarded({ key: 'likes', value: 0, user: 'ann' }), { ...failed, key: 'likes', value: 1 })
    await assert.rejects(guarded({ modRevision: 0n }), { ...failed, value: modRevision })
    for (const fields of [{}, { key: 'likes' }, { key: 'likes', min: 0, max: undefined }, { key: 'likes', min: 0, mx: 0 }, { key: 'a', keys: ['b'], min: 0 }, { modRevision: -1 }]) {
      await assert.rejects(guarded(fields), { reason: 'invalid_request', operation: 1 })
    }
    assert.deepEqual(await tally.get('sum'), { n: met.length })
  })

  await t.test('one hold is read', async () => {
    const part = { group: 'show/1', hold: 'order/1' }
    const ttl = new Date(Date.now() + 3_600_000)
    await tally.decrease(part.group, 'seats', { value: 2, hold: part.hold, ttl })
    const holds = [{ hold: part.hold, key: 'seats', value: -2, expires: ttl.toISOString() }]
    assert.deepEqual(await tally.getHold(part.group, part.hold), holds)
    assert.deepEqual(await new Promise((resolve) => tally.live([part], ([result]) => resolve(result.holds), { user: 'ann' })), holds)
    await tally.releaseHold(part.group, part.hold)
    await assert.rejects(tally.getHold(part.group, part.hold), { reason: 'hold_not_found' })
  })

  await t.test('only a consumer that asks for them gets the IDs', async () => {
    const feeds = [true, false].map((once) => tally.changes('usage:', { once }))
    await Promise.all(feeds.map((feed) => feed.next()))
    await tally.increase('usage:acme', 'tokens', { once: 'evt_1' })
    const [withIDs, without] = await Promise.all(feeds.map(async (feed) => (await feed.next()).value?.changes ?? []))
    assert.deepEqual(without.map(({ type }) => type), ['increase'])
    const { revision } = without[0]
    assert.deepEqual(withIDs.map((change) => [change.type === 'once' ? change.id : change.key, change.revision]), [['evt_1', revision], ['tokens', revision]])
  })
})
