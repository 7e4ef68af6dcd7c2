// Visitors on the page of examples/blog, in a real browser.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { POSTS } from '../../../../examples/blog/page/posts.js'
import { site } from '../../../../examples/site.js'
import { connect } from '../../src/index.js'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, skipFor } from './cluster.js'
import { startExample } from './example.js'
import { record } from './recorder.js'
import { eventually } from './site.js'

test('the blog loads with seven requests, and counts each view and like once', skipFor(missingForBrowser()), async (t) => {
  const starting = startExample('blog', '--empty')
  t.after(async () => assert.deepEqual(await (await starting).stop(), [0, null]))
  const recorder = await record(t)
  const browser = await launch(...recorder.flags)
  t.after(() => browser.close())
  const example = await starting
  const reader = connect(example.endpoints)
  t.after(() => reader.destroy())

  /**
   * Waits until the pages show these numbers for the first posts, and until a node has them too.
   * A page shows its own like before it has sent it.
   *
   * @param {import('playwright-core').Page[]} pages
   * @param {string} key
   * @param {number[]} values
   */
  async function counted(pages, key, values) {
    for (const page of pages) {
      await page.waitForFunction(({ key, values }) => values.every((value, i) => document.querySelectorAll(`.${key}`)[i]?.textContent === String(value)), { key, values })
    }
    await eventually(async () => {
      const { results } = await reader.query(values.map((_, i) => ({ group: POSTS[i].group })))
      assert.deepEqual(results.map((/** @type {any} */ { counters }) => counters[key]), values)
    })
  }

  /**
   * Loads the page with all posts on the screen.
   *
   * @param {import('playwright-core').BrowserContext} visitor
   * @param {number} views of each post afterwards
   */
  async function visit(visitor, views) {
    recorder.requests.clear()
    const page = await visitor.newPage()
    page.on('pageerror', (error) => assert.fail(error))
    await page.goto(example.url)
    await counted([page], 'views', POSTS.map(() => views))
    const own = await page.evaluate('navigator.userAgent')
    const all = [...recorder.requests.values()].filter(({ name, userAgent }) => userAgent === own && name.includes('/v1/')).map(({ name }) => name)
    const requests = all.filter((name) => !/batch|increase/.test(name))
    t.diagnostic(`load ${views}: ${requests.join(', ')}; ${all.length} with the views`)
    assert.ok(requests.includes('OPTIONS /v1/query') || views === 2, 'preflights are recorded')
    assert.ok(requests.includes('POST /v1/query') && requests.length <= 7, requests.join())
    return page
  }

  const like = (/** @type {import('playwright-core').Page} */ page, /** @type {number} */ post) => page.getByRole('button', { name: 'Like' }).nth(post).click()
  const liked = (/** @type {import('playwright-core').Page} */ page) => page.locator('article:has([aria-pressed=true])').evaluateAll((cards) => cards.map(({ id }) => id))
  const [first, second] = await Promise.all(['Ann', 'Bob'].map((userAgent) => browser.newContext({ userAgent, viewport: { width: 1240, height: 5000 }, reducedMotion: 'reduce' })))

  const earlier = await visit(first, 1)
  await like(earlier, 0)
  await counted([earlier], 'likes', [1, 0])
  await earlier.close()
  const ann = await visit(first, 2)
  assert.deepEqual(await liked(ann), ['post:1'])

  const bob = await visit(second, 3)
  await Promise.all([like(bob, 0), like(ann, 1)])
  await counted([ann, bob], 'likes', [2, 1, 0])

  // These likes are sent while the leader dies, and before there is a new one. Playwright can lose
  // a click that overlaps another on the same page.
  await Promise.all([example.killLeader(), like(ann, 2), like(bob, 2)])
  await Promise.all([like(ann, 0), like(bob, 1)])
  await counted([ann, bob], 'likes', [1, 2, 2, 0])
  await counted([ann, bob], 'views', POSTS.map(() => 3))
  assert.deepEqual([await liked(ann), await liked(bob)], [['post:2', 'post:3'], ['post:1', 'post:2', 'post:3']])
  await bob.locator('#top li:nth-child(3)', { hasText: POSTS[0].title }).waitFor()
  for (const page of [ann, bob]) await page.locator('#problem').waitFor({ state: 'hidden' })

  await bob.setViewportSize({ width: 360, height: 800 })
  assert.equal(await bob.evaluate('document.documentElement.scrollWidth'), 360)

  await t.test('the ranking leaves the focus on its post', async () => {
    await ann.locator('#top').getByRole('link', { name: POSTS[0].title }).focus()
    await like(bob, 1)
    await ann.locator('#top li:nth-child(2)', { hasText: POSTS[0].title }).waitFor()
    assert.equal(await ann.locator(':focus').count(), 1)
    assert.equal(await ann.locator(':focus').textContent(), POSTS[0].title)
  })
  await Promise.all([ann.close(), bob.close()])

  await t.test('nothing is claimed while no node answers, and a second tap takes a like back', async () => {
    const page = await first.newPage()
    await page.addInitScript('delete window.WebSocket') // so that the routes see every call
    await page.route('**/v1/**', (route) => route.abort())
    await page.goto(example.url)
    const heart = page.getByRole('button', { name: `Like “${POSTS[9].title}”` })
    assert.ok(await heart.isDisabled())
    assert.doesNotMatch(await page.locator('aside').ariaSnapshot(), /No likes/)
    await page.unrouteAll()

    await heart.getByText('0').waitFor()
    await page.route('**/v1/**', (route) => route.abort())
    for (const pressed of ['true', 'false']) {
      await heart.click()
      assert.equal(await heart.getAttribute('aria-pressed'), pressed)
    }
    await page.unrouteAll()
    await page.waitForFunction("!Object.keys(localStorage).some((name) => name.startsWith('tally-change '))")
    assert.equal((await reader.get(POSTS[9].group)).likes, 0)

    // The notice about a refused like outlasts a like of another post.
    const refusal = { status: 403, headers: { 'Access-Control-Allow-Origin': '*' }, json: { code: 'forbidden', status: 403, definite: true, detail: 'no rule allows this' } }
    await page.route('**/v1/batch*', (route) => (route.request().postData()?.includes('"contribute"') ? route.fulfill(refusal) : route.continue()))
    await heart.click()
    await page.getByText('Your click was not saved.').waitFor()
    await page.unrouteAll()
    await page.getByRole('button', { name: `Like “${POSTS[8].title}”` }).click()
    await page.locator('[aria-busy]').waitFor({ state: 'detached' })
    assert.equal(await page.locator('#problem').textContent(), 'Your click was not saved. Please try again later.')
  })
})

