// Tests the client in a real browser, on pages with other origins than the nodes.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { until } from '../fakenode.js'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, root, skipFor } from './cluster.js'

describe('a browser', skipFor(missingForBrowser()), () => {
  /** @type {Cluster} */
  let cluster
  /** @type {import('playwright-core').Browser} */
  let browser
  before(async () => {
    cluster = await Cluster.start()
    browser = await launch()
  })
  after(async () => {
    await browser?.close()
    cluster?.end()
  })

  /**
   * Opens a page that loads the client as a script or as a module.
   *
   * @param {import('node:test').TestContext} t
   */
  async function open(t, { host = '127.0.0.1', path = '/script' } = {}) {
    const site = http.createServer(serve).listen(0, host)
    await once(site, 'listening')
    t.after(() => site.close())
    const page = await browser.newPage()
    t.after(() => page.close())
    /** @type {string[]} */
    const faults = []
    page.on('pageerror', (error) => faults.push(String(error)))
    await page.goto(`http://${host}:${/** @type {import('node:net').AddressInfo} */ (site.address()).port}${path}`)
    await page.waitForFunction('globalThis.TIM')
    return { page, faults }
  }

  for (const path of ['/script', '/module']) {
    test(`a page (${path}) counts and watches while its node is killed`, async (t) => {
      const total = 400
      const groupID = `browser${path}`
      const { page, faults } = await open(t, { path })
      /** @type {string | undefined} the node that the page asks now */
      let asked
      page.on('request', (request) => (asked = new URL(request.url()).origin))
      await page.evaluate(inPage.begin, { endpoints: cluster.endpoints, groupID })
      const counting = page.evaluate(inPage.count, { groupID, total })
      await page.waitForFunction(`heard.length >= ${total / 4}`)
      const node = Object.entries(cluster.nodes).find(([, url]) => url === asked)?.[0] ?? ''
      await cluster.run('kill', node)
      t.after(() => cluster.run('start', node))

      const { acknowledged, counters } = await counting
      assert.deepEqual([acknowledged, counters], [total, { likes: total }])
      await page.waitForFunction(`heard.length >= ${total}`)
      assert.deepEqual(await page.evaluate('heard'), Array.from({ length: total }, (_, i) => i + 1))
      assert.notEqual(asked, cluster.nodes[node])
      assert.deepEqual(faults, [])
    })
  }

  test('a page sends one preflight request for 20 calls', async (t) => {
    const { page } = await open(t)
    const preflights = async () => {
      const metrics = await (await fetch(`${cluster.nodes.n1}/metrics`)).text()
      return [...metrics.matchAll(/^tally_http_requests_total\{.*route="options".*\} (\d+)$/gm)].reduce((sum, [, count]) => sum + Number(count), 0)
    }
    const before = await preflights()
    await page.evaluate(`(async () => {
      const tally = TIM.connect('${cluster.nodes.n1}')
      for (let i = 0; i < 20; i++) await tally.increase('preflight', 'likes')
    })()`)
    assert.equal(await preflights() - before, 1)
  })

  test('the fetch of React Native reads current values', async (t) => {
    const { page } = await open(t)
    await page.addScriptTag({ path: path.join(root, 'sdk/js/node_modules/whatwg-fetch/dist/fetch.umd.js') })
    assert.deepEqual(await page.evaluate(`(async () => {
      const tally = TIM.connect('${cluster.nodes.n1}', { fetch: WHATWGFetch.fetch })
      const read = async () => (await tally.getGroupCounters({ groupID: 'native' })).data.counters
      return [await read(), (await tally.increase('native', 'likes')).value, await read()]
    })()`), [{}, 1, { likes: 1 }])
  })

  test('a Cloudflare Worker counts and watches', async () => {
    const worker = `import { connect } from 'tally.mjs'
      export default {
        async test() {
          const tally = connect('${cluster.nodes.n1}')
          const seen = new Promise((resolve) => tally.watch('worker', ({ likes }) => likes && resolve(likes)))
          const { value } = await tally.increase('worker', 'likes')
          console.log('counted', value, await seen, (await tally.getGroupCounters({ groupID: 'worker' })).data.counters.likes)
          await tally.destroy()
          for (const timeout of [1000, 5000, 20000]) { // on a busy machine, even a refusal can be late
            const { message } = await connect('http://127.0.0.1:${Number(cluster.environment.TALLY_HTTP_PORT) + 15}').increase('worker', 'likes', { timeout }).catch((error) => error)
            if (message.includes('could not be reached')) return console.log(message)
          }
        },
      }`
    const config = `using Workerd = import "/workerd/workerd.capnp";
      const config :Workerd.Config = (services = [
        (name = "internet", network = (allow = ["127.0.0.1/32"])),
        (name = "worker", worker = (compatibilityDate = "2025-01-01", modules = [
          (name = "worker.js", esModule = embed "worker.js"), (name = "tally.mjs", esModule = embed "tally.mjs")]))]);`
    const files = { 'worker.js': worker, 'config.capnp': config, 'tally.mjs': readFileSync(path.join(root, 'sdk/js/dist/tally.mjs')) }
    for (const [name, content] of Object.entries(files)) writeFileSync(path.join(cluster.directory, name), content)
    const { stdout, stderr } = await promisify(execFile)(path.join(root, 'sdk/js/node_modules/.bin/workerd'), ['test', 'config.capnp'], { cwd: cluster.directory })
    assert.match(stdout + stderr, /counted 1 1 1/)
    assert.match(stdout + stderr, /could not be reached, or broke off: \w+/)
  })

  test('a page has exact 64 bits, and calls that are given up', async (t) => {
    const { page } = await open(t)
    assert.deepEqual(await page.evaluate(inPage.exact, cluster.endpoints), {
      value: '9223372036854775806',
      type: 'bigint',
      outOfRange: ['out_of_range', 10004, true],
      aborted: ['AbortError', 'aborted', true],
    })
  })

  test('a page of an origin that is not allowed cannot read', async (t) => {
    const { page } = await open(t, { host: '127.0.0.2' })
    const { state, message, late } = await page.evaluate(inPage.refused, cluster.endpoints)
    assert.deepEqual([state, late], ['disconnected', false])
    assert.match(message, /does not allow pages from http:\/\/127\.0\.0\.2:\d+ \(start the nodes with --cors-origin http:\/\/127\.0\.0\.2:\d+\)/)
  })

  test('a page with plain files and a strict policy does all that a console needs', async (t) => {
    const site = http.createServer((request, response) => {
      const name = new URL(request.url ?? '', 'http://site').pathname
      const headers = { 'Content-Security-Policy': `default-src 'none'; script-src 'self'; connect-src ${cluster.endpoints.join(' ')}` }
      if (/^\/src\/[\w/]+\.js$/.test(name)) return response.writeHead(200, { ...headers, 'Content-Type': 'text/javascript' }).end(readFileSync(new URL(`../..${name}`, import.meta.url)))
      response.writeHead(name === '/' ? 200 : 404, { ...headers, 'Content-Type': 'text/html' }).end('<!doctype html><title>plain</title>')
    }).listen(0, '127.0.0.1')
    await once(site, 'listening')
    t.after(() => site.close())
    const page = await browser.newPage()
    t.after(() => page.close())
    await page.goto(`http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (site.address()).port}/`)
    assert.deepEqual(await page.evaluate(inPage.console, cluster.endpoints), {
      values: [5, 7, 6, true],
      watched: [{ a: 6, b: 1 }, { b: 1 }],
      copied: [['console:1', { b: 1 }]],
      listed: [{ group: 'console:1', size: 1, counters: { b: 1 } }],
      members: ['n1', 'n2', 'n3'],
    })
  })
})

