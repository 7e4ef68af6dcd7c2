// The life of pages in a browser, with the back/forward cache, against one node without a proxy.
// TALLY_SEED repeats a visitor, and TALLY_VISITORS sets their number.

import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { chanceOf, seedsOf } from '../fakenode.js'
import { inFirefox, launch, missingForBrowser } from './browsers.js'
import { skipFor } from './cluster.js'
import { Tab, eventually, startNetwork, startSite } from './site.js'

const STEPS = 30
const LOADED = 'shown().every(Boolean)'
const range = (/** @type {number} */ length) => [...Array(length).keys()]

describe('pages', skipFor(missingForBrowser()), () => {
  /** @type {Awaited<ReturnType<typeof startSite>>} */
  let site
  /** @type {Awaited<ReturnType<typeof launch>>} */
  let browser
  before(async () => {
    browser = await launch()
    site = await startSite()
  })
  after(async () => {
    await browser?.close()
    await site?.stop()
  })

  /** @param {import('node:test').TestContext} t */
  async function visitor(t) {
    const context = await browser.newContext()
    t.after(() => context.close())
    return context
  }
  const counted = (/** @type {string} */ post, likes = 1) => eventually(async () => assert.equal((await site.service.get(`post:${post}`)).likes, likes))

  for (const watch of ['socket', 'stream']) {
    test(`a like counts on each of eight pages of one tab, and a page from the cache is current (watch: ${watch})`, async (t) => {
      const address = (/** @type {number} */ page) => site.address({ feed: `${watch}${page}`, options: { watch } })
      const tab = await Tab.open(await visitor(t), address(0))
      for (const page of range(8)) {
        await tab.until(LOADED)
        await tab.run('like(0)')
        await counted(`${watch}${page}-0`)
        await tab.navigate(`location.href = '${address(page + 1)}'`)
      }
      await site.service.increase(`post:${watch}7-0`, 'likes')
      await tab.navigate('history.back()')
      await tab.until('shown()[0] === "2 1"')
      if (!inFirefox) assert.equal(await tab.run('localStorage.restored'), 'true') // Firefox loads this page again
    })
  }

  test('a like counts if its tab is closed at once, and so does taking it back', async (t) => {
    const context = await visitor(t)
    const { url } = await startNetwork(t, site.cluster.nodes.n1, 100)
    // The first like has to wait for a guest.
    for (const clicks of ['like(0)', 'like(1)', 'like(2); like(2); like(3)']) {
      const tab = await Tab.open(context, site.address({ url, feed: 'close', posts: 4 }))
      await tab.until(LOADED)
      await tab.run(clicks)
      await tab.close()
    }
    const tab = await Tab.open(context, site.address({ url, feed: 'close', posts: 4 }))
    await tab.until('String(shown()) === "1 1,1 1,0 0,1 1"')
  })

  test('the next user sees nothing of the last, and the hooks keep running', async (t) => {
    const tab = await Tab.open(await visitor(t), site.address({ feed: 'users' }))
    await tab.run('signIn("ann")')
    await tab.until('document.querySelector("output").textContent === "4200"')
    await tab.run('like(0); signIn("bob")')
    await tab.until(`tally.user === "bob" && ${LOADED}`)
    await tab.run('like(0)')
    await tab.until('/^[12] 1$/.test(shown()[0])')
    assert.deepEqual(await tab.run('[document.querySelector("output").textContent, localStorage.leaked ?? ""]'), ['', ''])
  })

  test('a feed of 500 posts is live, and its last like counts', async (t) => {
    const tab = await Tab.open(await visitor(t), site.address({ feed: 'long', posts: 500 }))
    await tab.until(LOADED)
    await tab.run('like(499)')
    await counted('long-499')
    await site.service.batch([0, 250, 499].map((n) => ({ op: 'increase', group: `post:long-${n}`, key: 'likes' })))
    await tab.until('String([0, 250, 499].map((n) => shown()[n])) === "1 0,1 0,2 1"')
  })

  test('each of twenty tabs shows the likes of all', async (t) => {
    const context = await visitor(t)
    const tabs = []
    while (tabs.length < 20) tabs.push(await Tab.open(context, site.address({ feed: 'tabs', posts: 20 })))
    for (const [n, tab] of tabs.entries()) {
      await tab.until(LOADED)
      await tab.run(`like(${n})`)
    }
    for (const tab of tabs) await tab.until('shown().every((text) => text === "1 1")')
  })

  for (const seed of seedsOf(Number(process.env.TALLY_VISITORS ?? 1))) {
    test(`the page and the cluster agree after a random visit, TALLY_SEED=${seed}`, (t) => visitAtRandom(t, seed))
  }

  /**
   * Each step is a click and something else. It has a post of its own, so that each click can be
   * found in the cluster.
   *
   * @param {import('node:test').TestContext} t
   * @param {number} seed
   */
  async function visitAtRandom(t, seed) {
    const chance = chanceOf(seed)
    /** @type {<T>(list: T[]) => T} */
    const choose = (list) => list[Math.floor(chance() * list.length)]
    const context = await visitor(t)
    const network = await startNetwork(t, site.cluster.nodes.n1, choose([0, 30, 100]))
    const skewMs = choose([0, 0, 7_200_000, -7_200_000])
    const feed = `random${seed}`
    const address = (/** @type {number} */ page) => site.address({ url: network.url, feed, posts: STEPS, skewMs, options: { timeout: 3000 + page } })
    const tabs = [await Tab.open(context, address(0))]
    /** @type {Map<number, {key: string, user: string, wanted: number, sure: boolean}>} by post */
    const clicks = new Map()
    /** @type {string[]} */
    const story = []
    let user = ''
    let faults = false

    /** @type {(tab: Tab, n: number, key: string, times: number) => Promise<void>} */
    const click = async (tab, n, key, times) => {
      // A click counts for the user that the page has, and a page without numbers may have none yet.
      const ready = `shown()[${n}] !== '' && (tally.user?.replace(/^guest:.*/, '') ?? '') === '${user}'`
      if (!faults) await tab.until(ready)
      if (!(await tab.run(`${ready} && (${`${key === 'likes' ? 'like' : 'clap'}(${n}), `.repeat(times)}true)`))) return
      // With a wrong clock, the next page cannot know whether a refused key has counted.
      clicks.set(n, { key, user, wanted: times % 2, sure: skewMs === 0 && !(await tab.run('localStorage.providerDown')) })
    }
    const heal = async () => {
      faults = false
      network.setOnline(true)
      await tabs[0].run('delete localStorage.providerDown')
      for (const tab of tabs) await tab.run('dispatchEvent(new Event("online"))')
    }
    /** @type {Record<string, (tab: Tab, step: number) => unknown>} */
    const actions = {
      link: (tab, step) => tab.navigate(`location.href = '${address(step + 1)}'`),
      back: async (tab) => (await tab.run('navigation.canGoBack')) && tab.navigate('history.back()'),
      reload: (tab) => tab.navigate('location.reload()'),
      open: async (_, step) => tabs.length < 3 && tabs.push(await Tab.open(context, address(step + 1))),
      async close(tab, step) {
        await tabs.splice(tabs.indexOf(tab), 1)[0].close()
        if (tabs.length === 0) tabs.push(await Tab.open(context, address(step + 1)))
      },
      signIn: (tab) => tab.run(`signIn('${(user = choose(['', 'ann', 'bob']))}')`),
      offline: () => network.setOnline(!(faults = true)),
      providerDown: (tab) => tab.run(`localStorage.providerDown = ${(faults = true)}`),
      async restart() {
        await site.cluster.run('kill', 'n1')
        await site.cluster.run('start', 'n1')
      },
      heal,
    }
    const names = [...Object.keys(actions), 'link', 'back', 'heal', 'heal', 'heal']
    let passed = false
    t.after(() => passed || t.diagnostic(`the clock is wrong by ${skewMs} ms; ${story.join(', ')}`))
    for (const step of range(STEPS)) {
      const [name, tab] = [choose(names), choose(tabs)]
      story.push(`${step} ${name} in ${tabs.indexOf(tab)}`)
      await (chance() < 0.5 ? click(tab, step, 'claps', 1) : click(tab, step, 'likes', choose([1, 1, 2, 3])))
      await actions[name](tab, step)
    }

    // Each user returns, so that their stored changes are sent.
    await heal()
    const [tab] = tabs
    const groups = range(STEPS).map((n) => `post:${feed}-${n}`)
    const contributors = async (/** @type {number} */ n, /** @type {string} */ key) =>
      (await site.service.contributors(groups[n], key)).entries.map(({ user, value }) => `${user.replace(/^guest:.*/, '')}:${value}`).join()
    for (const next of ['', 'ann', 'bob']) {
      await tab.run(`signIn('${next}')`)
      await tab.until(`${LOADED} && unsent().every((owner) => !(owner ?? 'guest').includes('${next || 'guest'}'))`)
      for (const each of tabs) {
        await eventually(async () => {
          const name = await each.run('tally.user')
          const { results } = await site.service.query(groups.map((group) => ({ group, user: name ?? 'nobody' })))
          assert.equal(name?.replace(/^guest:.*/, '') ?? '', next)
          assert.deepEqual(await each.run('shown()'), results.map(({ counters, contributions }) => `${counters?.likes ?? 0} ${contributions?.likes?.value ?? 0}`))
        })
      }
    }

    const noted = await tab.run('({ ...localStorage })')
    assert.equal(noted.leaked, undefined)
    for (const [n, { key, user, wanted, sure }] of clicks) {
      const outcome = key === 'claps' ? noted[`clap ${n}`] : noted[`error ${n}`]
      const [none, once] = ['', `${user}:1`]
      const allowed = outcome === 'failed' ? [none] : outcome === 'done' || (outcome === undefined && sure) ? [wanted ? once : none] : [none, once]
      const found = await contributors(n, key)
      assert.ok(allowed.includes(found), `step ${n}: ${key} of "${user}" ended with ${outcome}, and the cluster has "${found}"`)
    }
    t.diagnostic(`${clicks.size} clicks`)
    passed = true
  }
})
