// The queue of a server's attempts, with a cluster that has too little capacity. TALLY_SEED gives another run.

import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test } from 'node:test'
import { REQUESTS_MAX, REQUESTS_RESERVED } from '../src/batching/cap.js'
import { BusyCluster } from './busycluster.js'

/** @typedef {(tally: import('../types/index.d.ts').Chat) => Promise<unknown>} Call */

const seed = Number(process.env.TALLY_SEED ?? 0x2545f491)
const range = (/** @type {number} */ length) => [...Array(length).keys()]
const below = (/** @type {number} */ count) => Math.floor(Math.random() * count)

/** @type {(name: string, run: (cluster: BusyCluster, t: import('node:test').TestContext) => Promise<void>) => void} */
function simulate(name, run) {
  void test(`${name} (seed ${seed})`, (t) => run(new BusyCluster(t, seed), t))
}

/** @type {typeof simulate} for tests with thousands of calls */
function simulateInTierAll(name, run) {
  if (process.env.TEST_TIER === 'all') simulate(name, run)
  else void test(name, { skip: 'needs TEST_TIER=all' }, () => {})
}

/** @param {number} ms */
function signalAfter(ms) {
  const control = new AbortController()
  setTimeout(() => control.abort('too late'), ms)
  return control.signal
}

/** @type {Call} */
const increase = (tally) => tally.increase('g', 'n', { timeout: 2000 })

/** @type {Record<string, {call?: Call, clients?: number, share?: boolean, unknownMax?: number, nodes?: Partial<BusyCluster>}>} */
const surges = {
  'changes': {},
  'reads': { call: (tally) => tally.get(`g${below(1e6)}`, { timeout: 2000 }) },
  'separate requests': { share: false, nodes: { capacity: 100 } },
  '20 clients': { clients: 20, nodes: { capacity: 500 } },
  'a distant client': { nodes: { tripMs: 50 } },
  'nodes that refuse': { nodes: { waitMaxMs: 150 } },
  // The client cannot know the time of a signal, so it sends some calls too late.
  'calls with signals': { call: (tally) => tally.increase('g', 'n', { signal: signalAfter(2000) }), unknownMax: 0.08, nodes: { capacity: 1000 } },
}
for (const [name, { call = increase, clients = 1, share = true, unknownMax = 0.03, nodes }] of Object.entries(surges)) {
  const inTier = name === 'changes' ? simulate : simulateInTierAll
  inTier(`goodput holds in a surge, and recovers: ${name}`, async (cluster, t) => {
    const { capacity } = Object.assign(cluster, { capacity: 200, ...nodes })
    const all = range(clients).map(() => cluster.connect({ share }))
    const callAny = () => call(all[below(clients)])
    await cluster.offer(2 * capacity, 8000, callAny)
    await cluster.offer(capacity / 2, 4000, callAny)
    await cluster.pass(2000)
    const goodput = cluster.goodput(4000, 8000) / capacity
    const calls = cluster.outcomes.length
    const unknown = cluster.errors().filter(({ definite }) => !definite).length
    t.diagnostic(`goodput ${goodput}, ${unknown} of ${calls} unknown`)
    assert.ok(goodput >= 0.7 && unknown <= unknownMax * calls)
    assert.deepEqual([calls, cluster.errors(11_000)], [18 * capacity, []])
    assert.ok(cluster.applied.size <= calls - cluster.errors().length + unknown, 'a change has failed definitely, and was applied')
  })
}

simulateInTierAll('a busy cluster gets few and large requests', async (cluster) => {
  const tally = cluster.connect()
  await cluster.offer(2 * cluster.capacity, 2000, () => increase(tally))
  await cluster.pass(2000)
  const changesPerRequest = cluster.applied.size / cluster.requests.length
  assert.ok(changesPerRequest >= 25, `${changesPerRequest} changes in a request`)
})

simulate('collecting a bulk leaves time for a network that has become slow', async (cluster) => {
  const tally = cluster.connect()
  await cluster.offer(100, 100, () => increase(tally))
  cluster.tripMs = 930
  for (const _ of range(50)) {
    void cluster.record(tally.increase('g', 'n', { timeout: 1000 }))
    await cluster.pass(70)
  }
  await cluster.pass(1000)
  assert.deepEqual(cluster.errors(), [])
})

