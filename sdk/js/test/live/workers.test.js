// One client that all requests of a Cloudflare Worker share, in workerd and with a real node.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { sign } from '../../../../examples/token.js'
import { connect } from '../../src/index.js'
import { FakeNode, json, problem, silence, until } from '../fakenode.js'
import { Cluster, missingForCluster, root, skipFor } from './cluster.js'
import { codeIn } from './manual.js'
import { eventually } from './site.js'

/** @typedef {import('node:test').TestContext} Test */

const SECRET = 'a secret of at least 32 characters'
const TOKEN = sign(SECRET, 'site', 'service')
// The oldest compatibility dates that the manual allows, and that have weak references.
const [OLDEST, WEAK] = ['2024-10-14', '2025-05-05']

// Each request runs the function that its path names, and streams the lines that it writes.
const workerWith = (/** @type {string} */ code) => `import { connect } from 'tally.mjs'
  ${code}
  export default {
    fetch(request) {
      const [, name, group] = new URL(request.url).pathname.split('/')
      const { readable, writable } = new TransformStream()
      const writer = writable.getWriter()
      const write = (line) => writer.write(new TextEncoder().encode(line + '\\n'))
      write('begun')
      // A stream notices only at a write that its visitor has left.
      setInterval(() => write(''), 20)
      Promise.resolve(routes[name](group, write)).catch((error) => write(error.message))
      return new Response(readable)
    },
  }`

