// The errors of calls that reach no node in time. Virtual time cannot share a process with real sockets.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BusyCluster } from './busycluster.js'

test('a join that is late says why', async (t) => {
  const cluster = new BusyCluster(t, 1)
  const refused = new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } })
  const tally = cluster.connect({ fetch: () => Promise.reject(refused) })
  const join = tally.joinGroup({ groupID: 'g', timeout: 1000 })
  await Promise.all([assert.rejects(join, { reason: 'timeout', message: /in time: http:\/\/\w.test could not be reached/ }), cluster.pass(1000)])
  await tally.destroy()
})

test('the error for an unreachable node names its cause', async (t) => {
  const cluster = new BusyCluster(t, 1)
  const cause = new TypeError('Network request failed')
  const read = cluster.connect({ fetch: () => Promise.reject(cause) }).getGroupCounters({ groupID: 'g', timeout: 500 })
  await Promise.all([assert.rejects(read, { message: /broke off: Network request failed$/, cause }), cluster.pass(500)])
})
