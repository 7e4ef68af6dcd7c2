// The manual's like button, live stream and blog, bundled with React, in a real browser and with a real node.

import { build } from 'esbuild'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { connect } from '../../src/index.js'
import { until } from '../fakenode.js'
import { launch, missingForBrowser } from './chromium.js'
import { skipFor } from './cluster.js'
import { codeIn, startManualsNode } from './manual.js'

// Shows 50 buttons, and records each text of the first two.
const PAGE = `
import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'

window.seen = [[], []]
new MutationObserver(() => seen.forEach((texts, i) => {
  const text = document.querySelectorAll('button')[i].textContent
  if (/\\d/.test(text) && text !== texts.at(-1)) texts.push(text)
})).observe(document.body, { subtree: true, childList: true, characterData: true })

createRoot(document.querySelector('main')).render(
  <StrictMode><Like />{Array.from({ length: 49 }, (_, i) => <Like key={i} post={'post:' + (i + 2)} />)}</StrictMode>)
`

/**
 * Bundles and serves a page, and returns its URL.
 *
 * @param {import('node:test').TestContext} t
 * @param {string} contents JSX
 */
async function serve(t, contents) {
  const stdin = { contents, loader: /** @type {const} */ ('jsx'), resolveDir: fileURLToPath(new URL('.', import.meta.url)) }
  const { outputFiles: [script] } = await build({ stdin, bundle: true, jsx: 'automatic', write: false })
  const site = http.createServer(({ url }, response) => url === '/page.js'
    ? response.writeHead(200, { 'Content-Type': 'text/javascript' }).end(script.text)
    : response.writeHead(200, { 'Content-Type': 'text/html' }).end('<!doctype html><main></main><script src="page.js"></script>'))
  await once(site.listen(0, '127.0.0.1'), 'listening')
  t.after(() => site.close().closeAllConnections())
  return `http://localhost:${/** @type {import('node:net').AddressInfo} */ (site.address()).port}/`
}

/** @type {(page: import('playwright-core').Page, pattern: RegExp) => Promise<unknown>} */
const warning = (page, pattern) => page.waitForEvent('console', (message) => pattern.test(message.text()))

test('the like button of the manual', skipFor(missingForBrowser()), async (t) => {
  const [like] = codeIn('docs/using/tutorial.md', 'jsx', '3. Create the page')
  const node = await startManualsNode(t)
  const service = connect(node.url, { token: node.token })
  t.after(() => service.destroy())
  const address = await serve(t, like.replace('http://127.0.0.1:8001', node.url) + PAGE)
  const browser = await launch()
  t.after(() => browser.close())

  /** @param {import('playwright-core').BrowserContext} visitor */
  async function open(visitor) {
    const page = await visitor.newPage()
    page.on('pageerror', (error) => assert.fail(error))
    /** @type {string[]} */
    const requests = []
    page.on('request', (request) => request.url().startsWith(node.url) && requests.push(new URL(request.url()).pathname))
    page.on('websocket', (socket) => requests.push(new URL(socket.url()).pathname))
    await page.goto(address)
    await page.getByRole('button').nth(49).getByText('♡ 0').waitFor()
    // On a busy machine, a stream may bridge the time until the socket answers.
    assert.match(requests.join(' '), /^\/v1\/socket( \/v1\/query)?( \/v1\/socket)?$/, '50 buttons share one socket')
    return page
  }
  const shows = (/** @type {import('playwright-core').Page} */ page, /** @type {string} */ text) => page.getByRole('button').first().getByText(text).waitFor()
  const click = (/** @type {import('playwright-core').Page} */ page, post = 0) => page.getByRole('button').nth(post).click()

  const [first, second] = [await browser.newContext(), await browser.newContext()]
  const [ann, tab, bob] = [await open(first), await open(first), await open(second)]
  await click(ann)
  await Promise.all([shows(tab, '♥ 1'), shows(bob, '♡ 1')])
  await click(bob)
  await Promise.all([shows(ann, '♥ 2'), shows(tab, '♥ 2')])
  await click(tab)
  await Promise.all([shows(ann, '♡ 1'), shows(bob, '♥ 1')])
  assert.deepEqual(await service.get('post:1'), { likes: 1 })

  // The node refuses this like, because the second post has no counter.
  await Promise.all([warning(ann, /^tally: .*post:2.*the group has no counter/), click(ann, 1)])
  await ann.waitForFunction('seen[1].length === 3')
  assert.deepEqual(await ann.evaluate('seen'), [['♡ 0', '♥ 1', '♥ 2', '♡ 1'], ['♡ 0', '♥ 1', '♡ 0']])
  assert.deepEqual(await bob.evaluate('seen'), [['♡ 0', '♡ 1', '♥ 2', '♥ 1'], ['♡ 0']])
  await shows(await open(second), '♥ 1')

  await t.test('every hook writes its refusal to the console, once', async (t) => {
    const page = await first.newPage()
    /** @type {string[]} */
    const warnings = []
    page.on('console', (message) => message.text().startsWith('tally:') && warnings.push(message.text()))
    await page.goto(await serve(t, `${like.replace('http://127.0.0.1:8001', node.url)}
      import { StrictMode } from 'react'
      import { createRoot } from 'react-dom/client'
      import { useContributors, useCounter, useRanking } from 'tally-sdk/react'
      function Others() {
        const hooks = [useCounter(tally, 'article:2', 'views'), useContributors(tally, 'article:3', 'likes'), useRanking(tally, 'missing')]
        return hooks.every(({ error }) => error) && 'refused'
      }
      createRoot(document.querySelector('main')).render(<StrictMode><Like post="article:1" /><Like post="article:1" /><Others /></StrictMode>)`))
    await page.getByText('refused').waitFor()
    await until(() => warnings.length >= 4)
    assert.deepEqual(warnings.map((text) => /article:\d|missing/.exec(text)?.[0]).sort(), ['article:1', 'article:2', 'article:3', 'missing'])
    assert.match(warnings.find((text) => text.includes('article:1')) ?? '', /no rule allows this/)
  })

  await t.test('a liked post shows no heart and takes no tap until it is loaded', async () => {
    const page = await second.newPage()
    await page.addInitScript('delete window.WebSocket') // so that the route sees every call
    await page.route('**/v1/**', (route) => route.abort())
    await page.goto(address)
    const heart = page.getByRole('button').first()
    assert.deepEqual([await heart.isDisabled(), await heart.textContent(), await heart.getAttribute('aria-pressed')], [true, '…', null])

    await page.unrouteAll()
    await click(page)
    await shows(bob, '♡ 0')
  })
})