simulate('a call that was never sent fails definitely, with the code of a timeout', async (cluster) => {
  const tally = cluster.connect({ share: false })
  const definiteErrors = async () => {
    const { nowMs } = cluster
    for (const _ of range(600)) void cluster.record(increase(tally))
    await cluster.pass(3000)
    return new Set(cluster.errors(nowMs).filter(({ definite }) => definite).map(({ reason, code }) => `${reason} ${code}`))
  }
  cluster.capacity = 200
  assert.deepEqual(await definiteErrors(), new Set(['overloaded 2801']))
  cluster.tripMs = 60_000
  assert.deepEqual(await definiteErrors(), new Set(['timeout 2801']))
})

simulateInTierAll('a burst succeeds if the cluster can answer it in time, and a hurried call overtakes it', async (cluster) => {
  cluster.capacity = 500
  const tally = cluster.connect()
  for (const _ of range(4000)) void cluster.record(tally.increase('g', 'n'))
  await cluster.pass(4000)
  void cluster.record(tally.increase('g', 'n', { timeout: 3000 }))
  await cluster.pass(11_000)
  assert.deepEqual([cluster.errors(), cluster.applied.size], [[], 4001])
  assert.equal(cluster.outcomes.at(-1)?.begunMs, 0, 'the hurried call ended last')
})

for (const callers of [64, 1200]) {
  simulateInTierAll(`${callers} callers at a distance of 50 ms hardly wait in the client`, async (cluster) => {
    Object.assign(cluster, { capacity: 1e7, tripMs: 50 })
    const tally = cluster.connect()
    range(callers).forEach(async () => {
      for (const _ of range(4)) await cluster.record(increase(tally))
    })
    await cluster.pass(1000)
    const last = cluster.outcomes.slice(2 * callers).map(({ begunMs, endedMs }) => endedMs - begunMs)
    const meanMs = last.reduce((sum, ms) => sum + ms) / last.length
    assert.ok(last.length === 2 * callers && meanMs <= 60, `${meanMs} ms`)
  })
}

/** @type {Record<string, {latencyMs: number, jitterMs?: number, riseMs?: number, perSecond?: number, reportedMs?: number}>} */
const slowNetworks = {
  'half of the timeout': { latencyMs: 500 },
  'three quarters': { latencyMs: 750 },
  'nine tenths': { latencyMs: 900 },
  'with jitter': { latencyMs: 450, jitterMs: 300 },
  'mostly jitter': { latencyMs: 50, jitterMs: 800 },
  'a slow drift': { latencyMs: 500, riseMs: 30_000 },
  'rising like a surge': { latencyMs: 750, riseMs: 2000 },
  'rising to nine tenths': { latencyMs: 900, riseMs: 5000 },
  'a slightly busy node': { latencyMs: 850, reportedMs: 80 },
  'many calls': { latencyMs: 750, perSecond: 2000 },
}
for (const [name, { latencyMs, jitterMs = 0, riseMs = 1, perSecond = 100, reportedMs = 0 }] of Object.entries(slowNetworks)) {
  const inTier = name === 'rising like a surge' ? simulate : simulateInTierAll
  inTier(`a slow network is no overload: ${name}`, async (cluster) => {
    Object.assign(cluster, { capacity: 1e6, waitMinMs: reportedMs })
    const tally = cluster.connect()
    await cluster.offer(perSecond, riseMs + 5000, () => {
      const sinceMs = cluster.nowMs - 1000
      if (sinceMs > 0) cluster.tripMs = Math.min(1, sinceMs / riseMs) * latencyMs + below(jitterMs)
      return tally.increase('g', 'n', { timeout: 1000 })
    })
    await cluster.pass(1000)
    assert.equal(cluster.errors().length, 0)
  })
}

simulateInTierAll('calls that are too hasty for the network do not starve others', async (cluster) => {
  cluster.capacity = 1e6
  const tally = cluster.connect()
  await cluster.offer(200, 8000, () => {
    if (cluster.nowMs > 1000) cluster.tripMs = 400
    tally.increase('g', 'n', { timeout: 200 }).catch(() => {})
    return increase(tally)
  })
  await cluster.pass(2000)
  assert.equal(cluster.errors().length, 0)
})

