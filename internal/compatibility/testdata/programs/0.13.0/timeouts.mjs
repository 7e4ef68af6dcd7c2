// A service tells by the error of a call that ran out of time whether it may make the change again.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'

const { TIM } = await import(process.env.SDK)

/** @param {import('node:http').RequestListener} node */
async function connect(node) {
  const server = createServer(node).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://127.0.0.1:${server.address().port}`
  return TIM.connect(url, { token: process.env.SERVICE_TOKEN, timeout: 2000 })
}

/**
 * Asks for a pause beyond the timeout, so that the deadline never interrupts an attempt.
 *
 * @param {string} code
 * @returns {import('node:http').RequestListener}
 */
const refusing = (code) => (_, response) => {
  response.writeHead(503, { 'Content-Type': 'application/problem+json', 'Retry-After': '5' })
  const problem = { type: `urn:tally:error:${code}`, title: code, detail: code, status: 503, code }
  response.end(JSON.stringify({ ...problem, definite: true, retryAfterMs: 5000 }))
}

await fetch(`${process.env.TALLY_ENDPOINTS}/readyz`) // loading fetch must not use up a timeout
const silent = await connect(() => {})
const leaderless = await connect(refusing('no_leader'))
const busy = await connect(refusing('overloaded'))
await Promise.all([
  assert.rejects(silent.increase('post', 'likes'), { reason: 'outcome_unknown', definite: false, idempotencyKey: /./ }),
  assert.rejects(silent.get('other'), { reason: 'timeout' }),
  assert.rejects(leaderless.increase('post', 'likes'), { reason: 'no_leader', definite: true }),
  assert.rejects(busy.increase('post', 'likes'), { reason: 'overloaded', definite: true }),
])

// Some of these calls may never be sent.
const many = Array.from({ length: 3000 }, (_, i) => silent.increase(`post:${i}`, 'likes'))
await Promise.all(many.map((call) => assert.rejects(call, { reason: /^(outcome_unknown|timeout)$/ })))
process.exit(0)
