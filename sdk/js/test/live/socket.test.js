// The socket in a real browser, with real nodes.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import path from 'node:path'
import { pipeline } from 'node:stream'
import { after, before, describe, test } from 'node:test'
import { sign } from '../../../../examples/token.js'
import { connect } from '../../src/index.js'
import { until } from '../fakenode.js'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, skipFor } from './cluster.js'

const SECRET = 'the secret of a test, with enough bytes'
const RULES = `
- {groups: ["*"], may: [read, watch, contribute, contributors], max: 1}
- {groups: ["*"], keys: [n], may: [increase, set], max: 9223372036854775807}`

describe('the socket of a page', skipFor(missingForBrowser()), () => {
  /** @type {Cluster} */
  let cluster
  /** @type {import('playwright-core').Browser} */
  let browser
  /** @type {import('../../types/index.d.ts').Chat} */
  let service
  before(async () => {
    cluster = await Cluster.prepare()
    const secret = path.join(cluster.directory, 'secret')
    writeFileSync(secret, SECRET, { mode: 0o600 })
    const rules = path.join(cluster.directory, 'rules.yaml')
    writeFileSync(rules, RULES, { mode: 0o600 })
    Object.assign(cluster.environment, { TALLY_SOCKET_REQUESTS: 'true', TALLY_USER_RULES_FILE: rules, TALLY_IDENTITY: 'jwt', TALLY_JWT_SECRET_FILE: secret, TALLY_TOKEN: sign(SECRET, 'operator', 'admin') })
    await cluster.run('up')
    service = connect(cluster.endpoints, { token: sign(SECRET, 'backend', 'service'), timeout: 30_000 })
    browser = await launch()
  })
  after(async () => {
    await browser?.close()
    await service?.destroy()
    cluster?.end()
  })

  /**
   * @param {import('node:test').TestContext} t
   * @param {http.RequestListener} serve
   */
  async function listen(t, serve) {
    const server = http.createServer(serve).listen(0, '127.0.0.1')
    await once(server, 'listening')
    t.after(() => server.close().closeAllConnections())
    return `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`
  }

  /**
   * Opens a page that shows a group in three ways.
   *
   * @param {import('node:test').TestContext} t
   * @param {string} group
   * @param {{endpoints?: string[], token?: () => string, headers?: Record<string, string>}} [options]
   */
  async function open(t, group, { endpoints = cluster.endpoints, token = () => sign(SECRET, group, 'user'), headers } = {}) {
    const site = await listen(t, (request, response) => {
      if (request.url === '/tally.mjs') return response.writeHead(200, { 'Content-Type': 'text/javascript' }).end(readFileSync(new URL('../../dist/tally.mjs', import.meta.url)))
      response.writeHead(200, { 'Content-Type': 'text/html', ...headers }).end('<!doctype html><title>socket</title>')
    })
    const page = await browser.newPage()
    t.after(() => page.close())
    const seen = { sockets: /** @type {import('playwright-core').WebSocket[]} */ ([]), requests: 0, tokens: 0, responses: 0 }
    page.on('websocket', (socket) => {
      seen.sockets.push(socket)
      socket.on('framesent', ({ payload }) => String(payload).includes('"auth"') && seen.tokens++)
      socket.on('framereceived', ({ payload }) => JSON.parse(String(payload)).type === 'response' && seen.responses++)
    })
    page.on('request', (request) => request.url().includes('/v1/') && seen.requests++)
    await page.exposeFunction('token', token)
    await page.goto(site)
    await page.evaluate(`(async () => {
      const { connect } = await import('/tally.mjs')
      const group = ${JSON.stringify(group)}
      globalThis.tally = connect(${JSON.stringify(endpoints)}, { token })
      globalThis.shown = {}
      tally.live([{ group }], ([{ counters }]) => (shown.live = counters.gifts))
      tally.watch(group, ({ gifts }) => (shown.watch = gifts))
      tally.watchContributors(group, 'gifts', ({ entries }) => (shown.top = entries[0]?.value), { limit: 1 })
    })()`)
    let gifts = 0
    const current = async () => {
      await service.contribute(group, 'gifts', { user: 'ann', value: ++gifts })
      await page.waitForFunction(`[shown.live, shown.watch, shown.top].every((value) => value === ${gifts})`)
    }
    await current()
    // On a busy machine, the page may begin with streams.
    const onSocket = async () => {
      const before = seen.responses
      for (let reads = 0; seen.responses === before; reads++) {
        assert.ok(reads < 100, 'no read has taken the socket')
        await page.evaluate(`tally.get(${JSON.stringify(group)})`)
      }
    }
    return { page, seen, current, onSocket }
  }

  test('carries changes, reads and refusals, each as the current user', async (t) => {
    let user = 'cat'
    const { page, seen, onSocket } = await open(t, 'calls', { token: () => sign(SECRET, user, 'user') })
    for (user of ['cat', 'dan']) {
      await page.evaluate('tally.userChanged()')
      await onSocket()
      const requests = seen.requests
      const results = await page.evaluate(`(async () => [
        (await tally.set('房间 1?', 'n', 2n ** 62n + 1n)).value,
        (await tally.get('房间 1?')).n,
        await tally.increase('calls', 'n', { max: 0 }).catch(({ reason, definite }) => [reason, definite]),
        (await tally.contribute('calls', 'likes')).value,
        (await tally.query([{ group: 'calls', user: tally.user }])).results[0].contributions.likes.value,
      ])()`)
      assert.deepEqual(results, [2n ** 62n + 1n, 2n ** 62n + 1n, ['out_of_bounds', true], 1, 1])
      assert.equal(seen.requests, requests)
    }
    assert.equal((await service.get('calls')).likes, 2)
  })

  test('counts a change once if it closes before the response', async (t) => {
    const { page, seen, onSocket } = await open(t, 'closes')
    await onSocket()
    const requests = seen.requests
    await page.evaluate(`{
      const { send } = WebSocket.prototype
      WebSocket.prototype.send = function (message) {
        WebSocket.prototype.send = send
        this.onmessage = ({ data }) => JSON.parse(data).type === 'response' && this.close()
        this.send(message)
      }
      tally.increase('closes', 'n')
    }`)
    assert.equal((await service.get('closes')).n, 1)
    assert.ok(seen.requests > requests)
  })

  test('loses no change that it has swallowed when the page is left', async (t) => {
    const { page, onSocket } = await open(t, 'left')
    await onSocket()
    /** @type {unknown} */
    let counted
    t.after(service.watch('left', ({ n }) => (counted = n)))
    await page.evaluate(`new Promise((resolve) => {
      WebSocket.prototype.send = resolve
      tally.increase('left', 'n')
    })`)
    await page.goto(`${page.url()}elsewhere`)
    await until(() => counted === 1)
  })

  test('carries everything, and moves when its node is killed', async (t) => {
    const { page, seen, current } = await open(t, 'moves')
    // More subscriptions than the rate limit allows reads, and than a browser has connections.
    await page.evaluate(`Promise.all(Array.from({ length: 60 }, (_, i) => new Promise((resolve, failed) => tally.watchContributors('post:' + i, 'likes', resolve, { failed }))))`)
    await current()
    // On a busy machine, the page may begin with streams.
    const requests = seen.requests
    await current()
    const [socket, ...others] = seen.sockets.filter((each) => !each.isClosed())
    assert.deepEqual([others, seen.requests], [[], requests])
    assert.match(socket.url(), /^ws:\/\/[^?]*\/v1\/socket\?int64=string$/)

    const node = Object.entries(cluster.nodes).find(([, url]) => new URL(url).port === new URL(socket.url()).port)?.[0] ?? ''
    await cluster.run('kill', node)
    t.after(() => cluster.run('start', node))
    await current()
    await until(() => seen.sockets.filter((each) => !each.isClosed()).length === 1)
  })

  test('gets the token of the next user without reconnecting', async (t) => {
    let user = 'ann'
    const { page, seen, current } = await open(t, 'next', { token: () => sign(SECRET, user, 'user') })
    await until(() => seen.tokens > 0)
    const [sockets, tokens] = [seen.sockets.length, seen.tokens]
    user = 'bob'
    await page.evaluate('tally.userChanged()')
    await current()
    await until(() => seen.tokens > tokens)
    assert.equal(seen.sockets.length, sockets)
  })

  test('gives way to streams behind a proxy without upgrades', async (t) => {
    const proxy = await listen(t, (request, response) => {
      const headers = { ...request.headers, connection: 'close', upgrade: '' }
      const onward = http.request(cluster.endpoints[0] + request.url, { method: request.method, headers }, (reply) => {
        response.writeHead(reply.statusCode ?? 502, reply.headers).flushHeaders()
        pipeline(reply, response, () => {})
      })
      response.on('close', () => onward.destroy())
      pipeline(request, onward, () => {})
      onward.on('error', () => response.destroy())
    })
    const { seen, current } = await open(t, 'proxy', { endpoints: [proxy] })
    await current()
    assert.deepEqual([seen.sockets.length > 0, seen.tokens], [true, 0])
  })

  test('gives way to streams if the policy of the page forbids it', async (t) => {
    const { seen, current } = await open(t, 'policy', { headers: { 'Content-Security-Policy': `connect-src ${cluster.endpoints.join(' ')}` } })
    await current()
    assert.equal(seen.tokens, 0)
  })
})
