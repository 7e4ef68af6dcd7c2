// A service relies on leaving a node that freezes within a response, or that is slower than its
// attemptTimeout. Another one has a fetch that has already read each body.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, SERVICE_TOKEN: token } = process.env
const GROUP = JSON.stringify({ group: 'g', revision: 1, counters: { n: '7' } })

/**
 * @param {(response: import('node:http').ServerResponse) => unknown} fail answers the first attempt
 * @param {object} [options]
 */
async function readDespite(fail, options) {
  let attempts = 0
  const server = createServer((_, response) => {
    attempts++
    if (attempts === 1) fail(response)
    else response.end(GROUP)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const tally = TIM.connect(`http://127.0.0.1:${server.address().port}`, { timeout: 60_000, ...options })
  assert.deepEqual(await tally.get('g'), { n: 7 })
}

/** @type {(url: string, init: RequestInit) => Promise<Response>} */
async function loggingFetch(url, init) {
  const { status, body } = await fetch(url, init)
  const response = new Response(body, { status })
  const text = await response.text()
  console.log(text)
  return Object.assign(response, { text: async () => text })
}

const logged = TIM.connect(url, { token, timeout: 60_000, fetch: loggingFetch })
await Promise.all([
  readDespite((response) => response.write('{')),
  readDespite((response) => setInterval(() => response.write(' '), 100), { attemptTimeout: 2000 }),
  logged.increase('downloads', 'n').then(({ value }) => assert.equal(value, 1)),
])
process.exit(0)
