// A watch whose token is refused continues after a login, without a restart.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const tally = TIM.connect(url, { token: 'wrong', share: false, timeout: 60_000 })
const login = () => tally.login({ userID: 'root', userSig: token })
assert.deepEqual(await new Promise((resolve) => tally.watch('continued', resolve, login)), {})

await tally.increase('continued', 'n', { once: 'payment' })
await assert.rejects(tally.increase('continued', 'n', { once: 'payment' }), { reason: 'already_applied' })
await tally.destroy()
