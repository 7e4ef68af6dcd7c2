// A viewer is kept, is seen in two rankings, and is removed with options that do no harm.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const tally = TIM.connect(url, { token, timeout: 60_000 })
const first = (watch) => new Promise((resolve, failed) => watch(({ entries }) => entries.length > 0 && resolve(entries[0]), { failed }))

await tally.declareRanking('busy', { prefix: 'live:', key: 'viewers' })
tally.keepContribution('live:1', 'viewers', { user: 'ann', failed: assert.ifError })
assert.equal((await first((...rest) => tally.watchContributors('live:1', 'viewers', ...rest))).user, 'ann')
assert.equal((await first((...rest) => tally.watchRanking('busy', ...rest))).group, 'live:1')

await tally.contribute('post', 'likes', { user: 'bob' })
const options = { timeout: 60_000, idempotencyKey: 'cleanup', reason: 'banned' }
await tally.withdrawAll('bob', options)
await tally.deleteRanking('busy', options)
assert.deepEqual(await tally.get('post'), { likes: 0 })
await tally.destroy()
