// A device whose clock is ahead makes keys that the cluster refuses at first, and accepts later.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Browser } from './browser.js'
import { chanceOf } from './fakenode.js'

/** @type {(name: string, visit: (browser: Browser) => Promise<void>) => unknown} */
const inBrowser = (name, visit) => test(name, () => Browser.run(chanceOf(1), visit))

/**
 * Likes and unlikes, while the first request is delayed.
 *
 * @type {(browser: Browser, delayMs: number) => Promise<void>}
 */
async function likeAndUnlike(browser, delayMs) {
  const tab = await browser.open('ann')
  const fates = [{ delayMs }]
  browser.fate = () => fates.pop() ?? {}
  await browser.within(tab, () => tab.tally.contribute('post', 'n').catch(() => {}))
  await browser.pass(1000)
  await browser.within(tab, () => tab.tally.withdraw('post', 'n').catch(() => {}))
}

for (const seconds of [70, 80, 89]) {
  inBrowser(`a delayed like does not undo the unlike with a clock that is ${seconds} s ahead`, async (browser) => {
    browser.skewMs = 1000 * seconds
    await likeAndUnlike(browser, 30_000)
    await browser.pass(60_000)
    assert.deepEqual(browser.cluster.log.map(({ operation }) => operation.op), ['contribute', 'withdraw'])
    assert.equal(browser.stored, 0)
  })
}

inBrowser('a page does not wait for a key that is far ahead', async (browser) => {
  browser.skewMs = 105_000
  await likeAndUnlike(browser, 30_000)
  await browser.pass(10_000)
  assert.equal(browser.cluster.log.at(-1)?.operation.op, 'withdraw')
})

inBrowser('a stored increase counts if its key has become valid while the refusal waited', async (browser) => {
  browser.skewMs = 180_000
  const tab = await browser.open('ann')
  await browser.within(tab, () => tab.tally.increase('post', 'n').catch(() => {}))
  await browser.leave(tab, 'closed')
  const next = await browser.open('ann')
  await browser.pass(30) // the node has refused the key, and the response is on its way
  next.state = 'cached'
  await browser.pass(150_000)
  next.state = 'shown'
  await browser.pass(30_000)
  assert.deepEqual([browser.cluster.log.length, browser.stored], [1, 0])
})
