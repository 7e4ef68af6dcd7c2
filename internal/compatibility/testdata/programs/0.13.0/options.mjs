// A job passes one object with its settings to all calls. None of them asks for a dry run.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const settings = { timeout: 60_000, isDryRun: undefined, DRY_RUN: '', showPreview: true, GROUP_ID: 'options' }
const tally = TIM.connect(url, { token, timeout: 60_000 })
await tally.contribute(settings.GROUP_ID, 'likes', { user: 'leaver' })
assert.equal(await tally.withdrawAll('leaver', settings), 1)
await tally.declareRanking('options', { prefix: 'options', key: 'likes' })
await tally.deleteRanking('options', settings)
await tally.destroy()
