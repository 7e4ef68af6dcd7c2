// A shop sells only while its sale is open, and traces each sale back to a payment.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const tally = TIM.connect(url, { token, timeout: 60_000 })
const pages = tally.changes('sale', { once: true })[Symbol.asyncIterator]()
await pages.next()

/** @param {string} id */
const sell = (id) => tally.batch([
  { op: 'require', group: 'sale', key: 'closed', value: 0 },
  { op: 'increase', group: 'sale', key: 'sold' },
], { once: id })
await sell('first')
await tally.increase('sale', 'closed')
await assert.rejects(sell('second'), { reason: 'condition_failed', definite: true })
await assert.rejects(sell('first'), { reason: 'already_applied' })

const changes = []
while (changes.length < 3) changes.push(...(await pages.next()).value.changes)
assert.deepEqual(changes.map(({ id, key }) => id ?? key), ['first', 'sold', 'closed'])
await pages.return()
await tally.destroy()
