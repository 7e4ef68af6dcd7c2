// One turn of "scripts/bench.sh javascript". Its arguments are the client's module or "ioredis", the
// number of callers, the duration in milliseconds, and the addresses. It prints one line of JSON.

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createRequire } from 'node:module'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'

/**
 * @typedef {object} Client
 * @property {(group: string) => Promise<unknown>} increase
 * @property {(group: string) => Promise<number>} read
 * @property {() => unknown} close
 */

// The JIT compiler is busy for so many calls, and its threads count as CPU time of the process.
const WARMUP_CALLS = 100_000
const GROUPS = 200

/** @type {(module: string, urls: string[]) => Promise<Client>} */
async function tally(module, urls) {
  /** @type {typeof import('../../sdk/js/src/index.js')} */
  const { connect } = await import(pathToFileURL(module).href)
  const client = connect(urls)
  return {
    increase: (group) => client.increase(group, 'likes'),
    read: async (group) => Number((await client.get(group)).likes ?? 0),
    close: () => client.destroy(),
  }
}

/**
 * One batch is in flight, and the next has all calls that arrived meanwhile, as in batcher.go.
 * execDurably in redis.go explains WAIT.
 *
 * @param {string} address
 * @param {string} script the hash of increaseOnce in rediskeys.go
 * @returns {Client}
 */
function ioredis(address, script) {
  const Redis = createRequire(new URL('../../sdk/js/', import.meta.url))('ioredis')
  const client = new Redis(`redis://${address}`)
  /** @type {{group: string, resolve: (value: number) => void}[]} */
  let waiting = []
  let sending = false

  async function sendAll() {
    sending = true
    await nextTurn()
    while (waiting.length > 0) {
      const batch = waiting
      waiting = []
      const keys = batch.flatMap(({ group }) => [group, randomUUID()])
      const replies = await client.pipeline().evalsha(script, keys.length, keys).wait(1, 0).call('WAITAOF', 1, 1, 0).exec()
      for (const [error] of replies) assert.ifError(error)
      batch.forEach(({ resolve }, i) => resolve(replies[0][1][i]))
      await nextTurn() // the callers make their next calls
    }
    sending = false
  }

  return {
    increase: (group) => new Promise((resolve) => {
      waiting.push({ group, resolve })
      if (!sending) void sendAll() // an error ends the process
    }),
    read: async (group) => Number(await client.hget(group, 'likes')),
    close: () => client.disconnect(),
  }
}

const [module, callers, durationMs, ...addresses] = process.argv.slice(2)
const client = module === 'ioredis' ? ioredis(addresses[0], addresses[1]) : await tally(module, addresses)
const prefix = randomUUID().slice(0, 8)
const groups = Array.from({ length: GROUPS }, (_, i) => `${prefix}:${i}`)
/** @type {number[]} of the first caller, so that timing the calls costs next to nothing */
const latenciesMs = []
let calls = 0
let running = true

/** @param {boolean} timed */
async function call(timed) {
  while (running) {
    const beganMs = timed ? performance.now() : 0
    await client.increase(groups[calls++ % GROUPS])
    if (timed) latenciesMs.push(performance.now() - beganMs)
  }
}

const ended = Promise.all(Array.from({ length: Number(callers) }, (_, i) => call(i === 0)))
while (calls < WARMUP_CALLS) await sleep(100)
latenciesMs.length = 0
const before = { calls, cpu: process.cpuUsage(), ms: performance.now() }
await sleep(Number(durationMs))
const { user, system } = process.cpuUsage(before.cpu)
const measured = calls - before.calls
const perSecond = (1000 * measured) / (performance.now() - before.ms)
running = false
await ended

const values = await Promise.all(groups.map(client.read))
assert.equal(values.reduce((sum, value) => sum + value), calls, 'the counters differ from the number of calls')
await client.close()

latenciesMs.sort((a, b) => a - b)
/** @param {number} share */
const quantileNs = (share) => Math.round(latenciesMs[Math.floor(share * latenciesMs.length)] * 1e6)
console.log(JSON.stringify({ perSecond, latency: { p50Ns: quantileNs(0.5), p99Ns: quantileNs(0.99) }, clientMicros: (user + system) / measured }))
