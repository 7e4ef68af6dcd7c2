// Visitors and services on a real cluster with rules, guests and the usual rate limit.

import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { sign } from '../../../../examples/token.js'
import { connect } from '../../src/index.js'
import { until } from '../fakenode.js'
import { asAppGuest, inApp } from '../page.js'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'
import { codeIn } from './manual.js'

/** @typedef {import('../../types/index.d.ts').Chat} Chat */

const SECRET = 'a secret of at least 32 characters'
const RULES = `
- {who: [anyone], groups: ["post:*"], may: [read, watch]}
- {who: [guests, users], groups: ["post:*"], keys: [likes], may: [contribute], max: 1}
- {who: [guests, users], groups: ["post:*"], keys: [views], may: [increase], max: 1}
- {who: [guests, users], groups: ["post:*"], keys: [claps], may: [increase], max: 10}
`
const range = (/** @type {number} */ length) => [...Array(length).keys()]

/**
 * Returns the first example in JavaScript below a heading of the manual.
 *
 * @param {string} page
 * @param {string} heading
 */
function example(page, heading) {
  return codeIn(`docs/${page}`, 'mjs', heading)[0]
}

/** Runs code with variables. @param {string} code @param {object} variables */
const run = (code, variables) => new Function(...Object.keys(variables), `return (async () => {${code}})()`)(...Object.values(variables))

