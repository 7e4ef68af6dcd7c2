// A server has few sockets, and relies on the client to send at most 256 requests at once.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, SERVICE_TOKEN: token } = process.env

let open = 0
let most = 0

/** @type {typeof fetch} */
async function countingFetch(resource, options) {
  if (options?.method !== 'POST') return fetch(resource, options) // a probe
  most = Math.max(most, ++open)
  try {
    return await fetch(resource, options)
  } finally {
    open--
  }
}

const tally = TIM.connect(url, { token, fetch: countingFetch, timeout: 120_000, attemptTimeout: 60_000 })
await Promise.all(Array.from({ length: 1000 }, () => tally.increase('requests', 'n')))
assert.deepEqual(await tally.get('requests'), { n: 1000 })
assert.ok(most > 0 && most <= 256, `${most} requests at once`)
await tally.destroy()
