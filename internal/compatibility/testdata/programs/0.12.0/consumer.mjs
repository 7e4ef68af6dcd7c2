// A consumer knows only the kinds of change of its release. An ID of once adds none.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const tally = TIM.connect(url, { token, timeout: 60_000 })
const pages = tally.changes('consumer')[Symbol.asyncIterator]()
await pages.next()
await tally.increase('consumer', 'n', { once: 'payment' })
let changes = []
while (changes.length === 0) changes = (await pages.next()).value.changes
assert.deepEqual(changes.map(({ key, value }) => [key, value]), [['n', 1]])
await pages.return()
await tally.destroy()
