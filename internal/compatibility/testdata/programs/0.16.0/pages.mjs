// A consumer writes each page with one SQL statement, which has room for 512 changes and one more batch.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const tally = TIM.connect(url, { token, timeout: 60_000 })
const { cursor } = (await tally.changes('pages:js', { since: 'now' }).next()).value
for (let i = 0; i < 30; i++) await tally.batch(Array(100).fill({ op: 'increase', group: 'pages:js', key: 'n' }))
let seen = 0
for await (const { changes } of tally.changes('pages:js', { cursor })) {
  assert.ok(changes.length <= 600 && changes.length % 100 === 0, `a page has ${changes.length} changes`)
  for (const { value } of changes) assert.equal(value, ++seen)
  if (seen === 3000) break
}
await tally.destroy()