test('the live stream of the manual', skipFor(missingForBrowser()), async (t) => {
  const code = (/** @type {string} */ language) => codeIn('docs/using/tutorial.md', language, '5. Add viewers and an end')
  const [rules] = code('yaml')
  assert.ok(codeIn('docs/using/tutorial.md', 'sh', '7. Start the node and HTTPS')[0].includes(rules), 'the server has other rules')
  const node = await startManualsNode(t, rules)
  const [begin, end] = code('sh').map((commands) => commands.replace('127.0.0.1:8001', node.url))
  await node.run(begin)
  const address = await serve(t, `${code('jsx')[0].replace('http://127.0.0.1:8001', node.url)}
    import { StrictMode } from 'react'
    import { createRoot } from 'react-dom/client'
    createRoot(document.querySelector('main')).render(<StrictMode><Stream /></StrictMode>)`)
  const browser = await launch()
  t.after(() => browser.close())
  const [ann, bob] = [await browser.newPage(), await browser.newPage()] // each has its own storage
  await Promise.all([ann.goto(address), bob.goto(address)])

  await ann.getByText('Viewers: 2').waitFor()
  await ann.getByRole('button').click()
  await bob.getByText('♡ 1').waitFor()
  await node.run(begin + end) // the first block sets the variables
  for (const page of [ann, bob]) await page.getByText('The stream has ended. Likes: 1').waitFor()
})

test("a page of the room's recipe logs why its viewer is not counted", skipFor(missingForBrowser()), async (t) => {
  const [watch] = codeIn('docs/using/recipes.md', 'js', 'Count viewers and unique viewers')[0].split(/^(?=const )/m)
  const node = await startManualsNode(t, `- {who: [anyone], groups: ["room:*"], may: [read, watch]}
- {who: [guests], groups: ["room:*"], keys: [unique], may: [contribute], max: 1}
- {who: [guests], groups: ["room:no-ttl"], keys: [viewers], may: [contribute], max: 1}
- {who: [guests], groups: ["room:right"], keys: [viewers], may: [contribute], max: 1, ttl: 60s}
`)
  const service = connect(node.url, { token: node.token })
  t.after(() => service.destroy())
  const address = await serve(t, `import { connect } from 'tally-sdk'
    ${watch}
    watch(connect('${node.url}', { guest: true }), location.hash.slice(1), ({ unique, viewers = 0 }, refusal) => {
      if (unique) document.querySelector('main').textContent = refusal?.reason ?? 'viewers ' + viewers
    })`)
  const browser = await launch()
  t.after(() => browser.close())

  for (const [group, text, logged] of /** @type {const} */ ([
    ['room:no-rule', 'forbidden', /^tally: presence: [^|]*no rule allows[^|]*$/],
    ['room:no-ttl', 'forbidden', /^tally: presence: [^|]*ttl[^|]*$/],
    ['room:right', 'viewers 1', /^$/],
  ])) {
    await service.set(group, 'open', 1)
    const page = await browser.newPage()
    /** @type {string[]} */
    const warnings = []
    page.on('console', (message) => message.text().startsWith('tally:') && warnings.push(message.text()))
    await page.goto(`${address}#${group}`)
    await page.getByText(text).waitFor()
    assert.match(warnings.join('|'), logged)
  }
})

