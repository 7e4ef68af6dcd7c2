// Tests the site that scripts/site.sh has built.

import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import { launch } from '../../sdk/js/test/live/chromium.js'
import { writePages } from './pages.js'
import { slugify } from './reference.js'
import { dist, serve } from './serve.js'

const built = (/** @type {string} */ file) => readFileSync(path.join(dist, file), 'utf8')

test('a dead link fails the build', (t) => {
  const root = mkdtempSync(path.join(os.tmpdir(), 'tally-site-'))
  t.after(() => rmSync(root, { recursive: true }))
  writeFileSync(path.join(root, 'README.md'), '`[code](no-link)` and a [link](gone.md)')
  assert.throws(() => writePages(root, path.join(root, 'pages')), /README.md links to gone.md/)
})

test('every link leads to a page and a heading', () => {
  /** @type {Map<string, string>} */
  const links = new Map()
  for (const file of readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.html'))) {
    for (const [, href] of built(file).matchAll(/<a [^>]*?href="([^":]+)"/g)) links.set(new URL(href, `file:///${file}`).href, file)
  }
  assert.notEqual(links.size, 0)
  const dead = [...links].filter(([link]) => {
    const { pathname, hash } = new URL(link)
    const file = pathname.replace(/\/$/, '/index.html')
    return !existsSync(path.join(dist, file)) || (hash && !built(file).includes(`id="${decodeURIComponent(hash.slice(1))}"`))
  })
  assert.deepEqual(dead, [])
})

test('the HTTP reference has every operation', () => {
  const { paths } = parse(readFileSync(new URL('../openapi.yaml', import.meta.url), 'utf8'))
  const index = built('docs/openapi-yaml.html')
  for (const [route, item] of Object.entries(paths)) {
    for (const method of Object.keys(item).filter((key) => item[key].responses)) {
      const { tags: [topic], summary } = item[method]
      assert.ok(built(`docs/http/${topic}.html`).includes(`>${method.toUpperCase()} ${route}<`), `${method} ${route}`)
      assert.ok(index.includes(`id="${slugify(summary)}"`), `the index has no anchor for "${summary}"`)
    }
  }
})

test('the page of the command line has the help', () => {
  const page = built('docs/reference/cli.html')
  for (const text of ['id="tally-rankings-declare"', '>-e, --endpoints nodes<', '>--cursor-file file<']) assert.ok(page.includes(text), text)
})

test('CommonJS is highlighted', () => {
  const [block] = /class="language-cjs.*?<\/pre>/s.exec(built('docs/using/platforms.html')) ?? ['']
  assert.match(block, /<span style="[^"]+">const</)
})

test('on a phone, without other hosts', async (t) => {
  const { server, url } = await serve()
  t.after(() => server.close().closeAllConnections())
  const browser = await launch()
  t.after(() => browser.close())
  const width = 375
  const page = await browser.newPage({ viewport: { width, height: 700 } })
  await page.route((address) => address.origin !== url, (route) => route.abort())

  const open = async (/** @type {string} */ file) => {
    await page.goto(`${url}/${file}`)
    await page.waitForFunction('document.querySelector("#app").__vue_app__') // buttons work from now on
  }

  await t.test('the search finds point-in-time recovery', async () => {
    await open('')
    await page.getByRole('button', { name: 'Search' }).click()
    await page.locator('#localsearch-input').fill('point-in-time')
    await page.locator('a.result').first().click()
    await page.waitForURL(/\/docs\/operating\/archive\.html/)
    await page.locator('main').getByRole('heading', { name: /point-in-time/i }).first().waitFor()
  })

  await t.test('the search takes a whole question', async () => {
    await open('')
    await page.getByRole('button', { name: 'Search' }).click()
    await page.locator('#localsearch-input').fill('How do I replace a dead node?')
    await page.locator('.results li:first-child a[href*="/operating/members.html"]').waitFor()
  })

  await t.test('the search knows the usual words', async () => {
    const pages = { increment: 'counters', userSig: 'original-api', cart: 'holds', wallet: 'recipes', GDPR: 'contributions' }
    for (const [word, file] of Object.entries(pages)) {
      await page.locator('#localsearch-input').fill(word)
      await page.locator(`.results li:first-child a[href*="/using/${file}.html"]`).waitFor()
    }
  })

  await t.test('the menu is the index', async () => {
    await open('docs/using/contributions.html')
    await page.getByRole('button', { name: 'Menu' }).click()
    await page.locator('aside').getByRole('link', { name: 'Holds' }).click()
    await page.getByRole('heading', { level: 1, name: 'Holds' }).waitFor()
  })

  await t.test('a block wraps, and its button copies only the commands', { timeout: 120_000 }, async () => {
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
    const block = page.locator('.language-console').last() // of the page Holds
    assert.equal(await block.locator('pre').evaluate((pre) => pre.scrollWidth - pre.clientWidth), 0)
    await block.locator('button.copy').click()
    let copied = ''
    while (!copied) copied = await page.evaluate('navigator.clipboard.readText()')
    assert.match(copied, /^curl -X POST \S+ \\\n[^$]*"ttl":"10m"}]}'\ncurl \S+ \\\n {2}-H 'Accept: text\/plain'$/)
  })

  await t.test('the table of speeds shows all its digits', async () => {
    await open('')
    const table = page.locator('table', { hasText: 'etcd' }).first()
    assert.equal(await table.evaluate((element) => element.scrollWidth - element.clientWidth), 0)
  })

  await t.test('code and tables do not widen a page', async () => {
    for (const file of ['', 'docs/reference/limits.html', 'docs/openapi-yaml.html']) {
      await open(file)
      assert.equal(await page.evaluate('document.documentElement.scrollWidth'), width, file)
    }
  })
})
