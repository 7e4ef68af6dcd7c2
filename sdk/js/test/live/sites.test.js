// The HTML elements in real sites: frameworks, routers, layouts and three browser engines.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import http from 'node:http'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { inFirefox, launch, missingForBrowser, newPage } from './browsers.js'
import { Cluster, root, skipFor } from './cluster.js'
import { missingOf, openInChromium, openInWebKit } from './engines.js'
import { codeIn } from './manual.js'

/** @typedef {import('node:test').TestContext} TestContext */

const RULES = `
- {who: [anyone], groups: ["*"], may: [read, watch]}
- {who: [guests], groups: ["*"], keys: [likes, stars], may: [contribute], max: 1}
- {who: [guests], groups: ["*"], keys: [views], may: [increase], max: 1}`

// For the scripts of pages.
const HELPERS = `<script>
  const part = (tag, name) => document.querySelector(tag).shadowRoot?.querySelector('[part~=' + name + ']')
  const shown = (tag) => part(tag, 'count')?.textContent
  const buttons = () => [...document.querySelectorAll('tally-like')].flatMap((like) => like.shadowRoot?.querySelector('button:enabled') ?? [])
  const button = (name) => buttons().find(({ ariaLabel }) => ariaLabel === name)
  const isDelivered = () => !Object.keys(localStorage).some((name) => name.startsWith('tally-change'))
  const nextTask = () => new Promise((resolve) => setTimeout(resolve, 10))
  const until = async (condition) => { while (!(await condition())) await nextTask() }
  const report = (text) => fetch('/report?' + encodeURIComponent(text))
  addEventListener('error', (event) => report(event.message))
  addEventListener('unhandledrejection', (event) => report(event.reason))
</script>`

const timeout = 180_000
const viewsOf = (/** @type {string} */ group) => `<tally-count group="${group}" counter="views" increase></tally-count>`

/**
 * Waits for a like button, and clicks it with the mouse.
 *
 * @param {import('playwright-core').Page} page
 * @param {string} name
 */
async function click(page, name) {
  await page.waitForFunction(`button('${name}')`)
  const { x, y, width, height } = await page.evaluate(`button('${name}').getBoundingClientRect().toJSON()`)
  await page.mouse.click(x + width / 2, y + height / 2)
}

/** @type {(page: import('playwright-core').Page, text: string) => Promise<string>} returns the next message with this text */
const logged = (page, text) => new Promise((resolve) => page.on('console', (message) => message.text().includes(text) && resolve(message.text())))

