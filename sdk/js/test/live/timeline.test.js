// Runs the recipe of docs/using/timeline.md, and compares its counters with timelines.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../src/index.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'
import { blocksIn } from './manual.js'

test('the chart for an audience agrees with the timeline', skipFor(missingForCluster()), async (t) => {
  const cluster = await Cluster.prepare()
  t.after(() => cluster.end())
  await cluster.run('up', '--nodes', '1')
  const tally = connect(cluster.nodes.n1)
  t.after(() => tally.destroy())
  const [{ code }] = blocksIn('docs/using/timeline.md').filter((block) => block.language === 'js')
  const start = () => {
    const end = new AbortController()
    const ended = assert.rejects(Function('tally', 'signal', `return (async () => {\n${code}})()`)(tally, end.signal), { reason: 'aborted' })
    return () => {
      end.abort()
      return ended
    }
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
})
