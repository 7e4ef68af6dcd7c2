// The client relies on internals of Node.js, so these tests fail if a release changes them.
// test/live/https.test.js tests the dispatcher behind real proxies.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import http from 'node:http'
import { test } from 'node:test'
import { Agent, MockAgent, RetryAgent, getGlobalDispatcher, interceptors, setGlobalDispatcher } from 'undici'
import { connect } from '../src/index.js'
import { nodeWebSocketClass, withDispatcher } from '../src/nodehttp.js'

// Nothing listens here, so only a mock can answer.
const NODE = 'https://127.0.0.1:2'

/** @type {<T extends import('undici').Dispatcher>(t: import('node:test').TestContext, dispatcher: T) => T} */
function install(t, dispatcher) {
  const before = getGlobalDispatcher()
  t.after(() => setGlobalDispatcher(before))
  setGlobalDispatcher(dispatcher)
  return dispatcher
}

/**
 * Starts a server, and returns it with a client that calls it.
 *
 * @param {import('node:test').TestContext} t
 * @param {http.RequestListener} [listener]
 */
async function serve(t, listener) {
  const server = http.createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`
  const tally = connect(url, { timeout: 60_000 })
  t.after(() => {
    server.close().closeAllConnections()
    return tally.destroy()
  })
  return { server, url, tally }
}

/** @type {(status: number, code: string) => http.RequestListener} */
const refusing = (status, code) => (_request, response) => {
  response.writeHead(status, { 'Content-Type': 'application/problem+json' })
  response.end(JSON.stringify({ type: `urn:tally:error:${code}`, code, status, definite: true }))
}

for (const [name, retrying] of Object.entries({
  RetryAgent: () => new RetryAgent(new Agent(), { minTimeout: 1 }),
  'the interceptor retry': () => new Agent().compose(interceptors.retry({ minTimeout: 1 })),
})) {
  test(`with ${name}, a refusal cannot hide that a node has received a removal`, async (t) => {
    install(t, retrying())
    const stop = new AbortController()
    let count = 0
    const { tally } = await serve(t, (request, response) => {
      if (request.method !== 'DELETE') return void response.end()
      count++
      if (count === 1) return void request.socket.destroy()
      if (count === 3) stop.abort() // the client retries after a refusal only if it is in doubt
      refusing(403, 'forbidden')(request, response)
    })
    await assert.rejects(tally.withdrawAll('ann', { signal: stop.signal }), { definite: false })
  })
}

test('with the interceptor retry, a write still learns why a node has refused it', async (t) => {
  install(t, new Agent().compose(interceptors.retry()))
  const { url } = await serve(t, refusing(429, 'rate_limited'))
  const response = await fetch(url, withDispatcher({ method: 'POST', body: '{}' }))
  assert.equal((await response.json()).code, 'rate_limited')
})

// In undici 7, it would also resend a request whose body has been read.
test('the interceptor retry makes no second attempt', async (t) => {
  let attempts = 0
  install(t, new Agent().compose((dispatch) => (options, handler) => {
    attempts++
    return dispatch(options, handler)
  }, interceptors.retry({ minTimeout: 1 })))
  await assert.rejects(fetch(NODE, withDispatcher({})))
  assert.equal(attempts, 1)
})

test('with the interceptor deduplicate, a read does not get the response to an earlier one', async (t) => {
  const dispatched = new EventEmitter()
  install(t, new Agent().compose(interceptors.deduplicate(), (dispatch) => (options, handler) => {
    dispatched.emit('request')
    return dispatch(options, handler)
  }))
  const { server, tally } = await serve(t)
  /** @type {(response: http.ServerResponse, likes: string) => unknown} */
  const answer = (response, likes) => response.end(JSON.stringify({ group: 'g', revision: 1, counters: { likes } }))
  const first = tally.get('g')
  const [, late] = await once(server, 'request')
  server.on('request', (_request, response) => answer(response, '2'))
  const sent = once(dispatched, 'request')
  const second = tally.get('g')
  await sent
  answer(late, '1')
  assert.deepEqual(await Promise.all([first, second]), [{ likes: 1 }, { likes: 2 }])
})

test('an error says what to do if the dispatcher discards refusals', async (t) => {
  const { url } = await serve(t, refusing(503, 'no_leader'))
  for (const dispatcher of [new Agent().compose(interceptors.responseError()), new RetryAgent(new Agent())]) {
    await t.test(dispatcher.constructor.name, async (t) => {
      install(t, dispatcher)
      await assert.rejects(fetch(url, withDispatcher({})), (/** @type {any} */ { cause }) => /status 503.*its own fetch/.test(cause.message))
    })
  }
})

test('a mock that is installed after the client was created matches its write', async (t) => {
  const tally = connect(NODE)
  t.after(() => tally.destroy())
  const mock = install(t, new MockAgent())
  mock.disableNetConnect()
  mock.get(NODE)
    .intercept({ method: 'POST', path: /^\/v1\//, body: (text) => text.includes('likes') })
    .reply(200, { group: 'g', revision: 1, counters: { likes: '7' } })
  assert.deepEqual(await tally.increase('g', 'likes'), { value: 7 })
})

test('requests and WebSockets reach the dispatcher of the plain fetch, with HTTP/2 off', async (t) => {
  /** @type {unknown[]} */
  const seen = []
  install(t, new MockAgent().compose(() => (/** @type {any} */ { path, upgrade, allowH2 }, /** @type {unknown} */ _handler) => {
    seen.push([path, upgrade, allowH2])
    throw new Error('stopped by the test')
  }))
  await assert.rejects(fetch(`${NODE}/plain`))
  await assert.rejects(fetch(`${NODE}/client`, withDispatcher({})))
  const WebSocket = /** @type {any} */ (nodeWebSocketClass())
  await once(new WebSocket(`${NODE}/socket`), 'error')
  assert.deepEqual(seen, [['/plain', undefined, undefined], ['/client', undefined, false], ['/socket', 'websocket', false]])
})

test('a global fetch from an older undici package reaches the node', async (t) => {
  // Such a fetch uses the dispatcher that it is given, with a handler of the earlier interface.
  t.mock.method(globalThis, 'fetch', (/** @type {string} */ url, /** @type {any} */ { method, dispatcher }) => new Promise((resolve, reject) => {
    const { origin, pathname: path } = new URL(url)
    /** @type {Uint8Array<ArrayBuffer>[]} */
    const chunks = []
    dispatcher.dispatch({ origin, path, method, body: null }, {
      onConnect() {},
      onHeaders: () => true,
      onData: (/** @type {Uint8Array<ArrayBuffer>} */ chunk) => chunks.push(chunk),
      onComplete: () => resolve(new Response(new Blob(chunks))),
      onError: reject,
    })
  }))
  const { url } = await serve(t, (_request, response) => response.end('answered'))
  assert.equal(await (await fetch(url, withDispatcher({ method: 'GET' }))).text(), 'answered')
})

test('a mock from an older undici package gets a body that it can match', (t) => {
  install(t, new Agent())
  Reflect.set(globalThis, Symbol.for('undici.globalDispatcher.1'), { isMockActive: true })
  assert.equal(withDispatcher(/** @type {any} */ ({})).dispatcher.isMockActive, true)
})

test('the first call of a program that has not loaded undici gets a dispatcher', () => {
  const program = `import { withDispatcher } from ${JSON.stringify(new URL('../src/nodehttp.js', import.meta.url))}
    process.stdout.write(Object.keys(withDispatcher({})).join())`
  assert.equal(execFileSync(process.execPath, ['--input-type=module', '--eval', program], { encoding: 'utf8' }), 'dispatcher')
})

test('an undici with another interface for dispatchers receives none', (t) => {
  const dispatchers = () => ['dispatcher' in withDispatcher({}), nodeWebSocketClass() !== undefined]
  assert.deepEqual(dispatchers(), [true, true])
  const { undici } = process.versions
  t.after(() => Object.defineProperty(process.versions, 'undici', { value: undici }))
  Object.defineProperty(process.versions, 'undici', { value: '7.16.0' })
  assert.deepEqual(dispatchers(), [false, false])
})
