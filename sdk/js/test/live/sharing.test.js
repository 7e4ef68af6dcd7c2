// Shared requests of a service, with a real cluster whose leader is killed.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../src/index.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'

test('changes in bulks count once, also with once, while the leader is killed', skipFor(missingForCluster()), async (t) => {
  const cluster = await Cluster.start()
  t.after(() => cluster.end())
  let bulks = 0
  const tally = connect(cluster.endpoints, {
    timeout: 60_000,
    share: true,
    fetch(url, init) {
      if (url.includes('/v1/bulk')) bulks++
      return fetch(url, init)
    },
  })
  t.after(() => tally.destroy())
  let killed = false
  let paid = 0
  const pay = async () => {
    for (let last = false; !last;) {
      last = killed
      const once = { id: `payment-${paid++}`, ttl: '1h' }
      const deliveries = await Promise.allSettled([1, 2].map(() => tally.increase('shop', 'paid', { once })))
      assert.deepEqual(deliveries.map((one) => (one.status === 'fulfilled' ? 'applied' : one.reason.reason)).sort(), ['already_applied', 'applied'])
    }
  }
  await Promise.all([...Array.from({ length: 40 }, pay), cluster.killLeader().then(() => (killed = true))])
  assert.deepEqual({ ...await tally.get('shop') }, { paid })
  assert.ok(bulks > 0)
})

test('changes whose bulk is applied, but not answered, get their results', skipFor(missingForCluster()), async (t) => {
  const cluster = await Cluster.start()
  t.after(() => cluster.end())
  let lost = 0
  const tally = connect(cluster.endpoints, {
    timeout: 60_000,
    share: true,
    async fetch(url, init) {
      const response = await fetch(url, init)
      if (!url.includes('/v1/bulk')) return response
      await response.text()
      throw new TypeError(`reply ${++lost} was lost`)
    },
  })
  t.after(() => tally.destroy())
  const counts = Array.from({ length: 40 }, (_, i) => i + 1)
  const results = await Promise.all(counts.map(() => tally.increase('post', 'likes')))
  assert.deepEqual(results.map(({ value }) => Number(value)).sort((a, b) => a - b), counts)
  assert.ok(lost > 0)
})
