// The platforms of docs/using/javascript.md, with real nodes.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import http from 'node:http'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { createElement } from 'react'
import { Api } from 'tls-sig-api-v2'
import { reactive, readonly, ref } from 'vue'
import { sign } from '../../../../examples/token.js'
import { connect } from '../../src/index.js'
import { until } from '../fakenode.js'
import { launch, launchWithoutStorage, missingForBrowser } from '../live/chromium.js'
import { Cluster, skipFor } from '../live/cluster.js'
import { codeIn } from '../live/manual.js'
import { assertNames } from '../names.js'
import { built, load, oldEngine, plain, reactNative } from './engine.js'
import { ENTRY_POINTS, launchNativeApp } from './nativeapp.js'
import { Phone } from './phone.js'
import { bundle, compileVue, toES5 } from './tools.js'

/**
 * @typedef {import('node:test').TestContext} Test
 * @typedef {import('../../types/index.d.ts').Chat} Chat
 */

const TIMEOUT_MS = 60_000
const APP = 1400000000
const KEY = '0123456789abcdef'.repeat(4)
const SECRET = 'a secret of at least 32 characters'
const RULES = `
- {who: [anyone], groups: ["*"], may: [read, watch]}
- {who: [users], groups: ["*"], may: [contributors]}
- {who: [guests, users], groups: ["*"], keys: [likes], may: [contribute], max: 100}
- {who: [guests, users], groups: ["*"], keys: [viewers], may: [contribute], max: 1, ttl: 90s}
- {who: [guests, users], groups: ["*"], keys: [fans], may: [contribute], max: 1, ttl: 90s}
- {who: [guests, users], groups: ["*"], keys: [n, likes, imported, required, views, draft], may: [increase], max: 100}`