test('the blog shows its notice while the cluster has no quorum', skipFor(missingForBrowser()), async (t) => {
  const cluster = await Cluster.start()
  t.after(() => cluster.end())
  const browser = await launch()
  t.after(() => browser.close())
  for (const node of ['n2', 'n3']) await cluster.run('kill', node)

  /** @type {(endpoints: string[], script: string) => Promise<import('playwright-core').Locator>} */
  async function noticeOf(endpoints, script) {
    const files = new Map([['/endpoints.js', `export const ENDPOINTS = ${JSON.stringify(endpoints)}`]])
    const server = site(new URL('../../../../examples/blog/page/', import.meta.url), { files })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => server.close().closeAllConnections())
    const page = await browser.newPage()
    await page.addInitScript(script)
    await page.goto(`http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}/`)
    return page.getByText('Likes and views are not available right now.')
  }
  // With a single endpoint, as behind a proxy, every attempt gets an answer.
  const notices = await Promise.all([cluster.endpoints, [cluster.nodes.n1]].flatMap((endpoints) => ['', 'delete window.WebSocket'].map((script) => noticeOf(endpoints, script))))
  await Promise.all(notices.map((notice) => notice.waitFor()))
  await cluster.run('start', 'n2')
  await Promise.all(notices.map((notice) => notice.waitFor({ state: 'hidden' })))
})
