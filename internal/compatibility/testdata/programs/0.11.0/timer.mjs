// A watch is restarted from a timer, with a new closure, and sees each change once.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const tally = TIM.connect(url, { token: 'wrong', timeout: 60_000 })
const seen = []
await new Promise((resolve, reject) => {
  const watch = () => tally.watch('timer', ({ n = 0 }) => {
    seen.push(n)
    if (n < 3) tally.increase('timer', 'n').catch(reject)
    else resolve()
  }, () => {
    setTimeout(() => tally.login({ userID: 'root', userSig: token }).then(watch, reject), 50)
  })
  watch()
})
assert.deepEqual(seen, [0, 1, 2, 3])
await tally.destroy()
