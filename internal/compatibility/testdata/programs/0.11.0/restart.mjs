// A watch is restarted in failed with a new token, and sees each change once.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const writer = TIM.connect(url, { token, timeout: 60_000 })
let current = 'wrong'
const tally = TIM.connect(url, { token: async () => current, timeout: 60_000 })
const seen = []
await new Promise((resolve, reject) => {
  const changed = ({ n = 0 }) => {
    seen.push(n)
    if (n < 5) writer.increase('restarted', 'n').catch(reject)
    else resolve()
  }
  const failed = () => {
    current = token
    tally.watch('restarted', changed, failed)
  }
  tally.watch('restarted', changed, failed)
})
assert.deepEqual(seen, [0, 1, 2, 3, 4, 5])

const [live] = await new Promise((resolve, failed) => tally.live([{ group: 'restarted' }], resolve, { failed }))
assert.deepEqual(live.counters, { n: 5 })
await Promise.all([tally.destroy(), writer.destroy()])
