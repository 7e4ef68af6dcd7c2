// Makes docs/live.png, docs/blog.png and docs/console.png with real clusters: npm run screenshot
// With a directory as its argument, it writes there, and adds the pictures of a phone.

import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/index.js'
import { launch } from './chromium.js'
import { Cluster, root } from './cluster.js'
import { startExample } from './example.js'

const SECONDS = 66 // for which the charts have values
const GROUPS = 70_000
const WRITERS = 30 // for each node
const VIEWERS = 240

const browser = await launch()
const viewport = { width: 1240, height: 700 }

/**
 * @param {import('playwright-core').Page} page
 * @param {string} name
 */
async function save(page, name, fullPage = true) {
  const directory = process.argv[2] ?? path.join(root, 'docs')
  await page.screenshot({ fullPage, path: path.join(directory, `${name}.png`) })
  if (!process.argv[2]) return
  await page.setViewportSize({ width: 390, height: 800 })
  await page.screenshot({ fullPage, path: path.join(directory, `${name}-phone.png`) })
}

async function live() {
  const example = await startExample('live')
  const page = await browser.newPage({ viewport })
  await example.join(page, 'Ann')
  for (const name of ['Crown', 'The summit', 'Like', 'Heart', 'Gem']) await page.getByRole('button', { name }).click()
  await page.getByText('with 250 coins').waitFor()
  await save(page, 'live')
  await Promise.all([page.close(), example.stop()])
}

async function blog() {
  const example = await startExample('blog')
  const page = await browser.newPage({ viewport: { ...viewport, height: 860 }, reducedMotion: 'reduce' })
  await page.goto(example.url)
  for (const post of [1, 4]) await page.getByRole('button', { name: 'Like' }).nth(post).click()
  await page.locator('[aria-pressed=true]:not([aria-busy])').nth(1).waitFor()
  await save(page, 'blog', false)
  await Promise.all([page.close(), example.stop()])
}

async function dashboard() {
  const cluster = await Cluster.start()
  const tally = connect(cluster.endpoints)
  const some = (/** @type {number} */ most) => Math.floor(most * Math.random() ** 4)
  for (let first = 0; first < GROUPS; first += 1000) {
    await tally.batchGroupCounters({ operations: Array.from({ length: 1000 }, (_, i) => ({ op: 'set', groupID: `live:${10_000 + first + i}`, counters: { likes: some(20_000), viewers: some(3000) } })) })
  }
  await tally.declareRanking('busiest', { prefix: 'live:', key: 'viewers' })
  await tally.declareRanking('most-liked', { prefix: 'live:', key: 'likes' })

  const page = await browser.newPage({ viewport, colorScheme: 'light' })
  await page.goto(`${cluster.nodes.n1}/console/`)
  const viewers = Array.from({ length: VIEWERS }, (_, i) => {
    const viewer = connect([...cluster.endpoints.slice(i % 3), ...cluster.endpoints.slice(0, i % 3)])
    viewer.live([{ group: `live:${10_000 + i}` }], () => {})
    return viewer
  })
  const end = performance.now() + SECONDS * 1000
  const load = cluster.endpoints.map(async (_, i) => {
    const client = connect([...cluster.endpoints.slice(i), ...cluster.endpoints.slice(0, i)])
    await Promise.all(Array.from({ length: WRITERS }, () => write(client)))
    await client.destroy()
  })
  async function write(/** @type {typeof tally} */ client) {
    while (performance.now() < end) {
      const operations = [{ op: /** @type {const} */ ('increase'), groupID: `live:${10_000 + 2113 * some(30)}`, counters: { likes: 1 }, ...(Math.random() < 0.02 && { max: -1 }) }]
      await client.batchGroupCounters({ operations }).catch(() => {}) // a few are out of bounds
      await sleep(50 + 30 * Math.sin(performance.now() / 6000))
    }
  }
  await sleep((SECONDS * 1000) / 2)
  const killed = await cluster.killLeader()
  await sleep(5000)
  await cluster.run('start', killed)
  await Promise.all(load)
  await save(page, 'console')
  await Promise.all([tally, ...viewers].map((client) => client.destroy()))
  cluster.end()
}

await live()
await blog()
await dashboard()
await browser.close()
