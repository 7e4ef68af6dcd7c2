// A job asks for a dry run, which these calls do not have. They must fail, and delete nothing.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const tally = TIM.connect(url, { token, timeout: 60_000 })
await tally.contribute('dry', 'likes', { user: 'stayer' })
await tally.declareRanking('dry', { prefix: 'dry', key: 'likes' })
await assert.rejects(async () => tally.withdrawAll('stayer', { isDryRun: true }), /isDryRun/)
await assert.rejects(async () => tally.deleteRanking('dry', { isDryRun: true }), /isDryRun/)
assert.deepEqual(await tally.get('dry'), { likes: 1 })
await tally.destroy()