test('the poll of the manual', skipFor(missingForBrowser()), async (t) => {
  const code = (/** @type {string} */ language, heading = 'Poll') => codeIn('docs/using/recipes.md', language, heading)[0]
  const node = await startManualsNode(t, code('yaml'))
  const [opening] = code('js').split('console.log')
  await Function('url', 'serviceToken', `return (async () => {\n${code('js', 'A live room')}${opening}})()`)(node.url, node.token)
  const service = connect(node.url, { token: node.token })
  t.after(() => service.destroy())
  const address = await serve(t, `${code('jsx').replace('http://127.0.0.1:8101', node.url)}
    import { StrictMode } from 'react'
    import { createRoot } from 'react-dom/client'
    createRoot(document.querySelector('main')).render(<StrictMode><Poll /></StrictMode>)`)
  const browser = await launch()
  t.after(() => browser.close())
  const page = await browser.newPage()
  await page.goto(address)

  // No write arrives before the last tap, not even the request for a guest.
  const { promise: tapped, resolve } = Promise.withResolvers()
  await page.route(/\/v1\/(guests|groups|batch|bulk)/, (route) => tapped.then(() => route.continue()))
  for (const [answer, texts] of [['tea', 'tea: 1,coffee: 0'], ['coffee', 'tea: 0,coffee: 1'], ['tea', 'tea: 1,coffee: 0']]) {
    await page.getByRole('button', { name: answer }).click()
    assert.equal(String(await page.getByRole('button').allTextContents()), texts)
    assert.deepEqual(await page.getByRole('button', { pressed: true }).allTextContents(), [`${answer}: 1`])
  }
  resolve(undefined)
  await page.waitForFunction("!Object.keys(localStorage).some((name) => name.startsWith('tally-change'))")
  assert.deepEqual(await service.get('poll:1'), { coffee: 0, open: 1, tea: 1 })

  await t.test('a vote that is changed during an outage is the only chosen answer after a reload', async () => {
    const tap = (/** @type {string} */ name) => page.getByRole('button', { name }).click()
    const chosen = async () => (await page.getByRole('button', { pressed: true }).allTextContents()).map((text) => text.split(':')[0])
    await page.addInitScript('delete window.WebSocket') // so that the route sees every call
    for (const answers of [['coffee', 'tea', 'coffee'], ['tea']]) {
      await page.reload()
      await page.getByRole('button', { disabled: false }).nth(1).waitFor()
      await page.route('**/v1/**', (route) => route.abort())
      for (const answer of answers) await tap(answer)
      await page.reload()
      await page.getByRole('button', { name: answers.at(-1), pressed: true }).waitFor()
      assert.deepEqual(await chosen(), answers.slice(-1))

      await page.unrouteAll()
      await page.waitForFunction("!Object.keys(localStorage).some((name) => name.startsWith('tally-change'))")
      await page.getByRole('button', { name: `${answers.at(-1)}: 1` }).waitFor()
      assert.deepEqual(await chosen(), answers.slice(-1))
    }
  })

  await service.set('poll:1', 'open', 0)
  await page.getByRole('button', { name: 'tea: 1', pressed: true, disabled: true }).waitFor()
})

test('the blog of the manual', skipFor(missingForBrowser()), async (t) => {
  const code = (/** @type {string} */ language) => codeIn('docs/using/tutorial.md', language, 'Add views, claps and a ranking')[0]
  const node = await startManualsNode(t, code('yaml'))
  await node.run(code('sh').replace('127.0.0.1:8001', node.url))
  const blog = readFileSync(new URL('../../../../examples/react/App.jsx', import.meta.url), 'utf8')
  const address = await serve(t, `${blog.replace('http://127.0.0.1:8001', node.url)}
    import { StrictMode } from 'react'
    import { createRoot } from 'react-dom/client'
    createRoot(document.querySelector('main')).render(<StrictMode><Blog /></StrictMode>)`)
  const browser = await launch()
  t.after(() => browser.close())
  const page = await browser.newPage()
  await page.goto(address)

  const post = page.getByRole('article').last()
  await post.getByText('Views: 1').waitFor()
  await post.getByText('Likes: 0').click()
  await page.getByRole('listitem').getByText('post:50').waitFor()
  await post.getByText('Claps: 0').evaluate((/** @type {HTMLElement} */ button) => {
    for (let i = 0; i < 30; i++) button.click()
  })
  await post.getByText('Claps: 30').waitFor()
  await page.waitForFunction("!Object.keys(localStorage).some((name) => name.startsWith('tally-change'))")

  // A page sends its changes in order, so a second view would have arrived before the claps.
  const service = connect(node.url, { token: node.token })
  t.after(() => service.destroy())
  assert.deepEqual(await service.get('post:50'), { likes: 1, views: 1, claps: 30 })
  assert.equal(await page.getByRole('listitem').count(), 1)
})
