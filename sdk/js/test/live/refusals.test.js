// What a web page does with a 403: it shows a rule that fits, or it is banned and stays who it is.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { build } from 'esbuild'
import { sign } from '../../../../examples/token.js'
import { connect } from '../../src/index.js'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, root, skipFor } from './cluster.js'

/** @typedef {import('playwright-core').Page} Page */

const SECRET = 'a secret of at least 32 characters'
const RULES = `
- {who: [anyone], groups: ["live:*"], may: [read, watch]}
- {who: [guests, users], groups: ["live:*"], keys: [claps], may: [increase], max: 20}
`

describe('a page whose writes are refused', skipFor(missingForBrowser()), () => {
  /** @type {Cluster} */
  let cluster
  /** @type {Awaited<ReturnType<typeof launch>>} */
  let browser
  /** @type {http.Server} */
  let site
  /** @type {import('../../types/index.d.ts').Chat} */
  let service
  let rules = RULES

  before(async () => {
    cluster = await Cluster.prepare()
    Object.assign(cluster.environment, {
      TALLY_IDENTITY: 'jwt',
      TALLY_JWT_SECRET_FILE: write('secret', SECRET),
      TALLY_GUEST_SECRET_FILE: write('guests', `${SECRET}, for guests`),
      TALLY_USER_RULES_FILE: write('rules.yaml', rules),
      TALLY_BAN_PREFIX: 'ban:',
      TALLY_USER_MUTATIONS_MAX: '0',
      TALLY_TOKEN: sign(SECRET, 'operator', 'admin'),
    })
    await cluster.run('up', '--nodes', '1')
    service = connect(cluster.nodes.n1, { token: sign(SECRET, 'backend', 'service'), timeout: 60_000 })
    const { outputFiles: [script] } = await build({ entryPoints: [path.join(root, 'sdk/js/src/index.js')], bundle: true, globalName: 'Tally', write: false })
    site = http.createServer(({ url }, response) => {
      if (url === '/sdk.js') response.writeHead(200, { 'Content-Type': 'text/javascript; charset=utf-8' }).end(script.text)
      else if (url === '/token') response.end(sign(SECRET, 'ann'))
      else response.writeHead(200, { 'Content-Type': 'text/html' }).end('<!doctype html><script src="/sdk.js"></script>')
    })
    await once(site.listen(0, '127.0.0.1'), 'listening')
    browser = await launch()
  })
  after(async () => {
    await browser?.close()
    await service?.destroy()
    site?.close().closeAllConnections()
    cluster?.end()
  })

  /** @type {(name: string, text: string) => string} */
  function write(name, text) {
    const file = path.join(cluster.directory, name)
    writeFileSync(file, text, { mode: 0o600 })
    return file
  }

  /**
   * Loads the page, which connects as `tally`.
   *
   * @param {Page} page
   * @param {string} options of connect, as code
   */
  async function load(page, options) {
    await page.goto(`http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (site.address()).port}/`)
    await page.evaluate(`void (window.tally = Tally.connect('${cluster.nodes.n1}', { timeout: 60_000, ${options} }))`)
  }

  /** @type {(t: import('node:test').TestContext) => Promise<Page>} */
  async function newPage(t) {
    const page = await browser.newPage()
    t.after(() => page.close())
    return page
  }

  /** @type {(page: Page, call: string) => Promise<string>} returns the message of its error, or "" */
  const refusalOf = (page, call) => page.evaluate(`${call}.then(() => '', (error) => error.message)`)

  /**
   * Appends the rule in an error's message to the file, and repeats the call until the node has reloaded it.
   *
   * @param {Page} page
   * @param {string} call
   * @param {string} message
   */
  async function paste(page, call, message) {
    rules += `- ${message.slice(message.indexOf('{groups'))}\n`
    write('rules.yaml', rules)
    process.kill(Number(readFileSync(path.join(cluster.directory, 'n1', 'pid'), 'utf8')), 'SIGHUP')
    const end = performance.now() + 60_000
    while (await refusalOf(page, call) !== '') assert.ok(performance.now() < end, `${call} is still refused under ${rules}`)
  }

  test('the rule that it suggests for hearts allows any number of taps', async (t) => {
    const page = await newPage(t)
    await load(page, 'guest: true')
    const tap = "tally.increaseContribution('live:hearts', 'hearts')"
    await paste(page, tap, await refusalOf(page, tap))
    await page.evaluate(`Promise.all(Array.from({ length: 45 }, () => ${tap}))`)
    assert.deepEqual(await service.get('live:hearts'), { hearts: 46 })
  })

  test('the rule that it suggests for a vote with its choices allows one answer', async (t) => {
    const page = await newPage(t)
    await load(page, 'guest: true')
    const vote = "tally.contribute('live:poll', 'tea', { exclusive: ['tea', 'coffee'] })"
    await paste(page, vote, await refusalOf(page, vote))
    await page.evaluate("tally.contribute('live:poll', 'coffee')")
    assert.deepEqual(await service.get('live:poll'), { tea: 0, coffee: 1 })
  })

  test('the rule that it suggests for a bare vote says how to make it a poll', async (t) => {
    const page = await newPage(t)
    await load(page, 'guest: true')
    const vote = "tally.contribute('live:bare', 'yes')"
    const message = await refusalOf(page, vote)
    assert.match(message, /# if this key is one answer of a poll, name all answers in keys and add exclusive: true/)
    await paste(page, vote, message.replace('keys: ["yes"]', 'keys: ["yes", "no"], exclusive: true'))
    await page.evaluate("tally.contribute('live:bare', 'no')")
    assert.deepEqual(await service.get('live:bare'), { yes: 0, no: 1 })
  })

  for (const [who, options] of [['guest', 'guest: true'], ['user', "guest: true, token: async () => (await fetch('/token')).text()"]]) {
    test(`a banned ${who} sends one request for all taps, and keeps name and token`, async (t) => {
      const page = await newPage(t)
      const clap = `tally.increase('live:${who}', 'claps')`
      await load(page, options)
      await page.evaluate(clap)
      const user = await page.evaluate('tally.user')
      await service.set(`ban:${user}`, 'banned', 1)

      /** @type {string[]} */
      const paths = []
      page.on('request', (request) => request.method() !== 'OPTIONS' && paths.push(new URL(request.url()).pathname))
      const reasons = await page.evaluate(`Promise.all(Array.from({ length: 10 }, () => ${clap}.catch((error) => error.reason)))`)
      assert.deepEqual([reasons, paths], [Array(10).fill('banned'), ['/v1/batch']])

      await load(page, options)
      assert.match(await refusalOf(page, clap), /banned/)
      assert.equal(await page.evaluate('tally.user'), user)

      // No refused tap was kept for later.
      await service.delete(`ban:${user}`, 'banned')
      assert.deepEqual(await page.evaluate(clap), { value: 2 })
    })
  }
})
