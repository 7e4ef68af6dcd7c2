// Looks into the past of a group, as an operator would in the console.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { connect } from '../../src/index.js'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, skipFor } from './cluster.js'
import { answer, newPage, signIn, token } from './console.js'

/** @typedef {import('playwright-core').Page} Page */

const MINUTE_MS = 60_000
const TIMELINE = /\/timeline\?/

describe('the timeline in the console', skipFor(missingForBrowser()), () => {
  const secret = 'a secret of at least 32 characters'
  const admin = token({ role: 'admin' }, secret)
  /** @type {import('playwright-core').Browser} */
  let browser
  /** @type {Cluster} */
  let cluster
  before(async () => {
    [browser, cluster] = await Promise.all([launch(), Cluster.prepare()])
    const file = path.join(cluster.directory, 'secret')
    writeFileSync(file, secret, { mode: 0o600 })
    Object.assign(cluster.environment, { TALLY_IDENTITY: 'jwt', TALLY_JWT_SECRET_FILE: file, TALLY_TOKEN: admin })
    await cluster.run('up')
  })
  after(async () => {
    await browser?.close()
    cluster?.end()
  })

  /** @type {(t: import('node:test').TestContext, name: string) => import('../../types/index.d.ts').Chat} */
  function service(t, name) {
    const tally = connect(cluster.endpoints, { token: token({ sub: name, role: 'service' }, secret) })
    t.after(() => tally.destroy())
    return tally
  }

  /**
   * @param {import('node:test').TestContext} t
   * @param {string} group
   * @param {(route: import('playwright-core').Route, query: URLSearchParams) => unknown} [respond] to requests for timelines
   */
  async function open(t, group, respond) {
    const page = await newPage(t, browser, { timezoneId: 'Asia/Kathmandu' })
    if (respond) await page.route(TIMELINE, (route) => respond(route, new URL(route.request().url()).searchParams))
    await page.goto(`${cluster.nodes.n1}/console/#${group}`)
    await signIn(page, admin)
    return page
  }

  /** @type {(page: Page) => Promise<string[]>} without their times */
  const rows = (page) => page.locator('#timeline tbody tr').evaluateAll((rows) => rows.map((row) => [...row.children].slice(1).map((cell) => /** @type {HTMLElement} */ (cell).innerText.replace('\n', ', ')).join(' | ')))

  /** @type {(page: Page) => Promise<string[]>} those that are spread over several lines */
  const brokenNumbers = (page) => page.locator('#group').evaluate((group) => {
    const broken = []
    for (const texts = document.createTreeWalker(group, NodeFilter.SHOW_TEXT); texts.nextNode();) {
      for (const { 0: number, index } of texts.currentNode.textContent?.matchAll(/[-+−]?\d[\d,]*/g) ?? []) {
        const range = new Range()
        range.setStart(texts.currentNode, index)
        range.setEnd(texts.currentNode, index + number.length)
        if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) broken.push(number)
      }
    }
    return broken
  })

  test('shows the peaks of a young cluster, and who has made each change', async (t) => {
    const [shop, other] = [service(t, 'shop'), service(t, '<i>bob</i>')]
    await shop.increase('room', 'viewers', { value: 41 })
    await other.decrease('room', 'viewers', { value: 3 })
    await shop.set('room', 'bytes', 2n ** 63n - 1n)
    await other.delete('room', 'bytes')
    await shop.decrease('room', 'seats', { value: 2, hold: 'order', ttl: '1h' })
    await shop.contribute('room', 'gifts', { user: 'cy', value: 5 })
    await shop.increase('room:other', 'viewers', { value: 99 })
    const page = await open(t, 'room')
    await page.getByText(/^6 changes from/).waitFor()
    assert.deepEqual(await rows(page), [
      'shop | gifts, contribution of cy | +5 | 5',
      'shop | seats, hold order | −2 | -2',
      '<i>bob</i> | bytes | deleted | 9,223,372,036,854,775,807 → –',
      'shop | bytes | set | 0 → 9,223,372,036,854,775,807',
      '<i>bob</i> | viewers | −3 | 38',
      'shop | viewers | +41 | 41',
    ])
    assert.match(await page.locator('#peaks figure', { hasText: 'viewers' }).innerText(), /38 value.*Peak 41 between .*\d:\d\d:\d\d and .*\d:\d\d:\d\d.*41 added · 3 removed/s)
    assert.match(await page.locator('#peaks figure', { hasText: 'bytes' }).innerText(), /Peak 9,223,372,036,854,775,807/)
    await page.setViewportSize({ width: 360, height: 700 })
    await page.waitForFunction('document.documentElement.scrollWidth === 360')
    assert.deepEqual(await brokenNumbers(page), [])

    await page.getByLabel('Counters of the timeline').selectOption('viewers')
    await page.getByText(/^2 changes from/).waitFor()
    await page.getByRole('button', { name: 'Increase viewers' }).click()
    await answer(page)
    await page.getByText(/^3 changes from/).waitFor()
    assert.equal((await rows(page))[0], 'ann | viewers | +1 | 39')

    await page.evaluate("location.hash = 'unknown'")
    await page.getByText('The group had no counters.').waitFor()
    await page.getByText(/^No changes from/).waitFor()
    assert.deepEqual(await page.getByLabel('Counters of the timeline').locator('option').allTextContents(), ['All counters'])
  })

  test('finds one set and one delete among 3,000 changes, with the values that they replaced', async (t) => {
    const [culprit, crowd] = [service(t, 'cleanup-job'), service(t, 'web')]
    await crowd.batch([{ op: 'increase', group: 'shop', key: 'stock', value: 1000 }, { op: 'increase', group: 'shop', key: 'likes', value: 12_099 }])
    await culprit.set('shop', 'stock', 3)
    await culprit.delete('shop', 'likes')
    for (let i = 0; i < 3; i++) await crowd.batch(Array.from({ length: 1000 }, () => ({ op: 'increase', group: 'shop', key: 'views', value: 1_234_567_890_123 })))
    const page = await open(t, 'shop')
    await page.getByText(/^The newest 10 of 3,004 changes/).waitFor()
    await page.setViewportSize({ width: 320, height: 700 })
    await page.waitForFunction('document.documentElement.scrollWidth === 320')
    assert.deepEqual(await brokenNumbers(page), [])

    await page.getByLabel('Types of changes').selectOption('Sets and deletes')
    await page.getByText(/^2 sets or deletes from/).waitFor()
    assert.deepEqual(await rows(page), ['cleanup-job | likes | deleted | 12,099 → –', 'cleanup-job | stock | set | 1,000 → 3'])
    assert.match(await page.locator('#peaks figure', { hasText: 'likes' }).innerText(), /Peak 12,099 between/)
  })

  test('shows no unknown peak as a number', async (t) => {
    await service(t, 'shop').setGroupCounters({ groupID: 'older', counters: { deleted: 0, lowered: 3 } })
    // This is the response for sets and deletes from below cluster level 10.
    const page = await open(t, 'older', async (route) => {
      const json = await (await route.fetch()).json()
      for (const counter of Object.values(json.counters)) Object.assign(counter, { start: null, points: counter.points.slice(-1) })
      json.counters.deleted.peak = null
      for (const change of json.changes) delete change.previous
      return route.fulfill({ json })
    })
    await page.getByText(/^2 changes from/).waitFor()
    assert.match(await page.locator('#peaks figure', { hasText: 'deleted' }).innerText(), /Peak unknown/)
    assert.match(await page.locator('#peaks figure', { hasText: 'lowered' }).innerText(), /Peak at least 3 between/)
    assert.deepEqual((await rows(page)).sort(), ['shop | deleted | set | 0', 'shop | lowered | set | 3'])
  })

  test('says that names are hidden from a token without the permission', async (t) => {
    await service(t, 'shop').increase('hidden', 'likes')
    const page = await newPage(t, browser)
    await page.goto(`${cluster.nodes.n1}/console/#hidden`)
    await signIn(page, token({ role: 'service', may: ['read', 'watch'] }, secret))
    await page.getByText(/^1 change from/).waitFor()
    assert.match(await page.locator('#listed').innerText(), /\. Names are hidden, because your token lacks the permission "contributors"\.$/)
    assert.deepEqual(await rows(page), ['– | likes | +1 | 1'])
  })

  test('keeps the focus after signing in, and after closing a group', async (t) => {
    await service(t, 'shop').increase('a-listed', 'likes')
    const page = await open(t, '')
    await page.locator('#groups-title:focus').waitFor()
    await page.locator('#groups a', { hasText: 'a-listed' }).press('Enter')
    await page.locator('#group-title:focus').waitFor()
    await page.getByRole('link', { name: 'Close' }).press('Enter')
    await page.locator('#groups a:focus', { hasText: 'a-listed' }).waitFor()

    await page.evaluate("location.hash = 'not-listed'")
    await page.getByRole('link', { name: 'Close' }).press('Enter')
    await page.locator('#groups-title:focus').waitFor()
  })

  test('finds who changed a busy counter an hour ago', async (t) => {
    const [culprit, crowd] = [service(t, 'cleanup-job'), service(t, 'web')]
    await culprit.decrease('busy', 'likes', { value: 500 })
    const { until } = await crowd.timeline('busy', { since: '1m' })
    await crowd.batchGroupCounters({ operations: Array.from({ length: 150 }, () => ({ op: 'increase', groupID: 'busy', counters: { likes: 1 } })) })
    // The cluster cannot be an hour old, so the page is told that all before the batch was 70 minutes earlier.
    const { changes } = await crowd.timeline('busy', { since: '1h', changes: 1000 })
    const pastMs = +until - 70 * MINUTE_MS
    const page = await open(t, 'busy', async (route, query) => {
      const real = await (await route.fetch()).json()
      const [sinceMs, untilMs] = [Date.parse(real.since), Date.parse(real.until)]
      if (!query.has('until') || sinceMs > pastMs || untilMs <= pastMs) return route.fulfill({ json: real })
      const { time: _, ...oldest } = changes[150]
      return route.fulfill({ json: { ...real, changeCount: 1, changes: [{ ...oldest, timeMs: pastMs }] } })
    })
    await page.getByText(/^The newest 10 of 151 changes/).waitFor()
    await page.getByRole('button', { name: 'Show more' }).click()
    await page.getByText(/^The newest 100 of 151 changes/).waitFor()

    await page.getByLabel('Period').selectOption('Last day')
    await page.locator('#period', { hasText: /^From \d+ \w+ / }).waitFor()
    const chart = page.locator('#peaks .u-over')
    const { width } = await chart.boundingBox() ?? assert.fail('there is no chart')
    await chart.click({ position: { x: width * (1 - 45 / (24 * 60)), y: 20 } })
    await page.getByText(/^1 change from/).waitFor()
    assert.deepEqual(await rows(page), ['cleanup-job | likes | −500 | -500'])
    const beforeMs = await page.getByLabel('Before').evaluate((/** @type {HTMLInputElement} */ input) => +new Date(input.value))
    assert.ok(Math.abs(beforeMs - (Date.now() - 40 * MINUTE_MS)) < 15 * MINUTE_MS, `the list ends at ${new Date(beforeMs)}`)

    await page.getByRole('button', { name: 'Newest' }).click()
    await page.getByText(/^The newest 10 of 151 changes/).waitFor()
  })

  test('shows what a short history has, and says why there is none', async (t) => {
    await service(t, 'shop').increase('short', 'likes')
    /** @type {Date | undefined} */
    let earliest = new Date(Date.now() - 5 * MINUTE_MS)
    const page = await open(t, 'short', (route, query) => (Date.parse(query.get('since') ?? '') >= Number(earliest)
      ? route.continue()
      : route.fulfill({ status: 410, contentType: 'application/problem+json', json: { type: 'urn:tally:error:position_too_old', status: 410, code: 'position_too_old', definite: true, earliest } })))
    await page.getByText('when the history begins').waitFor()
    await page.getByText(/^1 change from/).waitFor()

    await page.getByLabel('Before').fill('2020-01-01T12:00')
    await page.locator('#listed', { hasText: 'The history begins only at' }).waitFor()
    assert.deepEqual([await rows(page), await page.locator('#peaks figure').count()], [[], 1])

    earliest = undefined
    await page.getByRole('button', { name: 'Refresh' }).click()
    await page.getByText('The nodes keep no history.').waitFor()
    assert.equal(await page.locator('#peaks figure, #past-changes:visible').count(), 0)
  })
})