describe('the elements', skipFor(missingForBrowser()), () => {
  /** @type {Cluster} */
  let cluster
  /** @type {Awaited<ReturnType<typeof launch>>} */
  let browser
  /** The script and the style of the manual. */
  let head = ''

  before(async () => {
    cluster = await Cluster.prepare()
    const secret = write('secret', 'a secret of at least 32 characters')
    Object.assign(cluster.environment, { TALLY_IDENTITY: 'jwt', TALLY_JWT_SECRET_FILE: secret, TALLY_GUEST_SECRET_FILE: secret, TALLY_USER_RULES_FILE: write('rules', RULES) })
    await cluster.run('up', '--nodes', '1')
    browser = await launch()
    const [snippet] = codeIn('docs/using/javascript.md', 'html', 'HTML elements')
    head = snippet.slice(0, snippet.indexOf('<tally-')).replace('https://likes.example.org', cluster.nodes.n1)
  })
  after(async () => {
    await browser?.close()
    cluster?.end()
  })

  /** @type {(name: string, text: string) => string} */
  function write(name, text) {
    const file = path.join(cluster.directory, name)
    writeFileSync(file, text, { mode: 0o600 })
    return file
  }

  const countersURL = (/** @type {string} */ group) => `${cluster.nodes.n1}/v1/groups/${group}/counters`
  const counters = async (/** @type {string} */ group) => (await (await fetch(countersURL(group))).json()).counters

  /**
   * @param {TestContext} t
   * @param {Record<string, string>} pages bodies by path
   */
  async function serve(t, pages) {
    const site = http.createServer((request, response) => {
      const [name, query] = request.url.split('?')
      if (name === '/report') site.emit('report', decodeURIComponent(query))
      response.writeHead(200, { 'Content-Type': 'text/html; charset=utf-8' })
      response.end(`<!doctype html><html lang="en">${HELPERS}${head}<body>${pages[name] ?? ''}`)
    })
    await once(site.listen(0, '127.0.0.1'), 'listening')
    t.after(() => site.close().closeAllConnections())
    return { url: `http://127.0.0.1:${site.address().port}/`, report: once(site, 'report') }
  }

  /** @type {(t: TestContext, body: string) => Promise<import('playwright-core').Page>} */
  async function visit(t, body) {
    const context = await browser.newContext()
    t.after(() => context.close())
    const page = await newPage(context)
    const { url, report } = await serve(t, { '/': body })
    // The page reports its own exceptions, because Firefox's pageerror also has failed connections.
    void report.then(([error]) => assert.fail(error))
    await page.goto(url)
    return page
  }

  test('name their counter in React', { timeout }, async (t) => {
    const contents = `import { createRoot } from 'react-dom/client'
      createRoot(document.querySelector('main')).render(<p>${viewsOf('react')}<tally-like group="react" counter="stars" /></p>)`
    const stdin = { contents, loader: 'jsx', resolveDir: path.join(root, 'sdk/js') }
    const { outputFiles } = await build({ stdin, jsx: 'automatic', bundle: true, minify: true, write: false })
    const page = await visit(t, '<main></main><tally-count id="stars" group="react" counter="stars"></tally-count>')
    await page.addScriptTag({ content: outputFiles[0].text })
    await click(page, 'Like 0')
    await page.waitForFunction("shown('#stars') === '1' && shown('main tally-count') === '1'")
    assert.deepEqual(await counters('react'), { stars: 1, views: 1 })
  })

  test('take no click for the default counter if the page has written key for counter', { timeout }, async (t) => {
    const page = await visit(t, '<tally-like group="mistake" label="right"></tally-like>')
    await page.waitForFunction("button('right 0')")
    await Promise.all([
      logged(page, 'it needs the attributes group and counter'),
      page.evaluate(`document.body.insertAdjacentHTML('beforeend', '<tally-like id="wrong" group="mistake" key="stars"></tally-like>')`),
    ])
    assert.equal(await page.evaluate("part('#wrong', 'button').disabled"), true)
  })

  test('keep the focus when their row moves', { timeout }, async (t) => {
    const contents = `import { flushSync } from 'react-dom'
      import { createRoot } from 'react-dom/client'
      const root = createRoot(document.querySelector('main'))
      window.sort = (...posts) => flushSync(() => root.render(posts.map((post) => <p key={post} id={post}><tally-like group={post} label={post} /></p>)))
      sort('a', 'b', 'c')`
    const { outputFiles } = await build({ stdin: { contents, loader: 'jsx', resolveDir: path.join(root, 'sdk/js') }, jsx: 'automatic', bundle: true, write: false })
    const page = await visit(t, '<main></main><input>')
    await page.addScriptTag({ content: outputFiles[0].text })
    await page.waitForFunction("button('a 0')")
    await page.keyboard.press('Tab')
    const focusAfter = (/** @type {string} */ move) => page.evaluate(`${move}; nextTask().then(() => document.activeElement.shadowRoot?.activeElement.ariaLabel ?? document.activeElement.tagName)`)
    const main = "document.querySelector('main')"
    for (const move of ["sort('b', 'c', 'a')", `${main}.prepend(a)`, `${main}.moveBefore(a, null)`, `{ const row = a; row.remove(); ${main}.append(row) }`, `${main}.append(b)`]) {
      assert.equal(await focusAfter(move), 'a 0', move)
    }
    await page.keyboard.press('Space')
    await page.waitForFunction("button('a 1')")

    assert.equal(await focusAfter(`document.querySelector('input').focus(); ${main}.prepend(a)`), 'INPUT')
    await page.evaluate("button('a 1').focus()")
    await focusAfter('window.row = a; row.remove()')
    assert.equal(await focusAfter(`${main}.append(row)`), 'BODY', 'a row that returns later has taken the focus')
  })

  for (const [group, list, post, setup = ''] of [
    ['paths', '/', '/post'],
    ['queries', '/', '/?p=1'],
    ['fragments', '/#/', '/#/post'],
    ['old-browsers', '/', '/post', '<script>window.navigation = undefined</script>'],
  ]) {
    test(`count each visit through a router once: ${group}`, { timeout }, async (t) => {
      const page = await visit(t, `${setup}<main></main>`)
      const go = (/** @type {string} */ address) => page.evaluate(`history.pushState(null, '', '${address}'), nextTask()`)
      const render = (/** @type {string} */ html) => page.evaluate(`document.querySelector('main').innerHTML = '${html}', nextTask()`)
      for (const views of [1, 2]) {
        await go(post)
        await render(viewsOf(group).repeat(2))
        await render('loading')
        await render(viewsOf(group))
        await go(`${post}${post.includes('?') ? '&' : '?'}sort=new`)
        await render(viewsOf(group))
        await page.waitForFunction(`shown('tally-count') >= ${views}`)
        await go(list)
        await render('all posts')
      }
      await page.waitForFunction('isDelivered()')
      assert.deepEqual(await counters(group), { views: 2 })
    })
  }

  test('count the views of 50 posts within the rate limit', { timeout }, async (t) => {
    const page = await visit(t, '<main></main>')
    const limited = []
    page.on('response', (response) => response.status() === 429 && limited.push(response.url()))
    const posts = Array.from({ length: 50 }, (_, i) => viewsOf(`list-${i}`)).join('')
    await page.evaluate(`document.querySelector('main').innerHTML = '${posts}'`)
    await page.waitForFunction("[...document.querySelectorAll('tally-count')].every(({ shadowRoot }) => shadowRoot.textContent === '1')")
    await page.waitForFunction('isDelivered()')
    assert.deepEqual(limited, [])
  })

  test('count a prerendered page only when it is opened', { timeout, skip: inFirefox }, async (t) => {
    // A prerendered page cannot send messages, but it shares the storage.
    const ready = (/** @type {string} */ name) => `${viewsOf(name)}<tally-like group="${name}"></tally-like><script type="module">
      await until(() => shown('tally-like'))
      localStorage.${name} = 'ready'
      await until(() => shown('tally-count'))
      report('${name} is counted, ' + document.visibilityState)
    </script>`
    const { url, report } = await serve(t, {
      '/skipped': ready('skipped'),
      '/opened': ready('opened'),
      '/': `<script type="speculationrules">{"prerender": [{"urls": ["/skipped", "/opened"]}]}</script>
        <script>until(() => localStorage.skipped && localStorage.opened).then(() => (location = '/opened'))</script>`,
    })
    openInChromium(t, url)
    assert.deepEqual(await report, ['opened is counted, visible'])
    assert.deepEqual([await counters('skipped'), await counters('opened')], [{}, { views: 1 }])
  })

  test('fit into text, links and rows that scroll', { timeout }, async (t) => {
    const card = '<a href="#followed" style="flex: 0 0 300px"><tally-like group="layout"></tally-like></a>'
    const page = await visit(t, `<p>${viewsOf('layout')} <span>views</span></p>
      <div style="display: flex; overflow-x: auto">${card.repeat(20)}</div>
      <tally-like hidden group="layout"></tally-like><template></template><iframe></iframe>`)
    await click(page, 'Like 0')
    await page.waitForFunction("shown('tally-like') === '1' && shown('tally-count') === '1'")
    assert.doesNotMatch(page.url(), /followed/)
    assert.equal(await page.evaluate('document.documentElement.scrollWidth - document.documentElement.clientWidth'), 0)
    assert.equal(await page.evaluate("document.querySelector('[hidden]').checkVisibility()"), false)
    const gap = await page.evaluate("document.querySelector('span').getBoundingClientRect().left - part('tally-count', 'count').getBoundingClientRect().right")
    assert.ok(gap < 8, 'more than a space follows the number')

    const widths = await page.$eval('tally-like', (like) =>
      [document.body, document.querySelector('iframe').contentDocument.body].map((body) => {
        document.querySelector('template').content.append(like)
        body.append(like)
        return like.shadowRoot.querySelector('svg').getBoundingClientRect().width
      }))
    assert.deepEqual(widths, [16, 16], 'the heart has lost its style')
  })

  test('receive every tap on their own heart, however close their neighbors are', { timeout }, async (t) => {
    const likes = (/** @type {string} */ list) => [1, 2, 3].map((n) => `<tally-like group="${list}-${n}"></tally-like>`)
    const lists = ['16px serif', '12px/1 sans-serif', '16px/1.5 sans-serif', '40px/1 serif'].flatMap((font, i) => [
      `<ul style="font: ${font}"><li>${likes(`items${i}`).join('<li>')}</ul>`,
      `<p style="font: ${font}">${likes(`lines${i}`).join('<br>')}</p>`,
    ])
    const page = await visit(t, `<main style="display: flex">${lists.join('')}</main>`)
    await page.waitForFunction(`buttons().length === ${3 * lists.length}`)
    const missed = await page.$$eval('tally-like', (elements) => elements.flatMap((like) => ['icon', 'button'].flatMap((name) => {
      const { x, top, bottom, height } = like.shadowRoot.querySelector(`[part~=${name}]`).getBoundingClientRect()
      const isHit = [top + 1, bottom - 1].every((y) => document.elementFromPoint(x + 6, y) === like)
      return isHit && (name === 'icon' || height >= 24) ? [] : [`the ${name} of ${like.getAttribute('group')}`]
    })))
    assert.deepEqual(missed, [])

    await page.evaluate('buttons()[1].click()')
    const heart = await page.evaluate("part('tally-like', 'icon').getBoundingClientRect().toJSON()")
    await page.mouse.click(heart.x + heart.width / 2, heart.y + heart.height - 1)
    await page.waitForFunction('isDelivered()')
    assert.deepEqual([await counters('items0-1'), await counters('items0-2')], [{ likes: 1 }, { likes: 1 }])
  })

  test('advise a page in a file to use a web server', { timeout }, async (t) => {
    const page = await visit(t, '')
    const advice = logged(page, 'does not allow')
    await page.goto(pathToFileURL(write('index.html', `${head}<tally-like group="file"></tally-like>`)).href)
    assert.match(await advice, /opened as files \(run "python3 -m http.server/)
  })

  // WebKit has no WebDriver BiDi, so the page runs this test by itself.
  test('count views, and remember a like, in WebKit', inFirefox ? { skip: true } : { timeout, ...skipFor(missingOf(['WebKitWebDriver', 'Xvfb'])) }, async (t) => {
    // The heart changes before the node knows. #total shows only what the node has sent.
    const post = `${viewsOf('webkit')}<tally-like group="webkit"></tally-like><tally-count id="total" group="webkit" counter="likes"></tally-count>`
    const { url, report } = await serve(t, {
      '/': `${post}<script type="module">
        await until(() => shown('tally-count') === '1' && shown('tally-like') === '0')
        part('tally-like', 'button').click()
        await until(() => shown('#total') === '1')
        location = '/again'
      </script>`,
      '/again': `${post}<script type="module">
        await until(() => shown('tally-count') === '2' && part('tally-like', 'pressed'))
        part('tally-like', 'button').click()
        await until(() => shown('#total') === '0')
        report('the heart is ' + part('tally-like', 'icon').getBoundingClientRect().width + ' px wide')
      </script>`,
    })
    await openInWebKit(t, url)
    assert.deepEqual(await report, ['the heart is 16 px wide'])
    assert.deepEqual(await counters('webkit'), { likes: 0, views: 2 })
  })
})
