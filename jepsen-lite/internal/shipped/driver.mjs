// Calls the JavaScript client for jepsen-lite. Each line of the input is a request, and each line of
// the output is an answer with the request's ID. nodejs.go has their fields.

import { AsyncLocalStorage } from 'node:async_hooks'
import { performance } from 'node:perf_hooks'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { URL, pathToFileURL } from 'node:url'
import { Relays } from './relay.mjs'

// A client falls back to streams silently, so the run asks which hosts have sent data on a socket.
const socketHosts = new Set()
globalThis.WebSocket = class extends globalThis.WebSocket {
  constructor(url, ...others) {
    super(url, ...others)
    this.addEventListener('message', ({ data }) => data.includes('"type":"data"') && socketHosts.add(new URL(url).host))
  }
}

const { connect } = await import(pathToFileURL(process.argv[2]).href)

const clients = new Map()
const relaysOf = new Map() // by client
const running = new Map() // by ID: the function that ends a watch, or the pages of a consumer

const answer = (id, fields) => process.stdout.write(`${JSON.stringify({ id, ...fields })}\n`)
const fail = (id, error) => answer(id, { error: String(error), code: error.reason, definite: error.definite })

function stepsOf(change) {
  if (change.type === 'reset') return Object.entries(change.counters).map(([key, value]) => ({ key, value }))
  if (change.type === 'increase') return [{ key: change.key, value: change.delta, delta: true, user: change.user }]
  return [{ key: change.key, value: change.value }]
}

const tenants = new AsyncLocalStorage()

function fetchAsTenant(url, init) {
  const tenant = tenants.getStore()
  return globalThis.fetch(url, { ...init, headers: { ...init.headers, ...(tenant && { 'X-Tally-User': tenant }) } })
}

/** @type {(endpoints: string[], group: string) => Promise<object>} returns a client whose sockets are cut */
async function connectThroughRelays(endpoints, group) {
  const relays = new Relays()
  const tally = connect(await Promise.all(endpoints.map((endpoint) => relays.open(endpoint))))
  tally.live([{ group }], () => {}) // changes open no socket
  relaysOf.set(tally, relays)
  return tally
}

// All clients share this thread. On a slow machine, their bursts would queue up without limit, and the
// run would blame the clients for the lag. The wait is short compared to the limit for that lag.
const IDLE_WAIT_MAX_MS = 3000
const SAMPLE_MS = 100
const BUSY_UTILIZATION = 0.8

/** @type {() => Promise<void>} waits until the event loop has time to spare, or for IDLE_WAIT_MAX_MS */
async function awaitIdle() {
  const endMs = performance.now() + IDLE_WAIT_MAX_MS
  while (performance.now() < endMs) {
    const before = performance.eventLoopUtilization()
    await sleep(SAMPLE_MS)
    if (performance.eventLoopUtilization(before).utilization < BUSY_UTILIZATION) return
  }
}

const calls = {
  async connect(_, { id, endpoints, transport, group }) {
    // With a fetch of its own, a client uses no socket.
    const options = {
      stream: { fetch: (url, init) => globalThis.fetch(url, init), share: true },
      poll: { watch: 'poll' },
      socket: {},
      tenants: { fetch: fetchAsTenant },
    }
    const tally = transport === 'cut' ? await connectThroughRelays(endpoints, group) : connect(endpoints, options[transport])
    clients.set(id, tally)
    answer(id, {})
  },

  async idle(_, { id }) {
    await awaitIdle()
    answer(id, {})
  },

  async increase(tally, { id, group, key, delta, excessive }) {
    const { value } = await tally.increase(group, key, { value: delta, ...(excessive && { max: 0 }) })
    answer(id, { value })
  },

  async read(tally, { id, group, key }) {
    answer(id, { value: (await tally.get(group))[key] })
  },

  watch(tally, { id, group, key }) {
    running.set(id, tally.watch(group, (counters) => answer(id, { value: counters[key] }), (error) => fail(id, error)))
  },

  live(tally, { id, group, key }) {
    const show = ([{ counters }]) => counters && answer(id, { value: counters[key] })
    running.set(id, tally.live([{ group }], show, { failed: (error) => fail(id, error) }))
  },

  consume(tally, { id, prefix, cursor }) {
    const control = new globalThis.AbortController()
    const pages = tally.changes(prefix, { cursor, signal: control.signal })[Symbol.asyncIterator]()
    running.set(id, Object.assign(() => control.abort(), { pages }))
    return calls.next(tally, { id })
  },

  async next(_, { id }) {
    const { value, done } = await running.get(id).pages.next()
    if (done) throw new Error('the iteration has ended without an error')
    answer(id, { page: { steps: value.changes.flatMap(stepsOf), cursor: value.cursor } })
  },

  sockets(_, { id, endpoints }) {
    answer(id, { value: endpoints.filter((url) => socketHosts.has(new URL(url).host)).length })
  },

  cuts(tally, { id }) {
    const { cuts, announced } = relaysOf.get(tally)
    answer(id, { value: cuts, onlyHTTP: announced === false })
  },

  end(_, { id }) {
    running.get(id)?.()
    running.delete(id)
  },
}

async function serve(request) {
  try {
    await tenants.run(request.tenant, calls[request.call], clients.get(request.client), request)
  } catch (error) {
    fail(request.id, error)
  }
}

for await (const line of createInterface({ input: process.stdin })) void serve(JSON.parse(line))
process.exit()