describe('platforms', skipFor(missingForBrowser()), () => {
  /** @type {Cluster} */
  let cluster
  /** @type {Chat} */
  let backend
  before(async () => {
    cluster = await Cluster.prepare()
    for (const [name, content] of Object.entries({ USERSIG_KEY: KEY, JWT_SECRET: SECRET, GUEST_SECRET: `${SECRET}!`, USER_RULES: RULES })) {
      const file = path.join(cluster.directory, name)
      writeFileSync(file, content, { mode: 0o600 })
      cluster.environment[`TALLY_${name}_FILE`] = file
    }
    const token = sign(SECRET, 'operator', 'admin')
    Object.assign(cluster.environment, { TALLY_IDENTITY: 'jwt', TALLY_SDKAPPID: String(APP), TALLY_USERSIG_USERS: 'true', TALLY_TOKEN: token })
    cluster.environment.TALLY_SOCKET_REQUESTS = 'true'
    await cluster.run('up')
    backend = connect(cluster.endpoints, { token, timeout: TIMEOUT_MS })
  })
  after(async () => {
    await backend?.destroy()
    cluster?.end()
  })

  /** @type {(t: Test, sdk: any, options?: object) => Chat} */
  function client(t, sdk, options = { token: sign(SECRET, t.name.slice(-30), 'user') }) {
    const tally = sdk.connect(cluster.endpoints, { timeout: TIMEOUT_MS, ...options })
    t.after(() => tally.destroy())
    return tally
  }

  /** @param {string} language */
  function example(language) {
    return codeIn('docs/using/javascript.md', language, 'Platforms')[0].replace("['https://tally.example.com']", JSON.stringify(cluster.endpoints))
  }

  /** @param {() => Promise<unknown>} tap is called before, during and after the kill */
  async function throughKilledLeader(tap) {
    await tap()
    const [killed] = await Promise.all([cluster.killLeader(), tap()])
    await tap()
    await cluster.run('start', killed)
  }

  /**
   * @param {Test} t
   * @param {Pick<import('playwright-core').BrowserContext, 'newPage'>} browser
   * @param {string} script of the page
   */
  async function visit(t, browser, script) {
    const server = http.createServer((_, response) => response.end('<!doctype html><main></main>'))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => server.close())
    const page = await browser.newPage()
    await page.goto(`http://127.0.0.1:${server.address().port}/`)
    await page.addScriptTag({ content: script })
    return page
  }

  /** @param {string} group waits until it has one like */
  async function liked(group) {
    let seen
    const stop = backend.watch(group, ({ likes }) => (seen = likes))
    await until(() => seen === 1).finally(stop)
  }

  const ENGINES = {
    'React Native': async () => (await launchNativeApp()).imported('tally-sdk').default,
    'an old phone': () => load(oldEngine({ ...reactNative(), URL }), toES5(built('tally.es2019.mjs'))).default,
    'WeChat': () => new Phone().launch().TIM,
    'uni-app with webpack 4': async () => {
      const code = await bundle({ 'main.js': "export { default } from 'tally-sdk/dist/miniprogram.js'" }, 'commonjs2')
      return load(oldEngine({ uni: new Phone().api }), code).default
    },
  }

  for (const [name, start] of Object.entries(ENGINES)) {
    describe(name, () => {
      /** @type {any} */
      let sdk
      before(async () => {
        sdk = await start()
      })

      test('keeps the names of classes and errors', () => assertNames(sdk))

      test('counts, reads and follows', async (t) => {
        const [group, user] = [`${name}/房间+&`, `小明 ${name}`]
        const tally = client(t, sdk, { token: async () => sign(SECRET, user, 'user') })
        const seen = { watch: 0, live: 0, polled: 0, top: '' }
        tally.watch(group, ({ likes }) => (seen.watch = likes))
        tally.live([{ group }, { group, present: 'viewers', ttl: '30s' }], ([{ counters }]) => (seen.live = counters.viewers))
        tally.live([{ group, keys: ['likes', 'a&b'] }], ([{ counters }]) => (seen.polled = counters.likes), { pollInterval: 1000 })
        assert.equal((await tally.increaseGroupCounter({ groupID: group, key: 'likes', value: 2 })).data.value, 2)
        tally.keepContribution(group, 'fans', { ttl: '1m30s' })
        tally.watchContributors(group, 'fans', ({ entries }) => (seen.top = entries[0]?.user), { limit: 1 })
        await until(() => seen.watch === 2 && seen.live === 1 && seen.polled === 2 && seen.top === user)

        assert.equal(tally.user, user)
        assert.equal((await tally.contribution(group, 'fans')).value, 1)
        await assert.rejects(tally.set(group, 'likes', 0), (error) => error instanceof sdk.TallyError && error.reason === 'forbidden')
        const groups = []
        for await (const each of client(t, sdk, { token: cluster.environment.TALLY_TOKEN }).groups(group)) groups.push(each.group)
        assert.deepEqual(groups, [group])
      })

      test('refuses to round a value', async (t) => {
        const [large, small] = [`large ${name}`, `small ${name}`]
        const tally = client(t, sdk, { token: cluster.environment.TALLY_TOKEN })
        tally.setLogLevel(4)
        await tally.set(large, 'n', Number.MAX_SAFE_INTEGER)
        /** @type {Record<string, unknown>} */
        const seen = {}
        tally.watch(large, ({ n }) => (seen.large = n), ({ reason }) => (seen.large = reason))
        tally.watch(small, ({ n = 0 }) => (seen.small = n))
        tally.watchPrefix(large, () => (seen.prefix = 'copied'), ({ reason }) => (seen.prefix = reason))
        tally.live([{ group: large }, { group: small }], ([a, b]) => (seen.live = `${a.error?.reason} ${b.counters.n}`))
        await until(() => Object.keys(seen).length === 4)
        assert.equal(seen.large, Number.MAX_SAFE_INTEGER)

        const both = [large, small].map((group) => ({ op: 'increase', group, key: 'n', value: 2 }))
        await assert.rejects(tally.batch(both), { reason: 'needs_bigint', definite: false })
        await until(() => seen.large === 'needs_bigint' && seen.prefix === 'needs_bigint' && seen.small === 2 && seen.live === 'needs_bigint 2')

        await assert.rejects(tally.get(large), { reason: 'needs_bigint' })
        await assert.rejects(tally.joinGroup({ groupID: large }), { reason: 'needs_bigint' })
        await assert.rejects(tally.increase(large, 'n', { max: 5 }), { reason: 'out_of_bounds', definite: true })
        await assert.rejects(tally.set(large, 'n', 2 ** 53), { reason: 'invalid_value', definite: true })
        assert.deepEqual(await backend.get(large), { n: 2n ** 53n + 1n })
      })
    })
  }

  test("each entry point works after Metro and React Native's preset", async (t) => {
    for (const how of ['imported', 'required']) {
      const app = await launchNativeApp({ wx: new Phone().api })
      const modules = Object.fromEntries(ENTRY_POINTS.map((name) => [name, app[how](name)]))
      assert.equal(modules['tally-sdk/react'].useCounter.name, 'useCounter')
      for (const { TIM } of [modules['tally-sdk'], modules['tally-sdk/miniprogram'], app]) {
        assertNames(TIM)
        await client(t, TIM).increase('metro', how)
      }
    }
    assert.deepEqual(await backend.get('metro'), { imported: 3, required: 3 })
  })

  test('a client works in the reactive state of Vue', async (t) => {
    const tally = client(t, { connect })
    for (const wrapped of [ref(tally).value, reactive({ tally }).tally, readonly({ tally }).tally]) {
      await wrapped.batch(reactive([{ op: 'increase', group: 'reactive', key: 'n' }]))
    }
    assert.deepEqual(await backend.get('reactive'), { n: 3 })
  })

  test('a mini program keeps its guest across launches', async (t) => {
    const phone = new Phone()
    for (const { TIM } of [phone.launch(), phone.launch(), new Phone().launch()]) {
      await client(t, TIM, { guest: true }).contribute('guests', 'likes')
    }
    assert.deepEqual(await backend.get('guests'), { likes: 2 })
  })

  test('an open mini program delivers a like after an outage', async (t) => {
    const phone = new Phone()
    const tally = client(t, phone.launch().TIM)
    phone.online = false
    await assert.rejects(tally.contribute('tunnel', 'likes', { timeout: 100 }), { reason: 'outcome_unknown' })
    phone.changeNetwork()
    await liked('tunnel')
  })

  test('a browser that blocks its storage delivers a like after an outage', async (t) => {
    const browser = await launchWithoutStorage(t)
    const page = await visit(t, browser, built('tally.js'))
    await assert.rejects(page.evaluate('localStorage'), /Access is denied/)
    await browser.setOffline(true)
    const like = `TIM.connect(${JSON.stringify(cluster.endpoints)}, { guest: true }).contribute('blocked', 'likes', { timeout: 100 })`
    assert.equal(await page.evaluate(`${like}.catch(({ reason }) => reason)`), 'outcome_unknown')
    await browser.setOffline(false)
    await liked('blocked')
  })

  test('a mini program replaces its socket after the background, and on another network', async (t) => {
    const phone = new Phone()
    const tally = client(t, phone.launch().TIM)
    /** @type {unknown[]} */
    const seen = []
    tally.watch('away', ({ n = 0 }) => seen.push(n))
    await until(() => seen.length === 1 && phone.messages > 0)

    for (const [leave, back] of [[() => phone.hide(), () => phone.show()], [() => {}, () => phone.changeNetwork()]]) {
      const old = [...phone.sockets]
      leave()
      const { value } = await backend.increase('away', 'n')
      back()
      assert.ok(old.every((socket) => socket.readyState !== socket.OPEN))
      await until(() => seen.includes(value))
    }
    assert.deepEqual(seen, [0, 1, 2])
  })

  test('a mini program taps and reads on its socket', async (t) => {
    const phone = new Phone()
    const request = t.mock.method(phone.api, 'request')
    const tally = client(t, phone.launch().TIM)
    tally.watch('taps', () => {})
    await until(() => phone.messages > 1)
    request.mock.resetCalls()
    await tally.increase('taps', 'n')
    assert.deepEqual([plain(await tally.get('taps')), request.mock.callCount()], [{ n: 1 }, 0])
  })

  test('a mini program closes a socket that was still connecting', async (t) => {
    const phone = new Phone()
    const tally = client(t, phone.launch().TIM)
    tally.watch('brief', () => {})
    assert.equal(phone.sockets.size, 1)
    const [socket] = phone.sockets
    await tally.destroy()
    await once(socket, 'open')
    assert.notEqual(socket.readyState, socket.OPEN)
  })

  test("the manual's mini program counts each tap, while the leader is killed", async (t) => {
    const phones = [new Phone(), new Phone(), Object.assign(new Phone(), { allowsSockets: false })]
    const pages = phones.map((phone, i) => {
      const globalData = { userID: `fan${i}`, userSig: new Api(APP, KEY).genUserSig(`fan${i}`, 3600) }
      /** @type {any} */
      const page = { data: {}, setData: (/** @type {object} */ data) => Object.assign(page.data, plain(data)) }
      const globals = { getApp: () => ({ globalData }), Page: (/** @type {object} */ methods) => Object.assign(page, methods) }
      const { context, TIM } = phone.launch({ name: i === 0 ? 'uni' : 'wx', globals })
      load(context, example('cjs'), () => ({ create: (/** @type {object} */ options) => TIM.create({ ...options, timeout: TIMEOUT_MS }) }))
      t.after(() => page.onUnload())
      return page
    })
    await Promise.all(pages.map((page) => page.onLoad()))
    await until(() => pages.every(({ data }) => data.likes === 0))

    // A burst has more taps than a phone may have requests, and than the rate limit allows calls.
    await throughKilledLeader(() => Promise.all(pages.flatMap((page) => Array.from({ length: 25 }, () => page.like()))))
    await until(() => pages.every(({ data }) => data.likes === 225))
    assert.deepEqual(await backend.get('@TGS#aLive'), { likes: 225 })
    assert.deepEqual(phones.map(({ messages }) => messages > 0), [true, true, false])
  })

  test("the manual's Vue room, built by webpack 4, counts each click while the leader is killed", async (t) => {
    const script = await bundle({
      'room.js': compileVue(example('vue')),
      'main.js': `import { createApp } from 'vue'
        import Room from './room.js'
        createApp(Room, { userID: 'ann', token: '${sign(SECRET, 'ann', 'user')}' }).mount('main')`,
    })
    const browser = await launch()
    t.after(() => browser.close())
    const page = await visit(t, browser, script)
    await page.getByText('♥ 0').waitFor()

    await throughKilledLeader(() => page.getByRole('button').click({ clickCount: 10, delay: 30 }))
    await page.getByText('♥ 30').waitFor()
    assert.deepEqual(await backend.get('room'), { likes: 30 })
  })

  test('<tally-count> counts a view in Vue only while increase is true', async (t) => {
    const script = await bundle({
      'post.js': compileVue(`<script setup>
          import { ref } from 'vue'
          const published = ref(false)
        </script>
        <template>
          <tally-count group="vue" counter="draft" :increase="published" />
          <tally-count group="vue" counter="views" :increase="true" />
          <button @click="published = true">Publish</button>
        </template>`),
      'main.js': `import { createApp } from 'vue'
        import Post from './post.js'
        createApp(Post).mount('main')`,
    })
    const browser = await launch()
    t.after(() => browser.close())
    const page = await visit(t, browser, script)
    await page.addScriptTag({ url: `${cluster.nodes.n1}/tally.js`, type: 'module' })
    await page.locator('[counter=views]').getByText('1').waitFor()
    await page.waitForFunction("!Object.keys(localStorage).some((name) => name.startsWith('tally-change'))")
    assert.deepEqual(await backend.get('vue'), { views: 1 })

    await page.getByRole('button').click()
    await page.locator('[counter=draft]').getByText('1').waitFor()
  })

  // This test comes last, because it gives the process a document.
  test('the hooks work in React Native, without BigInt', async (t) => {
    const { mount } = await import('../dom.js')
    const app = await launchNativeApp()
    const tally = client(t, app.imported('tally-sdk'))
    const { useContribution } = app.imported('tally-sdk/react')
    const Like = () => {
      const { counter, pending, toggle } = useContribution(tally, 'hooks', 'likes', { includeQueued: true })
      return createElement('button', { onClick: toggle }, `${counter} ${pending}`)
    }
    const { container, buttons } = mount(t, createElement(Like))
    await until(() => container.textContent === '0 false')
    buttons()[0].click()
    await until(() => container.textContent === '1 false')
  })
})
