// A slow phone can stall anywhere, even between two readings of its clock.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Browser } from './browser.js'
import { byTier, chanceOf } from './fakenode.js'

// A page that has stalled for so long shares its changes with other pages.
const STALL_MS = 20_000
// One more than the cluster's rule allows in a request.
const TAPS = 11

/**
 * Taps in an outage, and returns whether the page has stalled before its first request.
 *
 * @param {Browser} browser
 * @param {number} readings of the clock between the taps and the stall
 */
async function tapAndStall(browser, readings) {
  const tab = await browser.open('ann')
  const { now } = Date
  browser.online = false
  browser.sending = () => (Date.now = now)
  await browser.within(tab, () => {
    for (let i = 1; i <= TAPS; i++) tab.tally.increase('claps', 'n', { value: i }).catch(() => {})
    Date.now = () => {
      if (readings-- === 0) browser.skewMs = STALL_MS
      return now()
    }
  })
  return readings < 0
}

test('taps count once after an outage, wherever their page has stalled while it packed them', async () => {
  let runs = 0
  for (let stalled = true; stalled; runs++) {
    const readings = runs * byTier(11, 3)
    await Browser.run(chanceOf(1), async (browser) => {
      stalled = await tapAndStall(browser, readings)
      await browser.pass(20_000)
      browser.online = true
      await browser.pass(60_000)
      const counted = browser.cluster.log.map(({ operation }) => Number(operation.counters.n)).sort((a, b) => a - b)
      assert.deepEqual(counted, Array.from({ length: TAPS }, (_, i) => i + 1), `after ${readings} readings`)
    })
  }
  assert.ok(runs > 1)
})
