// A second viewer arrives while a handler of kickedOut renews the token. Both see the next change.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const tally = TIM.connect(url, { token: 'wrong', timeout: 60_000 })
const seen = []
const view = (name, done) => tally.watch('viewers', ({ n }) => n === 1 && done(seen.push(name)), () => {})

const renewed = new Promise((resolve) => {
  tally.on('kickedOut', () => setTimeout(() => resolve(tally.login({ userID: 'root', userSig: token }))))
})
view('ann', () => {})
await renewed
await Promise.all([new Promise((resolve) => view('bob', resolve)), tally.increase('viewers', 'n')])
assert.deepEqual(seen, ['ann', 'bob'])
await tally.destroy()
