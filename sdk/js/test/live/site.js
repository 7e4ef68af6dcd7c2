// A site with a feed of posts, one node for its visitors, and a bad network between them.

import { build } from 'esbuild'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import http from 'node:http'
import net from 'node:net'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { sign } from '../../../../examples/token.js'
import { connect } from '../../src/index.js'
import { inFirefox, newPage } from './browsers.js'
import { Cluster } from './cluster.js'

/**
 * @typedef {object} PageConfig
 * @property {string} feed the groups of its posts are "post:FEED-0" and so on
 * @property {number} [posts]
 * @property {string} [url] of the node
 * @property {number} [skewMs] by which the device's clock is wrong
 * @property {object} [options] of connect
 */

const SECRET = 'a secret of at least 32 characters'
const RULES = `
- {who: [anyone], groups: ["post:*"], may: [read, watch]}
- {who: [guests, users], groups: ["post:*"], may: [contribute], max: 1000000}
- {groups: ["own:{sub}"], may: [read, watch]}
`
const PATIENCE_MS = 60_000

// The item "user" says who is signed in. What happens is noted in items, because pages end.
const APP = `
import { useLayoutEffect } from 'react'
import { createRoot } from 'react-dom/client'
import { connect } from '../../src/index.js'
import { useContribution, useCounter } from '../../src/react/index.js'

const { url, feed, posts = 1, skewMs = 0, options } = JSON.parse(decodeURIComponent(location.search.slice(1)))
const { now } = Date
Date.now = () => now() + skewMs

async function token() {
  if (localStorage.providerDown) throw new Error('the provider is down')
  return localStorage.user && (await fetch('/token/' + localStorage.user)).text()
}
const tally = connect(url, { guest: true, token, ...options })
addEventListener('storage', ({ key }) => key === 'user' && tally.userChanged())
addEventListener('pageshow', ({ persisted }) => persisted && localStorage.setItem('restored', 'true'))

function Post({ n }) {
  const group = 'post:' + feed + '-' + n
  const { counter, value, error, pending, toggle } = useContribution(tally, group, 'likes')
  useCounter(tally, group, 'views')
  useCounter(tally, group, 'claps')
  useLayoutEffect(() => void (error && localStorage.setItem('error ' + n, error.reason)))
  return <button onClick={toggle} aria-busy={pending}>{counter !== undefined && counter + ' ' + value}</button>
}

function Private() {
  const { value } = useCounter(tally, 'own:ann', 'balance')
  useLayoutEffect(() => void (value && tally.user !== 'ann' && localStorage.setItem('leaked', tally.user)))
  return <output>{value}</output>
}

Object.assign(window, {
  tally,
  unsent: () => Object.keys(localStorage).filter((name) => name.startsWith('tally-change')).map((name) => JSON.parse(localStorage[name]).owner),
  shown: () => [...document.querySelectorAll('button')].map((button) => button.ariaBusy === 'true' ? 'busy' : button.textContent),
  like: (n) => document.querySelectorAll('button')[n].click(),
  clap: (n) => void tally.increaseContribution('post:' + feed + '-' + n, 'claps').then(() => 'done', ({ definite }) => definite ? 'failed' : 'unknown').then((outcome) => localStorage.setItem('clap ' + n, outcome)),
  signIn: (user) => (localStorage.setItem('user', user), void tally.userChanged()),
})
createRoot(document.querySelector('main')).render(<><Private />{Array.from({ length: posts }, (_, n) => <Post key={n} n={n} />)}</>)
`