describe('a Worker with one client', skipFor(missingForCluster()), () => {
  /** @type {Cluster} */
  let cluster
  /** @type {import('../../types/index.d.ts').Chat} */
  let backend
  before(async () => {
    cluster = await Cluster.prepare()
    const secret = path.join(cluster.directory, 'secret')
    writeFileSync(secret, SECRET, { mode: 0o600 })
    Object.assign(cluster.environment, { TALLY_IDENTITY: 'jwt', TALLY_JWT_SECRET_FILE: secret, TALLY_TOKEN: sign(SECRET, 'operator', 'admin') })
    await cluster.run('up', '--nodes', '1')
    backend = connect(cluster.nodes.n1, { token: TOKEN, timeout: 60_000 })
  })
  after(async () => {
    await backend?.destroy()
    cluster?.end()
  })

  /**
   * Starts a Worker, and returns a function that requests a path.
   *
   * @param {Test} t
   * @param {string} source
   */
  async function start(t, source, date = OLDEST) {
    const cwd = mkdtempSync(path.join(cluster.directory, 'worker-'))
    copyFileSync(path.join(root, 'sdk/js/dist/tally.mjs'), path.join(cwd, 'tally.mjs'))
    writeFileSync(path.join(cwd, 'worker.js'), source)
    writeFileSync(path.join(cwd, 'config.capnp'), `using Workerd = import "/workerd/workerd.capnp";
      const config :Workerd.Config = (v8Flags = ["--expose-gc"], sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "worker")], services = [
        (name = "internet", network = (allow = ["127.0.0.1/32"])),
        (name = "worker", worker = (compatibilityDate = "${date}",
          bindings = [(name = "TALLY_URL", text = "${cluster.nodes.n1}"), (name = "TALLY_TOKEN", text = "${TOKEN}")],
          modules = [(name = "worker.js", esModule = embed "worker.js"), (name = "tally.mjs", esModule = embed "tally.mjs")]))]);`)
    const { default: { default: program } } = await import('workerd')
    const workerd = spawn(program, ['serve', '--control-fd=3', 'config.capnp'], { cwd, stdio: ['ignore', 'ignore', 'pipe', 'pipe'] })
    let log = ''
    workerd.stderr.on('data', (data) => (log += data))
    t.after(() => workerd.kill('SIGKILL'))
    const [listening] = await Promise.race([once(workerd.stdio[3], 'data'), once(workerd, 'close')])
    assert.ok(Buffer.isBuffer(listening), log)
    const { port } = JSON.parse(String(listening))

    return async (/** @type {string} */ route) => {
      const [response] = await once(http.get(`http://127.0.0.1:${port}${route}`, { agent: false }).on('error', () => {}), 'response')
      let text = ''
      response.on('data', (/** @type {Buffer} */ data) => (text += data)).on('error', () => {})
      return {
        sees: (/** @type {string} */ line) => until(() => text.split('\n').includes(line)).catch(() => assert.fail(`${route} lacks "${line}": ${text.replace(/\n+/g, '; ')}\n${log}`)),
        hangUp: () => response.socket.resetAndDestroy(),
      }
    }
  }

  /**
   * Hangs up while a server owes the Worker an answer, and waits until the request's work has ended.
   *
   * @param {{hangUp: () => void}} visitor
   * @param {import('node:http').ServerResponse[]} owed
   */
  async function hangUpDuring(visitor, owed) {
    await until(() => owed.length > 0)
    const ended = once(owed[0], 'close')
    visitor.hangUp()
    await ended
  }

  test("counts each view with the manual's code", async (t) => {
    const visit = await start(t, codeIn('docs/using/javascript.md', 'js', 'Cloudflare Workers')[0].replace('tally-sdk', 'tally.mjs'))
    await Promise.all(Array.from({ length: 10 }, async () => (await visit('/hello')).sees('Hello')))
    await eventually(async () => assert.deepEqual(await backend.get('site'), { views: 10 }))
  })

  test('serves other visitors while one waits for the token function, and after that one has hung up', async (t) => {
    const owed = []
    const issuer = await FakeNode.start(t, [(_, response) => owed.push(response)], json(TOKEN))
    const visit = await start(t, workerWith(`const tally = connect('${cluster.nodes.n1}', { token: async () => (await fetch('${issuer.url}')).json(), timeout: 60_000 })
      const routes = {
        view: (group, write) => Promise.all([tally.increase(group, 'views'), tally.get(group), tally.get(group)]).then(([{ value }]) => write(value)),
        forget: (_, write) => tally.userChanged().then(() => write('asked')),
      }`))
    const early = await visit('/view/early')
    await until(() => owed.length > 0)
    await (await visit('/view/post')).sees('1')
    await hangUpDuring(early, owed)
    await (await visit('/view/post')).sees('2')
    assert.equal(issuer.received.length, 2, 'the calls of one request share the function, and later requests the token')
    await (await visit('/forget')).sees('asked')
    await (await visit('/view/post')).sees('3')
  })

  for (const [name, options, subscribe] of [
    ['live', '{}', 'tally.live([{ group }], ([{ counters }]) => write(counters.likes ?? 0))'],
    ['live-with-a-socket', "{ watch: 'socket' }", 'tally.live([{ group }], ([{ counters }]) => write(counters.likes ?? 0))'],
    ['watch', '{}', 'tally.watch(group, ({ likes = 0 }) => write(likes))'],
    ['watch-with-polls', "{ watch: 'poll', conflate: true }", 'tally.watch(group, ({ likes = 0 }) => write(likes))'],
    ['prefix', '{}', 'tally.watchPrefix(group, (groups) => write(groups.get(group)?.likes ?? 0))'],
  ]) {
    test(`keeps each viewer current, whoever comes and goes: ${name}`, async (t) => {
      const visit = await start(t, workerWith(`const tally = connect('${cluster.nodes.n1}', { token: async () => '${TOKEN}', ...${options} })
        const routes = { view: (group, write) => ${subscribe}, forget: (_, write) => tally.userChanged().then(() => write('asked')) }`))
      const viewers = []
      for (const likes of [0, 1, 2, 3, 4]) {
        viewers.push(await visit(`/view/${name}`))
        await viewers.at(-1).sees(`${likes}`)
        if (likes === 2) viewers.shift().hangUp()
        if (likes === 3) viewers.pop().hangUp()
        if (likes === 4) await (await visit('/forget')).sees('asked') // reconnects the watches of other requests
        await backend.increase(name, 'likes')
        for (const viewer of viewers) await viewer.sees(`${likes + 1}`)
      }
    })
  }

  test('gives the subscriptions that begin together one connection, and ends them from any request', async (t) => {
    const open = new Set()
    const node = await FakeNode.start(t, [], (_, response) => open.add(response.on('close', () => open.delete(response))))
    const visit = await start(t, workerWith(`const tally = connect('${node.url}', { attemptTimeout: 60_000 })
      const routes = {
        view: () => ['a', 'b', 'c'].map((group) => tally.live([{ group }], () => {})),
        end: (_, write) => tally.destroy().then(() => write('ended')),
        button: async (group) => tally.liveContribution(group, 'likes', () => {}),
      }`), WEAK)
    await (await visit('/button/a')).sees('liveContribution queues the clicks of one page, so the requests of a Worker cannot share it; use live, contribute and withdraw')
    await visit('/view')
    await until(() => open.size === 1)
    assert.equal(node.received[0].body.reads.length, 3)
    await (await visit('/end')).sees('ended')
    await until(() => open.size === 0)
  })

  for (const conflate of [false, true]) {
    test(`joins a group whose first visitor has hung up, with conflate: ${conflate}`, async (t) => {
      const owed = []
      const stalled = await FakeNode.start(t, [(_, response) => owed.push(response)], silence)
      const visit = await start(t, workerWith(`let calls = 0
        const tally = connect('${cluster.nodes.n1}', { token: '${TOKEN}', conflate: ${conflate}, attemptTimeout: 60_000, fetch: (url, init) => fetch(calls++ ? url : '${stalled.url}', init) })
        const routes = { join: (groupID, write) => tally.joinGroup({ groupID }).then(() => write('joined')) }`))
      await hangUpDuring(await visit('/join/room'), owed)
      await (await visit('/join/room')).sees('joined')
    })
  }

  test('follows a new cluster, although the visitor who noticed it first has hung up', async (t) => {
    let id = 'old'
    const owed = []
    const node = await FakeNode.start(t, [], (request, response) => {
      if (request.url.endsWith('/readyz') && owed.length < 2) return void owed.push(response)
      response.setHeader('X-Tally-Cluster', id)
      const foreign = (request.headers['x-tally-cluster'] ?? id) !== id
      const answer = foreign ? problem('wrong_cluster', { status: 421 }) : json({ group: 'g', revision: 1, counters: { n: '1' } })
      answer(request, response)
    })
    const visit = await start(t, workerWith(`const tally = connect(['${node.url}/a', '${node.url}/b'])
      const routes = { view: (group, write) => tally.increase(group, 'n').then(() => write('counted')) }`))
    await (await visit('/view/g')).sees('counted')
    id = 'new'
    await hangUpDuring(await visit('/view/g'), owed)
    await (await visit('/view/g')).sees('counted')
  })

  test('frees the watches of viewers who have hung up', async (t) => {
    const visit = await start(t, workerWith(`const tally = connect('${cluster.nodes.n1}', { token: async () => '${TOKEN}' })
      const callbacks = []
      const routes = {
        view(group, write) {
          const [live, watch] = [() => write('live'), () => write('watch')]
          callbacks.push(new WeakRef(live), new WeakRef(watch))
          tally.live([{ group }], live)
          tally.watch(group, watch)
        },
        count: (_, write) => setInterval(() => (gc(), write(callbacks.filter((callback) => callback.deref()).length + ' kept')), 100),
      }`), WEAK)
    const viewers = await Promise.all([1, 2, 3].map(() => visit('/view/memory')))
    for (const viewer of viewers) await Promise.all([viewer.sees('live'), viewer.sees('watch')])
    const counter = await visit('/count')
    await counter.sees('6 kept')
    for (const viewer of viewers.slice(1)) viewer.hangUp()
    await counter.sees('2 kept')
  })
})
