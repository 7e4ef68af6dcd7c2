// What only sockets do, in virtual time. subscriptions.test.js has the failures that all carriers meet.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tokenWith } from './fakenode.js'
import { Simulation, down, refusal, silent } from './simulation.js'
import { withSockets } from './sockets.js'

/** @param {import('node:test').TestContext} t */
function prepare(t) {
  const cluster = new Simulation(t)
  const network = withSockets(t, cluster)
  /** @type {unknown[]} what each of three subscriptions shows */
  const shown = [0, 0, 0]
  const start = (options = {}) => {
    const tally = cluster.connect({ watch: 'socket', ...options })
    const stops = [
      tally.live([{ group: 'g' }], ([{ counters }]) => (shown[0] = counters?.n)),
      tally.watch('g', ({ n }) => (shown[1] = n)),
      tally.watchRanking('top', ({ entries }) => (shown[2] = entries[0].value), { limit: 3, order: 'asc' }),
    ]
    return { tally, stop: () => stops.forEach((stop) => stop()) }
  }
  const current = async (/** @type {number} */ ms) => {
    cluster.increase()
    assert.ok(await cluster.pass(ms, () => shown.every((value) => value === cluster.value)), `shown: ${shown}, and not ${cluster.value}`)
  }
  const overHTTP = () => cluster.requests.filter(({ init }) => !init.headers.Upgrade).length
  return { cluster, network, start, current, overHTTP }
}

test('all subscriptions share one socket, which closes after the last', async (t) => {
  const { cluster, network, start, current, overHTTP } = prepare(t)
  const { tally, stop } = start({ userID: 'ann' })
  await current(500)
  const stopStale = tally.live([{ group: 'h' }], () => {}, { consistency: 'stale' })
  await cluster.pass(60_000)
  await current(0)
  assert.deepEqual([network.attempts, overHTTP()], [1, 0])
  assert.deepEqual(network.sent[0], { type: 'auth', user: 'ann' })
  assert.ok(network.sent.some(({ body }) => JSON.stringify(body) === '{"reads":[{"ranking":"top","limit":3,"order":"asc"}]}'))
  assert.equal(network.sent.at(-1).consistency, 'stale')
  stop()
  stopStale()
  await cluster.pass(1000)
  assert.deepEqual([network.open.size, cluster.connections.size], [0, 0])
})

test('a new token needs no new socket and no new subscription', async (t) => {
  const { cluster, network, start, current } = prepare(t)
  /** @type {string[]} */
  const tokens = []
  const token = async () => {
    const iat = Math.floor(Date.now() / 1000)
    const next = tokenWith({ sub: 'ann', iat, exp: iat + 60 })
    setTimeout(() => cluster.expire(next), 60_000)
    tokens.push(next)
    return next
  }
  start({ token })
  await cluster.pass(1000)
  const before = network.sent.length
  await cluster.pass(300_000)
  await current(0)
  assert.equal(network.attempts, 1)
  assert.ok(tokens.length > 5)
  assert.deepEqual(network.sent.slice(before), tokens.slice(1).map((token) => ({ type: 'auth', token })))
})

test('the subscriptions of one user end before the socket hears of the next', async (t) => {
  const { cluster, network, start, current } = prepare(t)
  const { tally } = start({ userID: 'ann', token: 'of-ann' })
  await cluster.pass(1000)
  const before = network.sent.length
  await tally.login({ userID: 'bob', userSig: 'of-bob' })
  await current(1000)
  assert.deepEqual(network.sent.slice(before, before + 4).map(({ type, token }) => token ?? type), ['end', 'end', 'end', 'of-bob'])
})

for (const [proxy, ms] of /** @type {const} */ ([['refuses', 500], ['throws', 500], ['swallows', 2500]])) {
  test(`streams replace a socket that the network ${proxy}, until one gets through`, async (t) => {
    const { cluster, network, start, current, overHTTP } = prepare(t)
    network.proxy = proxy
    const { tally } = start()
    await current(ms)
    await cluster.pass(100_000)
    const { attempts } = network
    assert.ok(attempts <= 5, `${attempts} attempts`)

    let later = false
    tally.watchContributors('g', 'n', () => (later = true))
    assert.ok(await cluster.pass(100, () => later), 'the client has not remembered what worked')
    assert.equal(network.attempts, attempts)

    network.proxy = 'passes'
    const before = overHTTP()
    await cluster.pass(600_000)
    await current(0)
    assert.deepEqual([network.open.size, cluster.connections.size, overHTTP()], [1, 4, before])
    assert.ok([...cluster.connections].every(({ init }) => init.headers.Upgrade), 'a stream is left')
  })
}

for (const roundTripMs of [1500, 3000]) {
  test(`a client gets its socket at a round trip of ${roundTripMs} ms`, async (t) => {
    const { cluster, network, start, current } = prepare(t)
    cluster.tripMs = 2 * roundTripMs // a fake socket takes two trips, and a real one four
    start()
    await cluster.pass(40_000)
    await current(0)
    assert.deepEqual([network.attempts, network.open.size], [2, 1])
    assert.ok([...cluster.connections].every(({ init }) => init.headers.Upgrade), 'a stream is left')
  })
}

test('subscriptions are back after two attempts if the next two nodes are frozen', async (t) => {
  const { cluster, network, start, current } = prepare(t)
  start()
  await current(500)
  const [socket] = network.open
  cluster.fail(cluster.hosts.filter((host) => host !== socket.host), silent)
  socket.close()
  assert.ok(await cluster.pass(5000, () => network.attempts === 2))
  await current(11_000)

  await cluster.pass(30_000)
  await current(0)
  assert.ok([...cluster.connections].every(({ init }) => init.headers.Upgrade), 'a stream is left')
})

