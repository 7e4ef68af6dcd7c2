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
  assert.deepEqual(await bob.getByRole('alert').allTextContents(), ['', ''])
  for (const page of [ann, bob]) await page.getByRole('heading', { name: 'Likes: 49' }).waitFor()

  await t.test('an offline page says that its number may be old, and catches up', async () => {
    await ann.context().setOffline(true)
    await ann.getByText('the number may be old').waitFor()
    await bob.getByRole('button', { name: 'Increase' }).click()
    await bob.getByRole('heading', { name: 'Likes: 50' }).waitFor()
    await ann.context().setOffline(false)
    await ann.getByRole('heading', { name: 'Likes: 50' }).waitFor()
    await ann.getByText('the number may be old').waitFor({ state: 'detached' })
  })

  await t.test('a reload warns of waiting calls, and the next page reports them', async () => {
    /** @type {string[]} */
    const dialogs = []
    bob.on('dialog', (dialog) => dialog.accept(void dialogs.push(dialog.type())))
    // The rate limit keeps these calls waiting for longer than the test may take.
    await bob.evaluate("for (let i = 0; i < 900; i++) document.getElementById('increase').click()")
    await bob.reload()
    await bob.getByText(/when you left, and may not have been saved: \d{3}$/).waitFor()
    await bob.getByText('No calls are waiting.').waitFor()
    await bob.reload()
    await bob.getByText('No calls are waiting.').waitFor()
    assert.deepEqual([dialogs, await bob.locator('#problems').textContent()], [['beforeunload'], ''])
  })

  await t.test('an idle page notices frozen nodes within 20 seconds, and their return', async (t) => {
    const thaw = (await starting).freeze()
    t.after(thaw)
    await ann.getByText('the number may be old').waitFor({ timeout: 20_000 })
    thaw()
    await ann.getByText('the number may be old').waitFor({ state: 'detached' })
  })

  await t.test('a page that is opened during an outage enters the room afterwards', async (t) => {
    const thaw = (await starting).freeze()
    t.after(thaw)
    const page = await browser.newPage()
    t.after(() => page.close())
    page.on('pageerror', (error) => assert.fail(error))
    await page.clock.install()
    await page.route('**/sign-in', (route) => route.abort(), { times: 1 })
    await Promise.all([page.waitForEvent('websocket'), page.goto(url)])
    await Promise.all([page.waitForEvent('console', (message) => message.text().includes('could not be watched in time')), page.clock.fastForward(20_000)])
    await page.getByText('The page keeps trying.').waitFor()

    thaw()
    await page.getByRole('button', { name: 'Set' }).click()
    await page.getByRole('heading', { name: 'Likes: 1', exact: true }).waitFor()
    await page.getByText('The page keeps trying.').waitFor({ state: 'detached' })
  })

  await t.test('a page that is online says so too if no node answers', async () => {
    await (await starting).stop()
    await ann.getByText('the number may be old').waitFor()
  })
})