// Functions that run in the page, where the client is a global.
const inPage = {
  /** @param {{endpoints: string[], groupID: string}} _ */
  async begin({ endpoints, groupID }) {
    const page = /** @type {any} */ (globalThis)
    page.tim = page.TIM.create({ SDKAppID: 1, endpoints, timeout: 30_000 })
    page.heard = []
    page.tim.on(page.TIM.EVENT.GROUP_COUNTER_UPDATED, (/** @type {any} */ { data }) => page.heard.push(data.value))
    await page.tim.joinGroup({ groupID })
  },
  /** @param {{groupID: string, total: number}} _ */
  async count({ groupID, total }) {
    const { tim } = /** @type {any} */ (globalThis)
    let begun = 0
    let acknowledged = 0
    await Promise.all([1, 2, 3].map(async () => {
      while (begun++ < total) {
        await tim.increaseGroupCounter({ groupID, key: 'likes', value: 1 })
        acknowledged++
      }
    }))
    return { acknowledged, counters: (await tim.getGroupCounters({ groupID })).data.counters }
  },
  /** @param {string[]} endpoints */
  async exact(endpoints) {
    const { TIM } = /** @type {any} */ (globalThis)
    const tim = TIM.create({ SDKAppID: 1, endpoints })
    await tim.setGroupCounters({ groupID: 'exact', counters: { a: 2n ** 63n - 2n } })
    const { a } = (await tim.getGroupCounters({ groupID: 'exact' })).data.counters
    const failure = (/** @type {any} */ e) => e
    const tooFar = await tim.increaseGroupCounter({ groupID: 'exact', key: 'a', value: 2 }).catch(failure)
    const aborted = await tim.getGroupCounters({ groupID: 'exact', signal: AbortSignal.abort() }).catch(failure)
    return { value: String(a), type: typeof a, outOfRange: [tooFar.reason, tooFar.code, tooFar.definite], aborted: [aborted.name, aborted.reason, aborted.definite] }
  },
  /** @param {string[]} endpoints */
  async refused(endpoints) {
    const { TIM } = /** @type {any} */ (globalThis)
    const tim = TIM.connect(endpoints, { timeout: 60_000 })
    let late = false
    const changed = new Promise((resolve) => tim.on(TIM.EVENT.NET_STATE_CHANGE, resolve))
    tim.joinGroup({ groupID: 'g' }).catch(() => (late = true))
    const { data } = /** @type {any} */ (await changed)
    return { state: data.state, message: data.error.message, late }
  },
  /** @param {string[]} endpoints */
  async console(endpoints) {
    // @ts-ignore the page's path
    const { connect } = await import('/src/index.js')
    /** @type {import('../../types/index.d.ts').Chat} */
    const tally = connect(endpoints, { token: 'ignored' })
    const group = 'console:1'
    const values = [(await tally.set(group, 'a', 5)).value, (await tally.increase(group, 'a', { value: 2 })).value, (await tally.decrease(group, 'a')).value]
    await tally.set(group, 'b', 1)
    /** @type {object[]} */
    const watched = []
    // The first state may be older than the changes above, so states without b are ignored.
    const deleted = new Promise((resolve) => tally.watch(group, (counters) => 'b' in counters && watched.push(counters) === 2 && resolve(undefined)))
    /** @type {() => void} */
    let copiedFirst = () => {}
    /** @type {ReadonlyMap<string, object>} */
    let groups = new Map()
    const copied = new Promise((resolve) => tally.watchPrefix('console:', (all, changes) => {
      groups = all
      if (changes.length === 0) copiedFirst()
      else resolve(undefined)
    }))
    await new Promise((resolve) => (copiedFirst = () => resolve(undefined)))
    while (watched.length === 0) await new Promise((resolve) => setTimeout(resolve, 5))
    values.push(/** @type {any} */ (await tally.delete(group, 'a')))
    await Promise.all([deleted, copied])
    const listed = []
    for await (const { modRevision, ...each } of tally.groups('console:', { counters: true })) listed.push(each)
    const { members } = await tally.cluster()
    await tally.destroy()
    return { values, watched, copied: [...groups], listed, members: members.map(({ id }) => id) }
  },
}

/** @type {Record<string, [type: string, text: () => string | Buffer]>} */
const files = {
  '/script': ['text/html', () => '<!doctype html><meta charset="utf-8"><title>script</title><script src="/tally.js"></script>'],
  '/module': ['text/html', () => '<!doctype html><meta charset="utf-8"><title>module</title><script type="module">import TIM from "/tally.mjs"; globalThis.TIM = TIM</script>'],
  '/tally.js': ['text/javascript', () => readFileSync(new URL('../../dist/tally.js', import.meta.url))],
  '/tally.mjs': ['text/javascript', () => readFileSync(new URL('../../dist/tally.mjs', import.meta.url))],
}

/** @type {http.RequestListener} */
function serve(request, response) {
  const file = files[request.url ?? '']
  if (!file) response.writeHead(404).end()
  else response.writeHead(200, { 'Content-Type': `${file[0]}; charset=utf-8` }).end(file[1]())
}
