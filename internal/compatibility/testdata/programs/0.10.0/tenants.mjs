// One client serves two tenants. Its fetch takes the token from the async context.

import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const tenant = new AsyncLocalStorage()
const tally = TIM.connect(url, {
  timeout: 60_000,
  fetch: (target, init) => fetch(target, { ...init, headers: { ...init.headers, Authorization: `Bearer ${tenant.getStore()}` } }),
})
const tokens = Array.from({ length: 80 }, (_, i) => (i % 2 ? token : 'wrong'))
for (const call of [(i) => tally.increase(`tenant:${i}`, 'n'), (i) => tally.get(`tenant:${i}`)]) {
  const results = await Promise.allSettled(tokens.map((own, i) => tenant.run(own, call, i)))
  assert.deepEqual(results.map(({ status }) => status === 'fulfilled'), tokens.map((own) => own === token))
}
await tally.destroy()