simulateInTierAll('if all calls were too hasty, a burst is still sent at once', async (cluster) => {
  Object.assign(cluster, { capacity: 1e6, tripMs: 400 })
  const tally = cluster.connect()
  await cluster.offer(100, 3000, () => tally.increase('g', 'n', { timeout: 100 }))
  await cluster.pass(200)
  for (const _ of range(500)) void cluster.record(tally.increase('g', 'n', { timeout: 600 }))
  await cluster.pass(1000)
  assert.equal(cluster.errors(3100).length, 0)
})

simulateInTierAll('a short outage sets no limit, even if the network is slow afterwards', async (cluster) => {
  cluster.capacity = 1e6
  const tally = cluster.connect()
  for (const [tripMs, lengthMs] of [[2, 1000], [60_000, 1000], [750, 3000]]) {
    cluster.tripMs = tripMs
    await cluster.offer(300, lengthMs, () => tally.increase('g', 'n', { timeout: 1000 }))
  }
  await cluster.pass(1000)
  assert.equal(cluster.errors(2001).length, 0)
})

simulateInTierAll('lost requests set no limit', async (cluster) => {
  cluster.capacity = 1e6
  const tally = cluster.connect()
  await cluster.offer(300, 8000, () => {
    cluster.tripMs = below(20) === 0 ? 60_000 : 50 + below(800)
    return tally.increase('g', 'n', { timeout: 1000 })
  })
  await cluster.pass(1000)
  assert.deepEqual(cluster.errors().filter(({ definite }) => definite), [])
})

simulate('short calls succeed as soon as an outage ends', async (cluster) => {
  const tally = cluster.connect()
  for (const [tripMs, lengthMs] of [[2, 500], [60_000, 4000], [2, 3000]]) {
    cluster.tripMs = tripMs
    await cluster.offer(20, lengthMs, () => tally.increase('g', 'n', below(4) ? {} : { timeout: 1000 }))
  }
  await cluster.pass(1000)
  assert.deepEqual(cluster.errors(4501), [])
})

// To the client, a pause of its process also looks like a slow response.
simulate('one slow response sheds no later call', async (cluster) => {
  Object.assign(cluster, { capacity: 1e6, tripMs: 3000 })
  const tally = cluster.connect({ share: false })
  void cluster.record(tally.get('g'))
  await cluster.pass(3010)
  cluster.tripMs = 300
  for (const _ of range(3 * REQUESTS_MAX)) void cluster.record(tally.increase('g', 'n', { timeout: 1000 }))
  await cluster.pass(1000)
  assert.deepEqual([cluster.applied.size, cluster.errors().length], [3 * REQUESTS_MAX, 0])
})

simulate('calls leave when a hard limit ends, though no response comes', async (cluster) => {
  Object.assign(cluster, { capacity: 1e6, waitMinMs: 900 })
  const tally = cluster.connect({ timeout: 10_000, attemptTimeout: 10_000 })
  for (const _ of range(10)) void cluster.record(increase(tally))
  await cluster.pass(950)
  Object.assign(cluster, { waitMinMs: 0, tripMs: 6000 })
  for (const _ of range(50)) void cluster.record(tally.increase('g', 'n'))
  await cluster.pass(10_000)
  assert.deepEqual([cluster.outcomes.length, cluster.errors().length], [60, 0])
})

simulate('stale reads continue while changes wait for a leader', async (cluster) => {
  cluster.capacity = 1e6
  const tally = cluster.connect({ share: false })
  await cluster.offer(10, 100, () => increase(tally))
  await cluster.pass(10)
  cluster.tripMs = 4000
  for (const _ of range(2 * REQUESTS_MAX)) tally.increase('g', 'n').catch(() => {})
  await cluster.pass(100)
  cluster.tripMs = 2
  await cluster.offer(20, 1000, () => tally.query([{ group: 'g' }], { consistency: 'stale', timeout: 1000 }))
  await cluster.pass(1000)
  assert.deepEqual([cluster.outcomes.length, cluster.errors()], [21, []])
})