test('a socket opens again after the link has become slow', async (t) => {
  const { cluster, network, start, current } = prepare(t)
  start()
  await current(500)
  cluster.tripMs = 6000
  for (const socket of network.open) socket.close()
  await current(30_000)
  assert.deepEqual([network.attempts, network.open.size], [3, 1])
})

for (const attemptTimeout of [undefined, 5000]) {
  test(`a large first message ${attemptTimeout ? 'gets no more than an explicit attemptTimeout' : 'gets more time on the next socket'}`, async (t) => {
    const { cluster } = prepare(t)
    const { fetch } = cluster
    cluster.fetch = async (url, init) => {
      await new Promise((resolve) => setTimeout(resolve, 8000))
      return fetch(url, init)
    }
    let shown = false
    cluster.connect({ watch: 'socket', attemptTimeout }).live([{ group: 'g' }], () => (shown = true))
    await cluster.pass(15_000)
    assert.equal(shown, attemptTimeout === undefined)
  })
}

test('long polls replace a socket behind a proxy that also buffers streams', async (t) => {
  const { cluster, network, start, current } = prepare(t)
  network.proxy = 'refuses'
  cluster.buffers = true
  start()
  await current(6000)
})

test('streams replace a socket that has worked before', async (t) => {
  const { network, start, current, overHTTP } = prepare(t)
  start()
  await current(500)
  network.proxy = 'refuses'
  for (const socket of network.open) socket.close()
  await current(5000)
  assert.ok(overHTTP() > 0)
})

test('a client returns to its socket after every outage', async (t) => {
  const { cluster, network, start, current } = prepare(t)
  start()
  for (let outageMs = 100; outageMs < 100_000; outageMs *= 2) {
    await current(5000)
    await cluster.pass(3000)
    assert.equal(network.open.size, 1)
    assert.ok([...cluster.connections].every(({ init }) => init.headers.Upgrade), `a stream is left after ${outageMs / 2} ms`)
    cluster.fail(cluster.hosts, down)
    await cluster.pass(outageMs)
    cluster.faults.clear()
  }
})

test('all subscriptions leave a node that is cut off for one new socket', async (t) => {
  const { cluster, network, start, current } = prepare(t)
  start()
  await cluster.pass(1000)
  const [socket] = network.open
  cluster.faults.set(socket.host, () => refusal('no_leader', 503))
  const error = await refusal('no_leader', 503).json()
  for (const { id } of network.sent.filter(({ body }) => body)) socket.emit({ type: 'error', id, error, retryAfter: 1 })
  await current(2500)
  assert.deepEqual([network.attempts, network.open.size, network.open.has(socket)], [2, 1, false])
})

test('the close code tells a node whether the user has left', async (t) => {
  const { cluster, network } = prepare(t)
  const leave = cluster.connect({ watch: 'socket' }).live([{ group: 'g' }], () => {})
  await cluster.pass(1000)
  const [silent] = network.open
  cluster.faults.set(silent.host, () => new Promise(() => {}))
  await cluster.pass(20_000)
  assert.deepEqual(network.closeCodes, [4000])
  leave()
  await cluster.pass(20_000)
  assert.deepEqual(network.closeCodes, [4000, 1000])
})

test('a socket of another cluster is not used', async (t) => {
  const { cluster, network, start, current } = prepare(t)
  for (const host of cluster.hosts) network.clusters.set(host, 'home')
  start()
  await cluster.pass(1000)
  const [first] = network.open
  for (const host of cluster.hosts) if (host !== first.host) network.clusters.set(host, 'other')
  first.close()
  await current(4000)
  await cluster.pass(2000)
  assert.deepEqual([...network.open].map(({ host }) => host), [first.host])
})

test('a custom fetch, and the option watch, turn sockets off', async (t) => {
  const { network, start, current } = prepare(t)
  for (const watch of [undefined, 'stream', 'poll']) {
    const { stop } = start({ watch })
    await current(500)
    stop()
  }
  assert.equal(network.attempts, 0)
})

test('a message that makes no sense ends only its subscription, or else the socket', async (t) => {
  const { cluster, network, start, current } = prepare(t)
  start()
  await cluster.pass(1000)
  const [socket] = network.open
  socket.emit({ type: 'of a later version' })
  socket.emit({ type: 'error', error: await refusal('invalid_request', 400).json() })
  await current(1000)
  const { id } = network.sent.findLast(({ body }) => body)
  for (const each of network.open) each.emit({ type: 'data', id, data: { results: 7 } })
  await current(1000)
})

test('a page on a full node replaces its live query, also after a refused subscription', async (t) => {
  const { cluster, network, start, current } = prepare(t)
  const { tally } = start()
  await cluster.pass(1000)
  const [socket] = network.open
  const error = await refusal('overloaded', 503).json()
  network.proxy = 'refuses'
  const send = t.mock.method(socket, 'send', () => {})
  const stop = tally.watchRanking('other', () => {})
  await cluster.pass(100)
  const { id } = JSON.parse(String(send.mock.calls[0].arguments[0]))
  send.mock.restore()
  socket.emit({ type: 'error', id, error })
  assert.ok(await cluster.pass(5000, () => network.attempts === 2), 'the refused one tries another node')
  stop()

  tally.live([{ group: 'h' }], () => {})
  await cluster.pass(1000)
  assert.equal(network.sent.at(-1).body?.reads.length, 2)
  await current(500)
})
