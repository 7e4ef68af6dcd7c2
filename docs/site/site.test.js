// Tests the site that scripts/site.sh has built.

import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import MiniSearch from 'minisearch'
import { parse } from 'yaml'
import { launch } from '../../sdk/js/test/live/chromium.js'
import { writePages } from './pages.js'
import { slugify } from './reference.js'
import { search } from './search.js'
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

test('a link for a term leads to its definition', () => {
  for (const file of readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.html'))) {
    // The text of a link to the whole page is its title, which begins with a capital.
    assert.equal(/href="[^"]*\/model\.html">[a-z][^<]*/.exec(built(file))?.[0], undefined, file)
  }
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
  for (const text of ['id="tally-rankings-declare"', '>-e, --endpoints nodes<', '>--cursor-file file<', '>--clamp<']) assert.ok(page.includes(text), text)
  assert.match(page, />--node-id ID<.*cannot be used again/) // in a group of flags, and on two lines
})

test('the first hit of the search', async (t) => {
  const chunks = path.join(dist, 'assets/chunks')
  const { default: json } = await import(path.join(chunks, readdirSync(chunks).find((name) => name.startsWith('@localSearchIndex'))))
  const { options, searchOptions } = search('').miniSearch
  const index = MiniSearch.loadJSON(json, { ...options, searchOptions })
  const firstHit = (/** @type {string} */ query) => index.search(query)[0]?.id ?? ''
  const misses = (/** @type {string[]} */ queries, /** @type {(hit: string, query: string) => boolean} */ isRight) => {
    assert.notEqual(queries.length, 0)
    return queries.filter((query) => !isRight(firstHit(query), query)).map((query) => `"${query}" leads to ${firstHit(query)}`)
  }

  await t.test('for a topic is its page', () => {
    const pages = {
      'using/counters': ['increment', 'bounds', 'expiry', 'batch', 'compare-and-set', 'stock'],
      'using/retries': ['idempotency key', 'retry', 'deduplication', 'webhook'],
      'using/queries': ['live query', 'presence'],
      'using/holds': ['hold', 'cart'],
      'using/contributions': ['contribution', 'ranking', 'leaderboard'],
      'using/watches': ['watch', 'long poll', 'change feed', 'history'],
      'using/timeline': ['timeline'],
      'using/access': ['permissions', 'rules', 'guest'],
      'using/recipes': ['wallet', 'rate limit', 'rate limiting', 'sliding window', 'throttle'],
      'using/go': ['Go client'],
      'using/javascript': ['React'],
      'using/redis': ['Redis'],
      'using/tencent': ['userSig', 'Tencent'],
      'operating/backup': ['backup', 'restore', 'point-in-time', 'S3'],
      'operating/import': ['import'],
      'operating/install': ['Docker', 'TLS'],
      'operating/kubernetes': ['Kubernetes', 'Helm'],
      'operating/members': ['How do I replace a dead node?', 'add a node'],
      'operating/monitoring': ['monitoring', 'alerts'],
      'operating/proxies': ['nginx'],
      'operating/security': ['GDPR'],
      'operating/sizing': ['memory quota'],
      'operating/upgrading': ['upgrade'],
      // These topics have no guide.
      'reference/cli': ['exit code'],
      'reference/websocket': ['WebSocket'],
    }
    const wrong = Object.entries(pages).flatMap(([page, topics]) => misses(topics, (hit) => hit.startsWith(`/docs/${page}.html#`)))
    assert.deepEqual(wrong, [])
  })

  await t.test('for an error code is its row in the table of codes', () => {
    const table = readFileSync(new URL('../reference/errors.md', import.meta.url), 'utf8') // a Go test keeps it complete
    const codes = [...table.matchAll(/^\| `(\w+)` \| \d{3} /gm)].map(([, code]) => code)
    assert.deepEqual(misses(codes, (hit, code) => hit === `/docs/reference/errors.html#name.${code}`), [])
  })

  await t.test('for a flag is its definition', () => {
    const flags = new Set([...built('docs/reference/cli.html').matchAll(/<(?:li|td)[^>]*><code>(?:-\w, )?(--[\w-]+)/g)].map(([, flag]) => flag))
    assert.deepEqual(misses([...flags], (hit, flag) => {
      const [file, anchor = ''] = hit.split('#')
      return anchor.split('.')[1] === flag && built(file).includes(`id="${anchor}"`)
    }), [])
  })
})