describe('visitors and services', skipFor(missingForCluster()), () => {
  /** @type {Cluster} */
  let cluster
  /** @type {Chat} */
  let service
  before(async () => {
    cluster = await Cluster.prepare()
    const file = (/** @type {string} */ name, /** @type {string} */ content) => {
      writeFileSync(path.join(cluster.directory, name), content, { mode: 0o600 })
      return path.join(cluster.directory, name)
    }
    Object.assign(cluster.environment, {
      TALLY_IDENTITY: 'jwt',
      TALLY_JWT_SECRET_FILE: file('secret', SECRET),
      TALLY_GUEST_SECRET_FILE: file('guests', `${SECRET}, for guests`),
      TALLY_USER_RULES_FILE: file('rules.yaml', RULES),
      TALLY_HISTORY: '1h',
      TALLY_TOKEN: sign(SECRET, 'operator', 'admin'),
    })
    await cluster.run('up')
    service = connect(cluster.endpoints, { token: sign(SECRET, 'backend', 'service'), timeout: 30_000 })
  })
  after(async () => {
    await service?.destroy()
    cluster?.end()
  })

  /** @param {import('node:test').TestContext} t @param {import('../../types/index.d.ts').ConnectOptions} options @returns {Chat} */
  function client(t, options) {
    const tally = connect(cluster.endpoints, { timeout: 30_000, ...options })
    tally.setLogLevel(3)
    t.after(() => tally.destroy())
    return tally
  }

  test('thirty claps and the views of 50 posts count, each once', async (t) => {
    inApp(t)
    const posts = range(50).map((i) => `post:busy-${i}`)
    await Promise.all([asAppGuest(), { token: sign(SECRET, 'ann') }].map(async (options) => {
      const tally = client(t, options)
      await Promise.all([...posts.map((post) => tally.increase(post, 'views')), ...range(30).map(() => tally.increase(posts[0], 'claps'))])
    }))
    const anyone = client(t, {})
    assert.deepEqual(await Promise.all(posts.map((post) => anyone.get(post))), posts.map((_, i) => ({ ...(i === 0 && { claps: 60 }), views: 2 })))
  })

  test('a guest reads 50 contributions with one request, and a service lists them', async (t) => {
    inApp(t)
    let requests = 0
    const tally = client(t, { ...asAppGuest(), attemptTimeout: 30_000, fetch: (url, init) => (requests++, fetch(url, init)) })
    await tally.contribute('post:mine-7', 'likes')
    requests = 0
    const results = await Promise.all([...range(50).map((i) => `post:mine-${i}`), 'secret'].map((group) => tally.contribution(group, 'likes').then(({ value }) => value, ({ reason }) => reason)))
    assert.deepEqual([results, requests], [[...range(50).map((i) => Number(i === 7)), 'forbidden'], 1])
    const listed = []
    for await (const contribution of service.contributionsOf(String(tally.user))) listed.push(contribution)
    assert.deepEqual(listed, [{ group: 'post:mine-7', key: 'likes', value: 1, counter: 1, contributors: 1 }])
  })

  test('watches, live queries and polls outlast tokens of three seconds', async (t) => {
    const token = t.mock.fn(async () => {
      const signed = [{ alg: 'HS256' }, { sub: 'bob', exp: Math.ceil(Date.now() / 1000) + 2 }].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
      return `${signed}.${createHmac('sha256', SECRET).update(signed).digest('base64url')}`
    })
    const tally = client(t, { token })
    /** @type {unknown[]} */
    const heard = []
    const failed = (/** @type {Error} */ error) => heard.push(error)
    tally.watch('post:token', ({ likes }) => (heard[0] = likes), failed)
    tally.live([{ group: 'post:token', mine: true }], ([{ contributions }]) => (heard[1] = contributions?.likes?.value), { failed })
    tally.live([{ group: 'post:token' }], ([{ counters }]) => (heard[2] = counters?.likes), { failed, pollInterval: 1000 })
    await until(() => token.mock.callCount() >= 4)
    await tally.contribute('post:token', 'likes')
    await until(() => String(heard) === '1,1,1')
  })

  test('the example of polling', async (t) => {
    const [group, ranking] = await new Promise((show) => run(example('using/javascript.md', 'Polling through a cache'), { tally: client(t, {}), show }))
    assert.deepEqual([group.group, ranking.error.reason], ['post:1', 'ranking_not_found'])
  })

  test('a batch has the results of its calls', async () => {
    const group = 'batch'
    assert.deepEqual(await service.batch([
      { op: 'set', group, key: 'a', value: 5 }, { op: 'increase', group, key: 'a' }, { op: 'decrease', group, key: 'a', value: 9, min: 0, clamp: true },
      { op: 'contribute', group, key: 'b' }, { op: 'increaseContribution', group, key: 'b', value: 2 }, { op: 'withdraw', group, key: 'b' },
      { op: 'increase', group, key: 'c', hold: 'h', ttl: '1m' }, { op: 'confirmHold', group, hold: 'h' }, { op: 'releaseHold', group, hold: 'h' }, { op: 'delete', group, key: 'c' },
    ]), [
      { value: 5 }, { value: 6 }, { value: 0, applied: 6 },
      { value: 1, counter: 1, contributors: 1 }, { value: 3, counter: 3, contributors: 1 }, { value: 0, counter: 0, contributors: 0 },
      { value: 1 }, undefined, false, true,
    ])
    await assert.rejects(service.batch([{ op: 'increase', group, key: 'a' }, { op: 'increase', group, key: 'a', max: 1 }]), { reason: 'out_of_bounds', operation: 1 })
    assert.equal((await service.get(group)).a, 0)
  })

  test('the best value is kept', async () => {
    const scores = []
    for (const value of [300, 200, 400]) scores.push(await service.contribute('day:7', 'score', { value, keep: 'highest' }))
    assert.deepEqual(scores.map(({ value, changed }) => [value, changed]), [[300, true], [300, false], [400, true]])
    assert.deepEqual(await service.set('day:7', 'time', 90, { keep: 'lowest' }), { value: 90, changed: true })
    assert.deepEqual(await service.batch([95, 80].map((value) => ({ op: 'set', group: 'day:7', key: 'time', value, keep: 'lowest' }))), [{ value: 90, changed: false }, { value: 80, changed: true }])
    await assert.rejects(service.set('day:7', 'time', 1, { keep: /** @type {any} */ ('best') }), { reason: 'invalid_request' })
  })

  test('a batch orders its ties', async () => {
    await service.batch(['cy', 'ann', 'bob'].map((user, tiebreak) => ({ op: 'contribute', group: 'ties', key: 'score', user, tiebreak })))
    const { entries } = await service.contributors('ties', 'score')
    assert.deepEqual(entries.map(({ user }) => user), ['cy', 'ann', 'bob'])
  })

  test('a hold is settled, and a consumer reads that from a time', async () => {
    const since = new Date(Date.now() - 1000) // the log's time can lag
    await service.increase('quota:1', 'tokens', { value: 4000, hold: 'h', ttl: '1m' })
    await assert.rejects(service.confirmHold('quota:1', 'h', { counters: { tokens: 4001 } }), { definite: true })
    await service.confirmHold('quota:1', 'h', { counters: { tokens: 1200 } })
    assert.deepEqual(await service.get('quota:1'), { tokens: 1200 })
    const seen = []
    for await (const { changes } of service.changes('quota:', { since, confirms: true })) {
      if (seen.push(...changes.map(({ type, delta, amount }) => `${type} ${delta ?? amount}`)) >= 3) break
    }
    assert.deepEqual(seen.sort(), ['confirm 1200', 'decrease 2800', 'increase 4000'])
  })

  test('tabs that click together get one guest, and show its like', skipFor(missingForBrowser()), async (t) => {
    const site = http.createServer(({ url = '' }, response) => {
      if (/^[\w/]+\.js$/.test(url)) return response.writeHead(200, { 'Content-Type': 'text/javascript' }).end(readFileSync(new URL(`../../src${url}`, import.meta.url)))
      response.writeHead(200, { 'Content-Type': 'text/html; charset=utf-8' }).end(`<button id="button"></button><script type="module">
        import { connect } from '/index.js'
        const urls = ${JSON.stringify(cluster.endpoints)}
        ${example('using/javascript.md', 'Show whether the visitor has liked a post')}
        globalThis.tally = tally</script>`)
    }).listen(0, '127.0.0.1')
    await once(site, 'listening')
    t.after(() => site.close())
    const browser = await launch()
    t.after(() => browser.close())
    const context = await browser.newContext()
    const shows = (/** @type {import('playwright-core').Page} */ tab, /** @type {string} */ text) => tab.waitForFunction(`button.textContent === '${text}'`, undefined, { polling: 50 })
    const open = async (/** @type {string} */ text) => {
      const tab = await context.newPage()
      await tab.goto(`http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (site.address()).port}/`)
      await shows(tab, text)
      return tab
    }
    await service.contribute('post:1', 'likes')
    const tabs = [await open('♡ 1'), await open('♡ 1'), await open('♡ 1')]
    await Promise.all(tabs.slice(1).map((tab) => tab.evaluate('button.onclick()')))
    for (const tab of tabs) await shows(tab, '♥ 2')
    tabs.push(await open('♥ 2'))
    assert.equal(new Set(await Promise.all(tabs.map((tab) => tab.evaluate('tally.user')))).size, 1)
  })

  test('a consumer that restarts after each change gets every change once, while the leader is killed', async () => {
    await service.set('usage:a', 'calls', 100)
    let { changes: [state], cursor } = (await service.changes('usage:').next()).value ?? assert.fail()
    assert.deepEqual([state.type, state.group, state.type === 'reset' && state.counters], ['reset', 'usage:a', { calls: 100 }])
    const writing = (async () => {
      for (const i of range(10)) {
        await service.batch([{ op: 'increase', group: 'usage:a', key: 'calls', value: 2 }, { op: 'increase', group: 'other', key: 'calls' }, { op: 'increase', group: 'usage:a', key: 'calls' }])
        if (i === 4) await cluster.killLeader()
      }
      await service.increase('usage:a', 'tokens', { value: 7, hold: 'h', ttl: '1m' })
      await service.confirmHold('usage:a', 'h')
    })()
    /** @type {string[]} */
    const seen = []
    while (!seen.at(-1)?.startsWith('confirm')) {
      for await (const { changes: [change] } of service.changes('usage:', { cursor, confirms: true })) {
        if (!change) continue
        seen.push(`${change.type} ${change.delta ?? change.amount} ${change.value}`)
        cursor = String(change.cursor)
        break
      }
    }
    await writing
    assert.deepEqual(seen, [...range(10).flatMap((i) => [`increase 2 ${102 + 3 * i}`, `increase 1 ${103 + 3 * i}`]), 'increase 7 7', 'confirm 7 7'])

    await service.batch([{ op: 'increase', group: 'usage:b', key: 'tokens', value: 4000, hold: 'call', ttl: '1m' }, { op: 'confirmHold', group: 'usage:b', hold: 'call', counters: { tokens: 1200 } }])
    // Neither a hold whose counter goes away nor the merge that undoes a delete is usage.
    await service.batch([{ op: 'increase', group: 'usage:b', key: 'daily', value: 4000, hold: 'failed', ttl: '1m' }])
    await service.batch([{ op: 'delete', group: 'usage:b', key: 'daily' }])
    await service.increase('usage:c', 'calls', { value: 850 })
    await service.batch([{ op: 'delete', group: 'usage:c', key: 'calls' }])
    await service.increase('usage:c', 'calls', { value: 850, once: 'merge:undo' })
    await service.increase('usage:c', 'calls', { value: 12, once: 'call-1' })
    await service.decrease('usage:c', 'calls', { value: 2 })
    // Nor is the manual's correction of a wrong set.
    const [, correction] = readFileSync(new URL('../../../../docs/operating/backup.md', import.meta.url), 'utf8').match(/a `set` from .* --once (\S+)`/) ?? []
    await service.set('usage:c', 'calls', 5)
    await service.increase('usage:c', 'calls', { value: 855, once: correction })
    await service.increase('usage:end', 'calls')
    const done = new Error('done')
    /** @type {any[]} */
    const billed = []
    const db = { cursor: async () => cursor, save: async (/** @type {any[]} */ rows) => billed.push(...rows) && billed.at(-1).group === 'usage:end' && assert.fail(done) }
    await assert.rejects(run(example('using/watches.md', 'Read the change feed'), { tally: service, db }), done)
    assert.deepEqual(billed.map(({ group, used }) => `${group} ${used}`), ['usage:b 1200', 'usage:c 850', 'usage:c 12', 'usage:c -2', 'usage:end 1'])
    assert.ok(billed[0].time instanceof Date)
    await assert.rejects(service.changes('usage:', { cursor: '1-00000001', timeout: 1 }).next(), { reason: 'position_too_old' })
  })
})
