// test/live/https.test.js tests the dispatcher itself, behind real proxies.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nodeWebSocketClass, overHTTP1 } from '../src/nodehttp.js'

test('an undici with another interface for dispatchers receives none', (t) => {
  const dispatchers = () => ['dispatcher' in overHTTP1('https://127.0.0.1', {}), nodeWebSocketClass() !== undefined]
  assert.deepEqual(dispatchers(), [true, true])
  const { undici } = process.versions
  t.after(() => Object.defineProperty(process.versions, 'undici', { value: undici }))
  Object.defineProperty(process.versions, 'undici', { value: '7.16.0' })
  assert.deepEqual(dispatchers(), [false, false])
})