test('CommonJS is highlighted', () => {
  const [block] = /class="language-cjs.*?<\/pre>/s.exec(built('docs/using/javascript.html')) ?? ['']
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
    await page.waitForURL(/\/docs\/operating\/backup\.html/)
    await page.locator('main').getByRole('heading', { name: 'Continuous backup' }).first().waitFor()
  })

  await t.test('the search finds questions, codes and flags', async () => {
    await open('')
    await page.getByRole('button', { name: 'Search' }).click()
    const hits = { 'How do I replace a dead node?': 'operating/members', 'not_leader': 'reference/errors', '--data-dir': 'reference/cli' }
    for (const [query, file] of Object.entries(hits)) {
      await page.locator('#localsearch-input').fill(query)
      await page.locator(`.results li:first-child a[href*="/${file}.html"]`).waitFor()
    }
  })

  await t.test('the search leads to a name and its meaning, and both are on the screen', async () => {
    for (const name of ['hold_confirmed', 'forbidden', '--data-dir', 'tally_http_requests_total']) {
      await open('')
      await page.getByRole('button', { name: 'Search' }).click()
      await page.locator('#localsearch-input').fill(name)
      const hit = page.locator('.results li:first-child a', { hasText: `${name}: ` })
      if (name === 'hold_confirmed') assert.match(await hit.innerText(), /hold_confirmed: A hold with this ID was confirmed/)
      await hit.click()
      await page.waitForFunction((name) => {
        const definition = document.querySelector('.target')
        const boxes = [definition, ...definition?.children ?? []].map((element) => element?.getBoundingClientRect())
        return definition?.textContent.includes(name) && boxes.every(({ top, right, bottom }) => top >= 0 && right <= innerWidth && bottom <= innerHeight)
      }, name)
    }
  })

  await t.test('only "Start here" is open in the menu', async () => {
    await open('')
    assert.deepEqual(await page.locator('.VPSidebarItem.level-0:not(.collapsed) h2').allTextContents(), ['Start here'])
  })

  await t.test('JSON does not break inside a word', async () => {
    for (const file of ['counters', 'queries', 'holds']) {
      await open(`docs/using/${file}.html`)
      const broken = await page.locator('main pre', { hasText: '":' }).evaluateAll((blocks) => blocks.flatMap((block) => {
        const texts = block.ownerDocument.createTreeWalker(block, 4) // NodeFilter.SHOW_TEXT
        const range = block.ownerDocument.createRange()
        const words = []
        while (texts.nextNode()) {
          for (const { 0: word, index } of texts.currentNode.textContent.matchAll(/\b\w{2,20}\b/g)) { // a cursor can be longer than a line
            range.setStart(texts.currentNode, index)
            range.setEnd(texts.currentNode, index + word.length)
            if (range.getClientRects().length > 1) words.push(word)
          }
        }
        return words
      }))
      assert.deepEqual(broken, [], file)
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
    const block = page.locator('.language-console', { hasText: 'counters/balcony' }).last() // of the page Holds
    assert.equal(await block.locator('pre').evaluate((pre) => pre.scrollWidth - pre.clientWidth), 0)
    await block.locator('button.copy').click()
    let copied = ''
    while (!copied) copied = await page.evaluate('navigator.clipboard.readText()')
    assert.match(copied, /^curl -X POST \S+ \\\n[^$]*"ttl":"10m"}]}'\ncurl \S+ \\\n {2}-H 'Accept: text\/plain'$/)
  })

  await t.test('the table of speeds shows all its digits', async () => {
    await open('')
    const table = page.locator('table', { hasText: 'Redis' }).first()
    assert.equal(await table.evaluate((element) => element.scrollWidth - element.clientWidth), 0)
  })

  await t.test('code and tables do not widen a page', async () => {
    for (const file of ['', 'docs/reference/limits.html', 'docs/openapi-yaml.html']) {
      await open(file)
      assert.equal(await page.evaluate('document.documentElement.scrollWidth'), width, file)
    }
  })
})
