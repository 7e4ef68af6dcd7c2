// The client relies on internals of Node.js, so these tests fail if a release changes them.
// test/live/https.test.js tests the dispatcher behind real proxies.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { MockAgent, getGlobalDispatcher, setGlobalDispatcher } from 'undici'
import { connect } from '../src/index.js'
import { nodeWebSocketClass, overHTTP1 } from '../src/nodehttp.js'

// Nothing listens here, so only a mock can answer.
const NODE = 'https://127.0.0.1:2'

/** @type {<T extends import('undici').Dispatcher>(t: import('node:test').TestContext, dispatcher: T) => T} */
function install(t, dispatcher) {
  const before = getGlobalDispatcher()
  t.after(() => setGlobalDispatcher(before))
  setGlobalDispatcher(dispatcher)
  return dispatcher
}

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
  await assert.rejects(fetch(`${NODE}/client`, overHTTP1(NODE, {})))
  const WebSocket = /** @type {any} */ (nodeWebSocketClass())
  await once(new WebSocket(`${NODE}/socket`), 'error')
  assert.deepEqual(seen, [['/plain', undefined, undefined], ['/client', undefined, false], ['/socket', 'websocket', false]])
})

test('the first call of a program that has not loaded undici gets a dispatcher', () => {
  const program = `import { overHTTP1 } from ${JSON.stringify(new URL('../src/nodehttp.js', import.meta.url))}
    process.stdout.write(Object.keys(overHTTP1('${NODE}', {})).join())`
  assert.equal(execFileSync(process.execPath, ['--input-type=module', '--eval', program], { encoding: 'utf8' }), 'dispatcher')
})

test('an undici with another interface for dispatchers receives none', (t) => {
  const dispatchers = () => ['dispatcher' in overHTTP1('https://127.0.0.1', {}), nodeWebSocketClass() !== undefined]
  assert.deepEqual(dispatchers(), [true, true])
  const { undici } = process.versions
  t.after(() => Object.defineProperty(process.versions, 'undici', { value: undici }))
  Object.defineProperty(process.versions, 'undici', { value: '7.16.0' })
  assert.deepEqual(dispatchers(), [false, false])
})
