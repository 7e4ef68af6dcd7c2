// A device whose clock is ahead makes keys that the cluster refuses at first, and accepts later.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Browser } from './browser.js'
import { chanceOf } from './fakenode.js'

/** @type {(name: string, visit: (browser: Browser) => Promise<void>) => unknown} */
const inBrowser = (name, visit) => test(name, () => Browser.run(chanceOf(1), visit))

inBrowser('a key that is not yet valid delays no click', async (browser) => {
  browser.skewMs = 85_000
  const tab = await browser.open('ann')
  const fates = [{ lost: true }]
  browser.fate = () => fates.pop() ?? {}
  await browser.within(tab, () => tab.tally.contribute('post', 'n'))
  await browser.within(tab, () => tab.tally.increase('views', 'n'))
  await browser.pass(1000)
  assert.deepEqual(browser.cluster.log.map(({ operation }) => operation.group).sort(), ['post', 'views'])
})

inBrowser('a stored increase counts if its key has become valid while the refusal waited', async (browser) => {
  browser.skewMs = 900_000 // too far ahead for the cluster to remember its refusal
  const tab = await browser.open('ann')
  await browser.within(tab, () => tab.tally.increase('post', 'n').catch(() => {}))
  await browser.leave(tab, 'closed')
  const next = await browser.open('ann')
  await browser.pass(30) // the node has refused the key, and the response is on its way
  next.state = 'cached'
  await browser.pass(870_000)
  next.state = 'shown'
  await browser.pass(30_000)
  assert.deepEqual([browser.cluster.log.length, browser.stored], [1, 0])
})