export async function startSite() {
  const cluster = await Cluster.prepare()
  const file = (/** @type {string} */ name, /** @type {string} */ content) => {
    writeFileSync(path.join(cluster.directory, name), content, { mode: 0o600 })
    return path.join(cluster.directory, name)
  }
  Object.assign(cluster.environment, {
    TALLY_IDENTITY: 'jwt',
    TALLY_JWT_SECRET_FILE: file('secret', SECRET),
    TALLY_GUEST_SECRET_FILE: file('guests', `${SECRET}, for guests`),
    TALLY_USER_RULES_FILE: file('rules.yaml', RULES),
    TALLY_TOKEN: sign(SECRET, 'operator', 'admin'),
  })
  const stdin = { contents: APP, loader: /** @type {const} */ ('jsx'), resolveDir: fileURLToPath(new URL('.', import.meta.url)) }
  const [{ outputFiles: [script] }] = await Promise.all([build({ stdin, bundle: true, minify: true, jsx: 'automatic', write: false }), cluster.run('up', '--nodes', '1')])
  const server = http.createServer(({ url = '' }, response) => {
    if (url === '/app.js') response.writeHead(200, { 'Content-Type': 'text/javascript', 'Cache-Control': 'max-age=3600' }).end(script.text)
    else if (url.startsWith('/token/')) response.end(sign(SECRET, url.slice('/token/'.length)))
    else response.writeHead(200, { 'Content-Type': 'text/html' }).end('<!doctype html><link rel="icon" href="data:,"><main></main><script src="/app.js"></script>')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  /** @type {import('../../types/index.d.ts').Chat} */
  const service = connect(cluster.nodes.n1, { token: sign(SECRET, 'backend', 'service'), timeout: PATIENCE_MS })
  await service.set('own:ann', 'balance', 4200)
  return {
    cluster,
    service,
    /** @param {PageConfig} config */
    address: (config) => `http://127.0.0.1:${portOf(server)}/?${encodeURIComponent(JSON.stringify({ url: cluster.nodes.n1, ...config }))}`,
    async stop() {
      await service.destroy()
      server.close().closeAllConnections()
      cluster.end()
    },
  }
}

/** @param {net.Server} server */
const portOf = (server) => /** @type {net.AddressInfo} */ (server.address()).port

/**
 * Starts a proxy that delays all data, and can be offline.
 *
 * @param {import('node:test').TestContext} t
 * @param {string} target the URL of a node
 * @param {number} delayMs in each direction
 */
export async function startNetwork(t, target, delayMs) {
  /** @type {Set<net.Socket>} */
  const sockets = new Set()
  let online = true
  const server = net.createServer((client) => {
    if (!online) return client.destroy()
    const node = net.connect(Number(new URL(target).port), '127.0.0.1')
    for (const [from, to] of [[client, node], [node, client]]) {
      sockets.add(from)
      from.on('error', () => {})
      from.on('data', (data) => setTimeout(() => to.write(data), delayMs))
      from.on('close', () => sockets.delete(from) && setTimeout(() => to.end(), delayMs))
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const setOnline = (/** @type {boolean} */ value) => {
    online = value
    if (!online) for (const socket of sockets) socket.destroy()
  }
  t.after(() => {
    setOnline(false)
    server.close()
  })
  return { url: `http://127.0.0.1:${portOf(server)}`, setOnline }
}

/**
 * Waits until a condition holds.
 *
 * @param {() => Promise<unknown>} check throws or returns false until then
 */
export async function eventually(check) {
  for (const deadline = Date.now() + PATIENCE_MS; ;) {
    try {
      if ((await check()) === false) throw new Error(`never: ${check}`)
      return
    } catch (error) {
      if (Date.now() > deadline) throw error
    }
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
}

/** A tab. It speaks to Chromium directly, because Playwright loses track of its pages that return from the cache. */
export class Tab {
  #page
  #session

  /**
   * @param {import('playwright-core').Page} page
   * @param {import('playwright-core').CDPSession} [session] missing in Firefox
   */
  constructor(page, session) {
    this.#page = page
    this.#session = session
  }

  /**
   * @param {import('playwright-core').BrowserContext} context
   * @param {string} address
   */
  static async open(context, address) {
    const page = await newPage(context)
    const tab = new Tab(page, inFirefox ? undefined : await context.newCDPSession(page))
    await page.goto(address)
    await tab.until('window.shown?.().length > 0')
    return tab
  }

  /** @param {string} expression @returns {Promise<any>} */
  async run(expression) {
    if (!this.#session) return this.#page.evaluate(expression)
    const { result, exceptionDetails } = await this.#session.send('Runtime.evaluate', { expression, returnByValue: true, awaitPromise: true })
    if (exceptionDetails) throw new Error(`${expression}: ${exceptionDetails.exception?.description}`)
    return result.value
  }

  /** @param {string} expression */
  until(expression) {
    return eventually(async () => {
      if (!(await this.run(expression))) throw new Error(`never: ${expression}; the page shows ${await this.run('shown()')}`)
    })
  }

  /**
   * Leaves the page, and waits for the next one.
   *
   * @param {string} expression such as history.back()
   */
  async navigate(expression) {
    await this.run(`window.left = true; addEventListener('pageshow', ({ persisted }) => persisted && (window.left = false)); setTimeout(() => { ${expression} })`)
    await this.until('!window.left && window.shown?.().length > 0')
  }

  close() {
    return this.#page.close()
  }
}
