// A room that moves from Tencent's SDK, in a real browser, with UserSigs from Tencent's own library.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { Api } from 'tls-sig-api-v2'
import { sign } from '../../../../examples/token.js'
import { TIM } from '../../src/index.js'
import { until } from '../fakenode.js'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, skipFor } from './cluster.js'
import { codeIn } from './manual.js'
import { fakeTencentCloud } from './room/cloud.js'

/**
 * @typedef {import('node:test').TestContext} Test
 * @typedef {import('playwright-core').Page} Page
 */

const GUIDE = 'docs/using/tencent.md'
const TIMEOUT_MS = 60_000
const SDKAppID = 1400000000
const KEY = '0123456789abcdef'.repeat(4)
const SECRET = 'a secret of at least 32 characters'
const ROOM_HTML = `<button disabled>Like</button><p id="likes"></p><p id="taps"></p><p id="problems"></p>
<script src="sdk.js"></script><script type="module" src="room.js"></script>`

const read = (/** @type {string} */ name) => readFileSync(new URL(name, import.meta.url), 'utf8')
const tencentSDK = () => read('../../node_modules/@tencentcloud/chat/index.js')
const tallySDK = () => read('../../dist/tally.js')
const sessionOf = (/** @type {string} */ userID) => ({ SDKAppID, userID, userSig: new Api(SDKAppID, KEY).genUserSig(userID, 3600) })
/** @type {(page: Page, id: string, text: string | RegExp) => Promise<void>} */
const shows = (page, id, text) => page.locator(`#${id}`, { hasText: text }).waitFor()

/** @param {Record<string, string>} settings of the nodes, besides the application's key and the manual's rules */
async function prepareCluster(settings) {
  const cluster = await Cluster.prepare()
  const file = (/** @type {string} */ name, /** @type {string} */ content) => {
    writeFileSync(path.join(cluster.directory, name), content, { mode: 0o600 })
    return path.join(cluster.directory, name)
  }
  Object.assign(cluster.environment, settings, {
    TALLY_IDENTITY: 'jwt',
    TALLY_USERSIG_KEY_FILE: file('key', KEY),
    TALLY_SDKAPPID: String(SDKAppID),
    TALLY_USER_RULES_FILE: file('rules.yaml', codeIn(GUIDE, 'yaml').join('')),
    TALLY_REVOKED_TOKENS_FILE: file('revoked.yaml', ''),
    // The script needs an admin to find the leader.
    TALLY_JWT_SECRET_FILE: file('secret', SECRET),
    TALLY_TOKEN: sign(SECRET, 'operator', 'admin'),
  })
  return cluster
}

