// Measures the traffic of docs/reference/benchmarks.md on a cluster of its own: npm run traffic

import { once } from 'node:events'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/index.js'
import { Cluster } from './cluster.js'

const LIKES_PER_SECOND = 100
const ROOM_SECONDS = 60
const IDLE_SECONDS = 10
const group = 'live:1'
const ignore = () => {}

const cluster = await Cluster.start()
const leaderURL = (await (await fetch(`${cluster.nodes.n1}/v1/cluster`)).json()).leader.url
const service = connect(leaderURL)

/** Returns the bytes that all nodes have sent to each other. */
async function peerBytes() {
  let bytes = 0
  for (const url of cluster.endpoints) {
    const metrics = await (await fetch(`${url}/metrics`)).text()
    for (const [, value] of metrics.matchAll(/^tally_peer_bytes_total\S* (\S+)/gm)) bytes += Number(value)
  }
  return bytes / 2 // both ends count them
}

/**
 * @param {string} name
 * @param {number} times
 * @param {number} units in each step
 * @param {() => Promise<unknown>} step
 */
async function measurePeers(name, times, units, step) {
  const before = await peerBytes()
  for (let i = 0; i < times; i++) await step()
  const bytes = (await peerBytes()) - before
  console.log(`between the nodes, ${name}: ${Math.round(bytes / times / units)} bytes`)
}

/** Connects a viewer through a relay that counts what it downloads. */
async function connectViewer(options = {}) {
  const downloaded = { bytes: 0 }
  const relay = net.createServer((near) => {
    const far = net.connect(Number(new URL(leaderURL).port), '127.0.0.1')
    far.on('data', (data) => (downloaded.bytes += data.length))
    near.pipe(far).pipe(near)
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  const { port } = /** @type {net.AddressInfo} */ (relay.address())
  return { downloaded, tally: connect(`http://127.0.0.1:${port}`, { userID: 'viewer-0', ...options }) }
}

async function measureViewers() {
  const events = await connectViewer()
  events.tally.watch(group, ignore)

  const conflated = await connectViewer({ conflate: true })
  conflated.tally.on('onGroupCounterUpdated', ignore)
  await conflated.tally.joinGroup({ groupID: group })

  const page = await connectViewer()
  page.tally.live([
    { group, user: 'viewer-0' },
    { group, contributors: 'likes', users: ['viewer-0'] },
    { group, contributors: 'likes', limit: 5 },
    { group, present: 'viewers' },
  ], ignore)

  const likes = []
  const beganMs = Date.now()
  for (let i = 0; i < LIKES_PER_SECOND * ROOM_SECONDS; i++) {
    await sleep(Math.max(0, beganMs + (1000 * i) / LIKES_PER_SECOND - Date.now()))
    likes.push(service.contribute(group, 'likes', { user: `viewer-${i}` }))
  }
  await Promise.all(likes)
  for (const [name, { downloaded }] of Object.entries({ events, conflated, page })) {
    console.log(`a viewer, ${name}: ${Math.round((downloaded.bytes / ROOM_SECONDS) * 3600 / 1e6)} MB per hour`)
  }
}

const change = () => service.increase('room', 'likes')
await measurePeers('a lone change', 1000, 1, change)
await measurePeers('a change under load', 140, 500, () => Promise.all(Array.from({ length: 500 }, change)))
await measurePeers('an idle second', IDLE_SECONDS, 1, () => sleep(1000))
await measureViewers()
process.exit(0)
