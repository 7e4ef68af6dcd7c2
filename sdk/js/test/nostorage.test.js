// A page that cannot use localStorage. platforms/nodes.test.js has a real browser.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Browser } from './browser.js'
import { chanceOf } from './fakenode.js'

const refuse = (/** @type {string} */ name) => () => {
  throw new DOMException('', name)
}

/** @type {Record<string, () => unknown>} */
const FAULTS = {
  blocked: () => Object.defineProperty(globalThis, 'localStorage', { get: refuse('SecurityError') }),
  null: () => Object.defineProperty(globalThis, 'localStorage', { value: null }),
  full: () => (localStorage.setItem = refuse('QuotaExceededError')),
}

/** @type {(browser: Browser, method: string, group: string) => Promise<void>} lets the call time out */
async function click(browser, method, group) {
  const [tab] = browser.tabs
  await browser.within(tab, () => assert.rejects(tab.tally[method](group, 'n'), { reason: 'outcome_unknown' }))
  await browser.pass(20_000)
}

/** @param {Browser} browser */
async function appliedAfterOutage(browser) {
  browser.online = true
  await browser.pass(60_000)
  return browser.cluster.log.map(({ user, operation: { op, group } }) => `${user} ${op} ${group}`)
}

for (const [state, breakStorage] of Object.entries(FAULTS)) {
  test(`a new guest's like outlasts an outage if the storage is ${state}`, () => Browser.run(chanceOf(1), async (browser) => {
    breakStorage()
    await browser.open('')
    browser.online = false
    await click(browser, 'contribute', 'a')
    assert.deepEqual(await appliedAfterOutage(browser), ['guest1 contribute a'])
  }))

  test(`another client does not send a new guest's like as its own if the storage is ${state}`, () => Browser.run(chanceOf(1), async (browser) => {
    breakStorage()
    const first = await browser.open('')
    browser.online = false
    await click(browser, 'contribute', 'a')
    browser.online = true
    await browser.open('') // the model's tabs share their memory, like the clients of one page
    await browser.pass(60_000)
    await browser.within(first, () => first.tally.withdraw('a', 'n'))
    assert.deepEqual(await appliedAfterOutage(browser), ['guest1 contribute a', 'guest1 withdraw a'])
  }))

  test(`a user's changes keep their order in an outage if the storage is ${state}`, () => Browser.run(chanceOf(1), async (browser) => {
    breakStorage()
    await browser.open('ann')
    browser.online = false
    await click(browser, 'increase', 'a')
    await click(browser, 'contribute', 'b')
    await click(browser, 'withdraw', 'b')
    assert.deepEqual(await appliedAfterOutage(browser), ['ann increase a', 'ann contribute b', 'ann withdraw b'])
  }))
}

test('a storage that becomes full keeps no old state of a change, which another page would send', () => Browser.run(chanceOf(1), async (browser) => {
  await browser.open('ann')
  browser.online = false
  browser.sending = FAULTS.full
  await click(browser, 'increase', 'a')
  assert.equal(browser.stored, 0)
  assert.deepEqual(await appliedAfterOutage(browser), ['ann increase a'])
}))