describe("a room written for Tencent's SDK", skipFor(missingForBrowser()), () => {
  /** @type {Cluster} */
  let cluster
  /** @type {import('playwright-core').Browser} */
  let browser
  before(async () => {
    cluster = await prepareCluster({ TALLY_USERSIG_USERS: 'true' })
    await cluster.run('up')
    browser = await launch('--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1')
  })
  after(async () => {
    await browser?.close()
    cluster?.end()
  })

  /**
   * Serves a site to one user. If Tencent's SDK got past the fake, the page's policy would stop it.
   *
   * @param {Test} t
   * @param {string} user
   * @param {Record<string, string>} files by path
   */
  async function visit(t, user, files) {
    const server = http.createServer(({ url = '' }, response) => {
      response.setHeader('Content-Security-Policy', "default-src 'unsafe-inline' 'unsafe-eval' http://127.0.0.1:* ws://127.0.0.1:*")
      response.setHeader('Content-Type', `${url === '/' ? 'text/html' : 'text/javascript'}; charset=utf-8`)
      response.end(url === '/session' ? JSON.stringify(sessionOf(user)) : files[url])
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const page = await browser.newPage()
    /** @type {string[]} */
    const faults = []
    page.on('pageerror', ({ message }) => faults.push(message))
    page.on('console', (line) => /Content Security Policy/.test(line.text()) && faults.push(line.text()))
    t.after(async () => {
      await page.close()
      server.close()
      assert.deepEqual(faults, [])
    })
    await page.addInitScript(fakeTencentCloud)
    await page.goto(`http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}/`)
    return page
  }

  /** @type {(t: Test, user: string, endpoints?: string[], conflate?: boolean) => Promise<Page>} */
  function visitMovedRoom(t, user, endpoints = cluster.endpoints, conflate = true) {
    const room = read('room/room.js').replace('create({ SDKAppID })', `create({ SDKAppID, conflate: ${conflate}, endpoints: ${JSON.stringify(endpoints)} })`)
    return visit(t, user, { '/': ROOM_HTML, '/sdk.js': tallySDK(), '/room.js': room })
  }

  /** @type {(t: Test, user: string) => Promise<import('../../types/index.d.ts').Chat>} */
  async function logIn(t, user) {
    const chat = TIM.create({ endpoints: cluster.endpoints, timeout: TIMEOUT_MS })
    t.after(() => chat.destroy())
    await chat.login(sessionOf(user))
    return chat
  }

  test("runs with Tencent's SDK, whose constants Tally shares", async (t) => {
    const page = await visit(t, 'ann', { '/': ROOM_HTML, '/sdk.js': tencentSDK(), '/room.js': read('room/room.js') })
    await page.getByText('Like').click()
    await shows(page, 'taps', 'ok')

    const [events, types] = await page.evaluate('[TencentCloudChat.EVENT, TencentCloudChat.TYPES]')
    assert.deepEqual({ ...TIM.EVENT, ...events }, TIM.EVENT)
    assert.deepEqual({ ...types, ...TIM.TYPES }, types)
  })

  test("keeps its chat with Tencent, if it loads both scripts", async (t) => {
    const html = read('room/beside.html').replace("['https://tally.example.com']", JSON.stringify(cluster.endpoints))
    const page = await visit(t, 'ann', { '/': html, '/tally.js': tallySDK(), '/tencent-chat.js': tencentSDK() })
    await page.getByText('Like').click()
    await shows(page, 'likes', '1')
    await page.getByText('Say hello').click()
    await page.waitForFunction("sentToTencent.some(({ command }) => command === 'send_group_msg')")
    assert.deepEqual(await page.evaluate('sentToTencent.filter(({ command }) => /counter/.test(command))'), [])
  })

  test('counts who is online, as the manual shows', async (t) => {
    const enter = new Function('tim', 'groupID', 'showMemberCount', codeIn(GUIDE, 'mjs', 'Count who is online')[0])
    const shown = [0, 0, 0]
    for (const [i, user] of ['flo', 'flo', 'gus'].entries()) {
      enter(await logIn(t, user), '@TGS#aOnline', (/** @type {number} */ count) => (shown[i] = count))
    }
    await until(() => shown.every((count) => count === 2))
  })

  test('animates only new gifts, as the manual shows', async (t) => {
    const backends = cluster.endpoints.map((url) => TIM.create({ endpoints: [url], timeout: TIMEOUT_MS, token: sign(SECRET, 'operator', 'admin') }))
    t.after(() => Promise.all(backends.map((client) => client.destroy())))
    const [backend] = backends
    const group = 'gifts:@TGS#aGifts'
    await backend.increase(group, 'roses', { value: 5 })
    // A watch starts from its node's own state, which can lag. A read waits until its node has caught up.
    await Promise.all(backends.map((client) => client.get(group)))
    const viewer = await logIn(t, 'hal')
    const animate = t.mock.fn()
    new Function('tally', 'groupID', 'animate', codeIn(GUIDE, 'mjs', 'A large room')[0])(viewer, '@TGS#aGifts', animate)
    await new Promise((resolve, reject) => viewer.watch(group, resolve, reject))

    await backend.decrease(group, 'roses')
    await backend.increase(group, 'cars', { value: 0, ttl: '1h' })
    await backend.delete(group, 'roses')
    await backend.increase(group, 'stars', { value: 3 })
    await until(() => animate.mock.callCount() > 0)
    assert.deepEqual(animate.mock.calls.map((call) => call.arguments), [['stars', 3]])
    await assert.rejects(viewer.increase(group, 'likes'), { reason: 'forbidden' })
  })

  test('makes even the administrator a user, under the rules and the rate limit', async (t) => {
    const chat = await logIn(t, 'administrator')
    const groupID = '@TGS#aOther'
    await assert.rejects(chat.setGroupCounters({ groupID, counters: { likes: 9 } }), { code: 10007 })
    await assert.rejects(chat.joinGroup({ groupID: 'private' }), { code: 10007 })

    const headers = { Authorization: `Bearer ${sessionOf('administrator').userSig}`, 'Content-Type': 'application/json' }
    for (const route of ['groups', 'cluster']) assert.equal((await fetch(`${cluster.nodes.n1}/v1/${route}`, { headers })).status, 403)
    const changes = Array(21).fill({ operations: [{ op: 'increase', group: groupID, counters: { likes: 1 } }] })
    const response = await fetch(`${cluster.nodes.n1}/v1/bulk`, { method: 'POST', headers, body: JSON.stringify({ changes }) })
    assert.match(await response.text(), /rate_limited/)
  })

  test("takes a full batch of taps under the manual's rule, and has its conflated event at once", async (t) => {
    const chat = TIM.create({ endpoints: cluster.endpoints, timeout: TIMEOUT_MS, conflate: true })
    t.after(() => chat.destroy())
    await chat.login(sessionOf('dan'))
    await assert.rejects(chat.joinGroup({ groupID: 'private' }), { code: 10007 })
    const group = '@TGS#aBusy'
    await chat.increase(group, 'likes')
    let shown
    chat.on(TIM.EVENT.GROUP_COUNTER_UPDATED, ({ data }) => (shown = data.value))
    await chat.joinGroup({ groupID: group })
    await chat.batch(Array(20).fill({ op: 'increase', group, key: 'likes' }))
    assert.equal(shown, 21)
  })

  test('is kicked out when its user is revoked', async (t) => {
    const page = await visitMovedRoom(t, 'eve', [cluster.nodes.n1])
    await shows(page, 'likes', '0')
    writeFileSync(path.join(cluster.directory, 'revoked.yaml'), `eve: ${new Date().toISOString()}`)
    process.kill(Number(readFileSync(path.join(cluster.directory, 'n1', 'pid'), 'utf8')), 'SIGHUP')
    await shows(page, 'problems', 'userSigExpired')
  })

  test('names the flag if the nodes lack it', async (t) => {
    const other = await prepareCluster({})
    t.after(() => other.end())
    await other.run('up', '--nodes', '1')
    await shows(await visitMovedRoom(t, 'ann', [other.nodes.n1]), 'problems', /60004: .*--usersig-users/)
  })

  test('counts every tap after one changed line, while the leader is killed', async (t) => {
    const pages = [await visitMovedRoom(t, 'bob'), await visitMovedRoom(t, 'cy', cluster.endpoints, false)]
    for (const page of pages) await shows(page, 'likes', '0')
    const tapThrice = () => Promise.all(pages.map((page) => page.getByText('Like').click({ clickCount: 3, delay: 30 })))
    await tapThrice()
    await Promise.all([cluster.killLeader(), tapThrice()])
    await tapThrice()

    for (const page of pages) {
      await shows(page, 'taps', 'ok '.repeat(9))
      await shows(page, 'likes', / 18 $/)
      assert.equal(await page.textContent('#problems'), '')
    }
    const reader = await logIn(t, 'dee')
    assert.deepEqual(await reader.get('@TGS#aRoom'), { likes: 18 })
  })
})
