// Tests the law at the top of console/page/changes.js, and the dialog that keeps it.

import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { connect } from '../../src/index.js'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, skipFor } from './cluster.js'
import { answer, newPage, noneIsPending, routeChanges } from './console.js'

/** @typedef {import('playwright-core').Page} Page */

// The longest pause within a double click, by the defaults of the systems.
const DOUBLE_CLICK_MS = 500
const CONTROLS = ':is(a, button, input, select, summary, .u-over):visible'
const DEVICES = {
  mouse: { viewport: { width: 1280, height: 800 } },
  finger: { viewport: { width: 390, height: 700 }, hasTouch: true, isMobile: true },
}

describe('clicks in the console', skipFor(missingForBrowser()), () => {
  /** @type {import('playwright-core').Browser} */
  let browser
  /** @type {Cluster} */
  let cluster
  /** @type {import('../../types/index.d.ts').Chat} */
  let tally
  before(async () => {
    [browser, cluster] = await Promise.all([launch(), Cluster.start()])
    tally = connect(cluster.endpoints)
  })
  after(async () => {
    await Promise.all([browser?.close(), tally?.destroy()])
    cluster?.end()
  })

  /**
   * Opens a group in a page whose time the test can stop.
   *
   * @param {import('node:test').TestContext} t
   * @param {string} group
   * @param {import('playwright-core').BrowserContextOptions} [device]
   */
  async function open(t, group, device) {
    const page = await newPage(t, browser, device)
    await page.clock.install()
    await page.goto(`${cluster.nodes.n1}/console/#${group}`)
    await page.locator('#counters li').first().waitFor()
    return page
  }

  /** @param {Page} page stops its time, so that a busy machine cannot make two taps slow */
  async function stopTime(page) {
    // It fails if the time has passed meanwhile.
    while (!await page.clock.pauseAt(await page.evaluate(() => Date.now() + 300)).then(() => true, (error) => (/past/.test(error.message) ? false : Promise.reject(error))));
  }

  /** @type {(control: import('playwright-core').Locator) => Promise<[number, number]>} */
  const middleOf = (control) => control.evaluate((element) => {
    element.scrollIntoView({ block: 'center' })
    const { x, y, width, height } = element.getClientRects()[0]
    return [x + width / 2, y + height / 2]
  })
  const dialogIsComplete = (/** @type {Page} */ page) => page.getByText('Checking what this affects').waitFor({ state: 'detached' })
  const focused = (/** @type {Page} */ page) => page.evaluate(() => document.activeElement?.ariaLabel ?? document.activeElement?.textContent)

  for (const [name, device] of Object.entries(DEVICES)) {
    test(`no single or double tap of a ${name} on any control changes data`, async (t) => {
      await tally.contribute(name, 'gifts', { user: 'ann' })
      for (const hold of ['a', 'b', 'c', 'd']) await tally.increase(name, 'gifts', { hold, ttl: '1h' })
      await tally.declareRanking('richest', { prefix: '', key: 'gifts' })
      const page = await open(t, name, device)

      // A refused change leaves a notice with a button.
      await page.getByRole('button', { name: 'Edit gifts' }).click()
      await page.getByLabel('Value').fill('7')
      await page.keyboard.press('Enter')
      await answer(page)
      await page.getByRole('button', { name: 'Dismiss' }).waitFor()

      /** @type {string[]} */
      const writes = []
      page.on('request', (request) => request.method() === 'GET' || request.url().includes('/v1/watch?') || writes.push(request.url()))
      const tap = (/** @type {[number, number]} */ [x, y]) => ('hasTouch' in device ? page.touchscreen.tap(x, y) : page.mouse.click(x, y))
      const [dialog, questions] = [page.getByRole('dialog'), new Set()]
      const views = { [name]: '#holds summary', '': '#groups li', '/rankings/richest': '#ranking li', '/usage/': '#usage tbody a' }
      for (const [hash, loaded] of Object.entries(views)) {
        const show = async () => {
          await page.evaluate((hash) => void (location.hash = hash), hash)
          await page.locator(loaded).first().waitFor()
          if (hash !== name) return
          await page.locator('#timeline[aria-busy=false]').waitFor()
          await page.getByLabel('Counter', { exact: true }).fill('gifts')
          await page.getByLabel('Value').fill('7')
          await page.locator('#holds details').evaluate((/** @type {HTMLDetailsElement} */ details) => void (details.open = true))
        }
        await show()
        // Backwards, because the notice is last, and covers other controls until it is dismissed.
        for (let i = await page.locator(CONTROLS).count(); i-- > 0;) {
          await show()
          await stopTime(page)
          const place = await middleOf(page.locator(CONTROLS).nth(Math.min(i, await page.locator(CONTROLS).count() - 1)))
          await tap(place)
          await dialogIsComplete(page)
          await page.clock.runFor(DOUBLE_CLICK_MS)
          // In the worst case, the button that confirms has appeared under the finger.
          const asks = await dialog.count() > 0
          if (asks) questions.add(await dialog.getByRole('heading').textContent())
          await tap(asks ? await middleOf(dialog.locator('.main')) : place)
          if (asks) assert.equal(await dialog.count(), 1)
          assert.equal(await page.locator('#changes .pending').count(), 0)
          await page.keyboard.press('Escape')
          await page.clock.resume()
          await dialog.waitFor({ state: 'detached' })
        }
      }
      assert.deepEqual(writes, [])
      assert.deepEqual(await tally.get(name), { gifts: 5 })
      const holds = ['a', 'b', 'c', 'd'].flatMap((hold) => [`Confirm the hold ${hold}`, `Release the hold ${hold}`])
      const actions = ['Decrease gifts by 1', 'Increase gifts by 1', 'Delete the counter gifts', 'Set gifts to 7', ...holds]
      assert.deepEqual([...questions].sort(), actions.map((action) => `${action} in ${name}?`).sort())
    })
  }

  for (const [name, device] of Object.entries(DEVICES)) {
    test(`the taps of a ${name} after the answer do not reach the page behind the dialog`, async (t) => {
      const [group, counters] = [`behind-${name}`, Object.fromEntries([...'abcdefghij'].map((key) => [key, 0]))]
      await tally.setGroupCounters({ groupID: group, counters })
      const page = await open(t, group, device)
      const tap = (/** @type {[number, number]} */ [x, y]) => ('hasTouch' in device ? page.touchscreen.tap(x, y) : page.mouse.click(x, y))
      await page.getByRole('button', { name: 'Increase a' }).click()
      await page.locator('dialog .main[aria-disabled=false]').waitFor()
      const place = await middleOf(page.locator('dialog .main'))
      // In the worst case, a button that deletes is behind the one that confirms.
      await page.getByRole('button', { name: 'Delete e' }).evaluate((button, [x, y]) => {
        Object.assign(button.style, { position: 'fixed', left: `${x - 20}px`, top: `${y - 10}px` })
      }, place)
      await stopTime(page)
      for (let i = 0; i < 4; i++) {
        await tap(place)
        assert.equal(await page.getByRole('dialog').count(), 0)
        await page.clock.runFor(DOUBLE_CLICK_MS)
      }
      assert.equal(await focused(page), 'Increase a')

      // After a pause, the page works again.
      await page.clock.runFor(DOUBLE_CLICK_MS)
      await tap(place)
      await page.clock.resume()
      assert.match(await answer(page, 'cancel'), /^Delete the counter e/)
      await noneIsPending(page)
      assert.deepEqual(await tally.get(group), { ...counters, a: 1 })
    })
  }

  test('neither a burst of clicks, a slow double click nor a held key confirms', async (t) => {
    await tally.set('burst', 'likes', 0)
    const page = await open(t, 'burst')
    await stopTime(page)
    await page.getByRole('button', { name: 'Increase likes' }).focus()
    for (let i = 0; i < 5; i++) {
      await page.keyboard.down('Enter')
      await page.clock.runFor(1000)
    }
    await page.keyboard.up('Enter')
    await page.keyboard.press('Escape')

    await page.mouse.click(...await middleOf(page.getByRole('button', { name: 'Increase likes' })))
    const confirm = await middleOf(page.locator('dialog .main'))
    await page.mouse.move(...confirm)
    for (let i = 0; i < 4; i++) {
      await page.clock.runFor(DOUBLE_CLICK_MS / 2)
      await page.mouse.down()
      await page.clock.runFor(DOUBLE_CLICK_MS / 2)
      await page.mouse.up()
    }
    await page.clock.runFor(2 * DOUBLE_CLICK_MS)
    await page.mouse.down({ clickCount: 2 })
    await page.mouse.up({ clickCount: 2 })
    assert.deepEqual([await page.getByRole('dialog').count(), await page.locator('#changes div').count()], [1, 0])

    await page.mouse.dblclick(...confirm)
    await page.clock.resume()
    await noneIsPending(page)
    assert.deepEqual(await tally.get('burst'), { likes: 1 })
  })

  test('changes the hold that the dialog names, however the rows move', async (t) => {
    for (const hold of ['a', 'b', 'c']) await tally.increase('seats', 'sold', { value: 2, hold, ttl: '1h' })
    const page = await open(t, 'seats')
    await page.getByRole('button', { name: 'Release b' }).click()
    await tally.confirmHold('seats', 'a')
    await page.locator('#holds b:text-is("a")').waitFor({ state: 'detached' })
    assert.equal(await answer(page), 'Release the hold b in seats?\nThis undoes its change: sold +2.')
    await noneIsPending(page)
    assert.deepEqual(await Array.fromAsync(tally.holds('seats'), ({ hold }) => hold), ['c'])
  })

  test('applies all changes of a counter that are made during an outage, in their order', async (t) => {
    await tally.set('outage', 'likes', 0)
    const page = await open(t, 'outage')
    await routeChanges(page, (route) => route.abort())
    const texts = []
    for (const [operation, value] of [['Set to', '10'], ['Set to', '20'], ['Increase by', '3']]) {
      await page.getByRole('button', { name: 'Edit likes' }).click()
      await page.getByLabel('Operation').selectOption(operation)
      await page.getByLabel('Value').fill(value)
      await page.keyboard.press('Enter')
      texts.push(await answer(page))
    }
    assert.deepEqual(texts.map((text) => text.includes('still pending')), [false, true, true])
    assert.equal(await page.locator('#changes div').count(), 3)
    assert.equal(await page.evaluate(() => dispatchEvent(new Event('beforeunload', { cancelable: true }))), false, 'the page warns before it is left')
    await page.unrouteAll()
    await noneIsPending(page)
    assert.deepEqual([await page.locator('#changes').innerText(), await tally.get('outage')], ['', { likes: 23 }])
  })

  test('returns the focus after each dialog', async (t) => {
    await tally.setGroupCounters({ groupID: 'focus', counters: { a: 1, b: 1 } })
    await tally.increase('focus', 'b', { hold: 'order', ttl: '1h' })
    const page = await open(t, 'focus')
    const press = (/** @type {string} */ name) => page.getByRole('button', { name }).press('Enter')
    const gone = (/** @type {string} */ name) => page.getByRole('button', { name, includeHidden: true }).waitFor({ state: 'detached' })

    await press('Increase a')
    assert.equal(await focused(page), 'Cancel')
    await page.keyboard.press('Escape')
    await gone('Cancel')
    assert.equal(await focused(page), 'Increase a')

    await press('Increase a')
    await page.locator('dialog .main[aria-disabled=false]').waitFor()
    await page.keyboard.press('Tab')
    await page.keyboard.press('Enter')
    await page.locator('#counters li[data-id=a] output', { hasText: '2' }).waitFor()
    assert.equal(await focused(page), 'Increase a')

    await press('Delete a')
    await answer(page)
    await gone('Delete a')
    assert.equal(await focused(page), 'b', 'the next row')

    await press('Release order')
    await tally.confirmHold('focus', 'order')
    await gone('Release order')
    await answer(page)
    assert.equal(await focused(page), 'focus', 'the title')
    await press('Dismiss')
    assert.equal(await focused(page), 'focus')
  })
})
