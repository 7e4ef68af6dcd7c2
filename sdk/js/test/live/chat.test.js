// Two users on the page of examples/chat, in a real browser.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { launch, missingForBrowser } from './chromium.js'
import { skipFor } from './cluster.js'
import { startExample } from './example.js'

test('the chat room shows each call in two windows, and counts 40 fast taps', skipFor(missingForBrowser()), async (t) => {
  const starting = startExample('chat')
  t.after(async () => assert.deepEqual(await (await starting).stop(), [0, null]))
  const browser = await launch()
  t.after(() => browser.close())
  const { url } = await starting
  const [ann, bob] = await Promise.all([1, 2].map(async () => {
    const page = await browser.newPage()
    page.on('pageerror', (error) => assert.fail(error))
    await page.goto(url)
    await page.getByRole('heading', { name: 'Likes: 0' }).waitFor()
    return page
  }))

  await ann.getByLabel('Value').fill('10')
  await ann.getByRole('button', { name: 'Set' }).click()
  await bob.getByText('GROUP_COUNTER_UPDATED: likes is 10').waitFor()
  await bob.getByRole('button', { name: 'Decrease' }).click()
  await ann.getByRole('heading', { name: 'Likes: 9' }).waitFor()
  await ann.getByRole('button', { name: 'Get' }).click()
  await ann.getByText('get: likes is 9').waitFor()

  await bob.evaluate("for (let i = 0; i < 40; i++) document.getElementById('increase').click()")
  await bob.getByText('No calls are waiting.').waitFor()
  assert.equal(await bob.getByRole('alert').textContent(), '')
  for (const page of [ann, bob]) await page.getByRole('heading', { name: 'Likes: 49' }).waitFor()
})
