// Runs the consumer that docs/using/timeline.md recommends, and compares its counters with timelines.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keepChart } from '../../../../examples/live/chart.js'
import { reportOf } from '../../../../examples/live/report.js'
import { connect } from '../../src/index.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'

test('the chart for an audience agrees with the timeline', skipFor(missingForCluster()), async (t) => {
  const cluster = await Cluster.prepare()
  t.after(() => cluster.end())
  await cluster.run('up', '--nodes', '1')
  const tally = connect(cluster.nodes.n1)
  t.after(() => tally.destroy())
  const start = () => {
    const backend = connect(cluster.nodes.n1)
    const ended = assert.rejects(keepChart(backend, new Date(Date.now() - 3_600_000), '24h'), { reason: 'not_ready' })
    return () => Promise.all([backend.destroy(), ended])
  }
  /** @param {string} group @param {number} viewers */
  const reaches = (group, viewers) => new Promise((resolve) => {
    const stop = tally.watch(group, (counters) => counters.viewers === viewers && resolve(stop()))
  })

  const [first, second] = [start(), start()]
  await tally.increase('live:1', 'viewers', { value: 30 })
  await tally.increase('live:1', 'hearts', { value: 900 })
  await tally.batch([{ op: 'increase', group: 'live:1', key: 'viewers', value: 500 }, { op: 'decrease', group: 'live:1', key: 'viewers', value: 495 }])
  await reaches('peak:live:1', 35)
  await Promise.all([first(), second()])

  // The real peak comes while no consumer runs.
  await tally.increase('live:1', 'viewers', { value: 6 })
  await tally.delete('live:1', 'viewers')
  await tally.increase('live:2', 'viewers')
  const restarted = start()
  await reaches('peak:live:2', 1)
  await reaches('peak:live:1', 41)
  const { counters, changes } = await tally.timeline('live:1', { since: '1h', keys: ['viewers'], changes: 2 })
  assert.equal(counters.viewers.peak, 41)
  assert.deepEqual(changes.map(({ type, value }) => [type, value]), [['delete', undefined], ['increase', 41]])
  await reaches(`chart:live:1:${changes[1].time.toISOString().slice(0, 16)}`, 41)
  await restarted()
  assert.deepEqual(await tally.get('peak:live:1'), { viewers: 41 })

  // The example's report begins at the opening, however long ago that was, or fails.
  await tally.increase('live:1', 'gifts')
  const hoursAgo = (/** @type {number} */ hours) => new Date(Date.now() - hours * 3_600_000)
  const [title, , ...minutes] = (await reportOf(tally, 'live:1', hoursAgo(20))).split('\n')
  assert.match(title, /the peak audience was 41$/)
  assert.ok(minutes.length > 20 * 60, `the report has ${minutes.length} minutes`)
  await assert.rejects(reportOf(tally, 'live:1', hoursAgo(30)), { reason: 'invalid_request' })
})
