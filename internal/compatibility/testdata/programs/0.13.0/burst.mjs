// A job begins thousands of calls at once, and all of them succeed, even with a fetch of its own.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, SERVICE_TOKEN: token } = process.env

/**
 * @param {string} group
 * @param {number} length the number of calls
 * @param {{fetch?: typeof fetch}} options
 */
async function burst(group, length, options) {
  const tally = TIM.connect(url, { token, timeout: 120_000, ...options })
  // Different groups keep the client from combining the changes.
  const groups = Array.from({ length }, (_, i) => `${group}:${i}`)
  await Promise.all(groups.map((name) => tally.increase(name, 'n')))
  const readings = await Promise.all(groups.map((name) => tally.get(name)))
  for (const counters of readings) assert.deepEqual(counters, { n: 1 })
  await tally.destroy()
}

await burst('batched', 5000, {})
await burst('traced', 500, { fetch: (input, init) => fetch(input, init) })
