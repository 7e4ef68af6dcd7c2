// Tests the settings in deploy/ with the real nginx and HAProxy, and the client behind a proxy that
// decodes paths.

import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { createClient } from 'redis'
import { connect } from '../../src/index.js'
import { until } from '../fakenode.js'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, root, skipFor } from './cluster.js'
import { answer } from './console.js'

// TALLY_POLL=5m tries the longest long poll.
const poll = process.env.TALLY_POLL ?? '100ms'

/** @type {Record<string, {file: string, timeout: RegExp, options: string[], local: (settings: string, directory: string) => string}>} */
const proxies = {
  nginx: {
    file: 'nginx/nginx.conf',
    timeout: /proxy_read_timeout (\d+)s/,
    options: ['-g', 'daemon off; master_process off;', '-c'],
    local: (settings, directory) => settings
      .replace(/worker_rlimit_nofile.*/, `pid ${directory}/nginx.pid;`)
      .replace('#include redis.conf;', () => readFileSync(path.join(root, 'deploy/nginx/redis.conf'), 'utf8'))
      .replace('/var/cache', directory)
      .replace('http {', `http { access_log off; ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${directory};`).join(' ')}`),
  },
  haproxy: {
    file: 'haproxy/haproxy.cfg',
    timeout: /timeout server (\d+)s/,
    options: ['-db', '-n', '100', '-f'],
    local: (settings) => settings.replace('\ndefaults', '\ndefaults\n    timeout check 1m'), // a busy machine is slow to answer
  },
}

const missing = Object.keys(proxies).find((name) => spawnSync(name, ['-v']).error)

describe('behind a proxy', skipFor(missing ? `${missing} is missing` : missingForBrowser()), () => {
  /** @type {Cluster} */
  let cluster
  /** @type {import('playwright-core').Browser} */
  let browser
  let [first, port, redisPort, url] = [0, 0, 0, '']
  before(async () => {
    cluster = await Cluster.prepare()
    Object.assign(cluster.environment, { TALLY_ALLOWED_HOST: 'tally.test', TALLY_INSECURE: 'true', TALLY_CORS_ORIGIN: '' })
    await cluster.run('up')
    first = Number(cluster.environment.TALLY_HTTP_PORT)
    ;[port, redisPort, url] = [first + 15, first + 16, `http://127.0.0.1:${first + 15}`]
    browser = await launch('--host-resolver-rules=MAP *.test 127.0.0.1')
  })
  after(async () => {
    await browser?.close()
    cluster?.end()
  })

  /**
   * Starts a proxy with the addresses of the test.
   *
   * @param {string} name
   * @param {(settings: string) => string} change
   * @returns {Promise<() => Promise<unknown>>} stops it
   */
  async function start(name, change = (settings) => settings) {
    const { file, options, local } = proxies[name]
    const settings = local(change(readFileSync(path.join(root, 'deploy', file), 'utf8')), cluster.directory)
      .replace(/10\.0\.0\.(\d):(\d+)/g, (_, n, own) => `127.0.0.1:${first + Number(n) - 1 + (own === '6381' ? 5 : 0)}`)
      .replace(/(listen|bind) :?(\d+)/g, (_, word, own) => `${word} 127.0.0.1:${own === '80' ? port : redisPort}`)
    const copy = path.join(cluster.directory, path.basename(file))
    writeFileSync(copy, settings)
    const proxy = spawn(name, [...options, copy], { stdio: ['ignore', 'ignore', 'pipe'] })
    let log = ''
    proxy.stderr.on('data', (text) => (log += text))
    const ended = once(proxy, 'close')
    process.once('exit', () => proxy.kill('SIGKILL'))
    while (await statusAs('localhost', '/readyz').catch(() => 0) !== 200) {
      assert.equal(proxy.exitCode, null, log)
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
    return () => (proxy.kill('SIGKILL'), ended)
  }

  /** @param {string} host @param {string} target @returns {Promise<number>} */
  async function statusAs(host, target) {
    const [response] = await once(http.get(url + target, { headers: { host }, agent: false }), 'response')
    return response.resume().statusCode
  }

  for (const name of Object.keys(proxies)) {
    describe(name, () => {
      /** @type {() => Promise<unknown>} */
      let stop
      before(async () => void (stop = await start(name)))
      after(() => stop?.())

      for (const below of ['', '/tally']) {
        test(`names stay as they are at ${below}/`, async () => {
          for (const key of ['/pricing', 'a//b', 'a/../b', '%2F', 'a?b#c', 'é +']) {
            const response = await fetch(`${url}${below}/v1/groups/${name}${below.length}/counters/${encodeURIComponent(key)}/increase`, { method: 'POST' })
            assert.deepEqual(/** @type {any} */ (await response.json()).counters, { [key]: 1 })
          }
        })
      }

      test('the ETag of a compressed reply works', async () => {
        const counters = `${url}/v1/groups/${name}-etag/counters`
        const set = (/** @type {object} */ headers) => fetch(counters, { method: 'PUT', headers: { ...headers, 'Content-Type': 'application/json' }, body: '{"counters":{"a":1}}' })
        await set({})
        const { headers } = await fetch(counters)
        const etag = headers.get('ETag') ?? ''
        assert.deepEqual([headers.get('Content-Encoding'), etag.slice(0, 2)], ['gzip', 'W/'])
        const read = () => fetch(counters, { headers: { 'If-None-Match': etag } })
        const statuses = [await read(), await set({ 'If-Match': etag }), await set({ 'If-Match': etag }), await read()].map(({ status }) => status)
        assert.deepEqual(statuses, [304, 200, 412, 200])
      })

      test('a stream has each event at once', async (t) => {
        const group = `${url}/tally/v1/groups/${name}-stream`
        const response = await fetch(`${group}/watch`, { headers: { Accept: 'text/event-stream' } })
        const reader = /** @type {ReadableStream} */ (response.body).pipeThrough(new TextDecoderStream()).getReader()
        t.after(() => reader.cancel())
        let text = ''
        for (const want of ['"reset"', '"value":1', '"value":2']) {
          while (!text.includes(want)) text += (await reader.read()).value ?? assert.fail(text)
          await fetch(`${group}/counters/likes/increase`, { method: 'POST' })
        }
      })

      for (const watch of /** @type {const} */ (['stream', 'poll'])) {
        test(`a live query has each value: ${watch}`, async (t) => {
          const group = `${name}-live-${watch}`
          let streams = 0
          const tally = connect(`${url}/tally`, { watch, fetch: (to, init) => (init.headers.Accept && streams++, fetch(to, init)) })
          t.after(() => tally.destroy())
          /** @type {unknown} */
          let seen
          tally.live([{ group }], (/** @type {any} */ [{ counters }]) => (seen = counters.likes ?? 0))
          for (const want of [0, 1, 2]) {
            await until(() => seen === want)
            await tally.increase(group, 'likes')
          }
          assert.equal(streams, watch === 'stream' ? 1 : 0)
        })
      }

      test('a long poll can take five minutes and a sixteenth', async () => {
        const { file, timeout } = proxies[name]
        assert.ok(Number(timeout.exec(readFileSync(path.join(root, 'deploy', file), 'utf8'))?.[1]) > 300 * 17 / 16)
        assert.equal(await statusAs('tally.test', `/v1/groups/quiet/watch?after=now&wait=${poll}`), 200)
      })

      test('the console counts on plain HTTP, and other pages do not', async (t) => {
        const page = await browser.newPage()
        t.after(() => page.close())
        const tally = connect(url)
        t.after(() => tally.destroy())
        await tally.set(`${name}-page`, 'likes', 0)
        await page.goto(`http://tally.test:${port}/tally/console#${name}-page`)
        await page.getByRole('button', { name: 'Increase likes' }).click()
        await answer(page)
        await page.locator('#group output', { hasText: /^1$/ }).waitFor()

        // This page has made its own name resolve to the proxy.
        const increase = `/v1/groups/${name}-page/counters/likes/increase`
        assert.equal((await page.goto(`http://hostile.test:${port}/readyz`))?.status(), 200)
        assert.equal(await page.evaluate(async (to) => (await fetch(to, { method: 'POST' })).status, increase), 421)
        const answered = page.waitForResponse(/tally\.test/)
        await page.evaluate((to) => void fetch(to, { method: 'POST', mode: 'no-cors' }), `http://tally.test:${port}${increase}`)
        assert.equal((await answered).status(), 403)
        assert.deepEqual((await tally.getGroupCounters({ groupID: `${name}-page` })).data.counters, { likes: 1 })
      })

      test('Redis clients count', async (t) => {
        const redis = await createClient({ url: `redis://127.0.0.1:${redisPort}` }).connect()
        t.after(() => redis.destroy())
        assert.deepEqual(await Promise.all([1, 2].map((by) => redis.hIncrBy(`${name}-redis`, 'likes', by))), [1, 3])
      })
    })
  }

  test('HAProxy moves the Redis clients of a frozen node', async (t) => {
    t.after(await start('haproxy'))
    const redis = await createClient({ url: `redis://127.0.0.1:${redisPort}` }).on('error', () => {}).connect()
    t.after(() => redis.destroy())
    /** Returns the node that answers. As a Sentinel, it lists the other two. */
    async function node() {
      for (;;) {
        const others = /** @type {any[]} */ (await redis.sendCommand(['SENTINEL', 'SENTINELS', 'any']).catch(() => []))
        if (others.length === 2) return `n${[1, 2, 3].find((n) => others.every(({ port }) => Number(port) !== first + 4 + n))}`
      }
    }
    const frozen = await node()
    await cluster.run('pause', frozen)
    try {
      assert.notEqual(await node(), frozen)
    } finally {
      await cluster.run('resume', frozen)
    }
  })

  test('the client changes the right names although nginx decodes paths', async (t) => {
    t.after(await start('nginx', (settings) => settings.replace('tally$tally_uri;', 'tally/;')))
    const mangled = await fetch(`${url}/tally/v1/groups/curl/counters/%2Fpricing/increase`, { method: 'POST' })
    assert.deepEqual(/** @type {any} */ (await mangled.json()).counters, { pricing: 1 })

    const [tally, direct] = [connect(`${url}/tally`), connect(cluster.endpoints)]
    t.after(() => Promise.all([tally.destroy(), direct.destroy()]))
    const counters = async (/** @type {string} */ groupID) => (await direct.getGroupCounters({ groupID })).data.counters
    await tally.contribute('x', 'x', { user: 'x' })
    await tally.declareRanking('x', { prefix: 'x', key: 'x' })
    for (const name of ['/x', 'y/../x', 'x/']) {
      await tally.set(name, name, 5)
      await tally.increase(name, name, { value: 3 })
      await tally.decrease(name, name)
      await assert.rejects(tally.increase(name, name, { max: 0 }), (/** @type {any} */ error) => error.reason === 'out_of_bounds' && !('operation' in error))
      await tally.contribute(name, name, { user: name })
      assert.deepEqual(await counters(name), { [name]: 8 })
      assert.deepEqual((await tally.contributors(name, name)).entries, [{ user: name, value: 1, rank: 1 }])
      await tally.declareRanking(name, { prefix: name, key: name })
      assert.equal((await tally.ranking(name)).sum, 8)
      assert.deepEqual(await tally.get(name), { [name]: 8 })
      await tally.deleteRanking(name)
      assert.equal(await tally.withdrawAll(name), 1)
      await tally.deleteGroupCounters({ groupID: name })
      assert.deepEqual(await counters(name), {})
    }
    await tally.contribute('dots', '..', { user: '..' })
    assert.equal((await tally.contributors('dots', '..')).count, 1)
    assert.equal(await tally.withdrawAll('..'), 1)
    assert.deepEqual(await counters('x'), { x: 1 })
    assert.deepEqual((await direct.rankings()).map((/** @type {any} */ one) => one.prefix), ['x'])
  })
})