for (const [share, calls] of /** @type {const} */ ([[false, 600], [true, 1500]])) {
  simulate(`timers that never fire block no call, with share: ${share}`, async (cluster) => {
    cluster.capacity = 1e6
    const tally = cluster.connect({ share })
    Object.assign(globalThis, { setTimeout: () => ({ cancel() {} }) }) // the cluster keeps its timers
    for (const _ of range(calls)) void cluster.record(increase(tally))
    await cluster.pass(200)
    assert.deepEqual([cluster.outcomes.length, cluster.errors()], [calls, []])
  })
}

/** @type {Record<string, Call>} */
const impatient = {
  'a timeout': (tally) => tally.increase('g', 'n', { timeout: 1000 }),
  'a signal': (tally) => tally.increase('g', 'n', { signal: signalAfter(200) }),
  'a signal of reads': (tally) => tally.get('g', { signal: signalAfter(1000) }),
}
for (const [name, call] of Object.entries(impatient)) {
  simulate(`a silent node is left though all callers give up by ${name}`, async (cluster) => {
    const tally = cluster.connect()
    await cluster.offer(50, 100, () => call(tally))
    cluster.silent.add(cluster.requests[0].host)
    await cluster.offer(50, 4000, () => call(tally))
    assert.deepEqual(cluster.errors(2000), [])
    assert.equal(new Set(cluster.requests.map(({ host }) => host)).size, 2)
  })
}

simulate('a node that serves other calls is not left', async (cluster) => {
  cluster.tripMs = 1500
  const tally = cluster.connect()
  await cluster.offer(20, 2000, () => tally.increase('g', 'n'))
  await cluster.offer(50, 4000, () => tally.increase('g', 'n', { signal: signalAfter(below(2) ? 1000 : 9000) }))
  assert.equal(new Set(cluster.requests.map(({ host }) => host)).size, 1)
})

simulate('pages wait for the Retry-After of an overloaded node, and do not return together', async (cluster, t) => {
  Object.assign(globalThis, { document: {} })
  t.after(() => Reflect.deleteProperty(globalThis, 'document'))
  cluster.waitMaxMs = -Infinity
  for (const _ of range(50)) void cluster.record(cluster.connect().get('g'))
  await cluster.pass(1900)
  const times = cluster.requests.slice(50).map(({ atMs }) => atMs)
  assert.ok(times.length === 50 && times[0] >= 1000 && times[49] - times[0] > 250, String(times))
})

simulate('a custom fetch has few requests open, each in the async context of its call', async (cluster, t) => {
  const context = new AsyncLocalStorage()
  t.after(() => context.disable())
  let strangers = 0
  /** @type {typeof cluster.fetch} */
  const fetch = (url, init) => {
    if (!url.includes(`/g${context.getStore()}/`)) strangers++
    return cluster.fetch(url, init)
  }
  const tally = cluster.connect({ fetch })
  for (const i of range(600)) void context.run(i, () => cluster.record(tally.increase(`g${i}`, 'n')))
  await cluster.pass(2000)
  assert.deepEqual([cluster.applied.size, strangers], [600, 0])
  assert.ok(cluster.openMax >= REQUESTS_MAX && cluster.openMax <= REQUESTS_MAX + REQUESTS_RESERVED, String(cluster.openMax))
})

for (const share of [undefined, true]) {
  simulate(`a custom fetch can wait for a call of its own client in a burst, with share: ${share}`, async (cluster) => {
    cluster.capacity = 1e5
    /** @type {typeof cluster.fetch} */
    const fetch = async (url, init) => {
      if ('Idempotency-Key' in init.headers || url.includes('/v1/bulk')) {
        await new Promise((resolve) => setTimeout(resolve, 20))
        void cluster.record(outside(() => tally.get('other')))
        await tally.get('quota')
      }
      return cluster.fetch(url, init)
    }
    const outside = AsyncLocalStorage.snapshot()
    const tally = cluster.connect({ fetch, share })
    const count = share ? 1500 : 300
    for (const _ of range(count)) void cluster.record(increase(tally))
    await cluster.pass(2000)
    assert.deepEqual([cluster.applied.size, cluster.errors().length], [count, 0])
  })
}
