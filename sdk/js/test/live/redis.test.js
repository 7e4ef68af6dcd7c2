// Tests the Redis port of a real cluster with node-redis.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient } from 'redis'
import { mintUUIDv7 } from '../../src/calls/uuidv7.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'

test('node-redis counts once with TALLY.ONCE while the leader is killed', skipFor(missingForCluster()), async (t) => {
  const cluster = await Cluster.start()
  const port = Number(cluster.environment.TALLY_REDIS_PORT)
  // One client for each node. It reconnects by itself, and commands wait until it has.
  const clients = [0, 1, 2].map((i) => createClient({ url: `redis://127.0.0.1:${port + i}` }).on('error', () => {}))
  t.after(() => clients.forEach((client) => client.destroy()))
  await Promise.all(clients.map((client) => client.connect()))

  let retries = 0
  /** Sends a command, and after each error repeats it on the next node. */
  async function send(/** @type {number} */ node, /** @type {string[]} */ ...command) {
    for (; ; node++, retries++) {
      try {
        return Number(await clients[node % 3].sendCommand(command))
      } catch (error) {
        if (t.signal.aborted || /\bERR /.test(String(error))) throw error
      }
    }
  }

  /** @type {number[]} */
  const replies = []
  let counting = true
  async function count(/** @type {number} */ node) {
    while (counting) replies.push(await send(node, 'TALLY.ONCE', mintUUIDv7(Date.now()), 'INCR', 'likes'))
  }
  async function killLeaders() {
    for (let i = 0; i < 3; i++) await cluster.run('start', await cluster.killLeader())
    counting = false
  }
  await Promise.all([...[0, 0, 1, 1, 2, 2].map(count), killLeaders()])

  // A lost change would repeat a reply, and a change that counted twice would skip one.
  assert.ok(retries > 0, 'no command was interrupted')
  assert.deepEqual(replies.sort((a, b) => a - b), replies.map((_, i) => i + 1))
  assert.equal(await send(0, 'GET', 'likes'), replies.length)
})
