// Steps that the tests of the console share.

import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'

/** @typedef {import('playwright-core').Page} Page */

/**
 * Opens a page that fails the test if a script fails.
 *
 * @param {import('node:test').TestContext} t
 * @param {import('playwright-core').Browser} browser
 * @param {import('playwright-core').BrowserContextOptions} [options]
 */
export async function newPage(t, browser, options) {
  const page = await browser.newPage(options)
  t.after(() => page.close())
  page.on('pageerror', (error) => assert.fail(error))
  page.on('console', (message) => assert.doesNotMatch(message.text(), /Content Security Policy|Trusted/))
  return page
}

/**
 * @param {Page} page
 * @param {string} text of a token
 */
export async function signIn(page, text) {
  await page.getByLabel('Token').fill(text)
  await page.keyboard.press('Enter')
}

/**
 * @param {object} claims
 * @param {string} secret
 */
export function token(claims, secret) {
  const encode = (/** @type {object} */ part) => Buffer.from(JSON.stringify(part)).toString('base64url')
  const text = `${encode({ alg: 'HS256', typ: 'JWT' })}.${encode({ sub: 'ann', exp: Math.floor(Date.now() / 1000) + 3600, ...claims })}`
  return `${text}.${createHmac('sha256', secret).update(text).digest('base64url')}`
}

/**
 * Answers the dialog of a change, as soon as it can be confirmed, and returns its paragraphs.
 *
 * @param {Page} page
 * @param {'confirm' | 'cancel'} [how]
 */
export async function answer(page, how = 'confirm') {
  const confirm = page.locator('dialog .main[aria-disabled=false]')
  await confirm.waitFor()
  const texts = await page.locator('dialog :is(h2, p)').allTextContents()
  await (how === 'confirm' ? confirm : page.getByRole('button', { name: 'Cancel' })).click()
  return texts.join('\n')
}

/** @type {(page: Page, handle: (route: import('playwright-core').Route) => unknown) => Promise<unknown>} */
export const routeChanges = (page, handle) => page.route(/\/v1\/(batch|groups\/)/, (route) => (route.request().method() === 'GET' ? route.continue() : handle(route)))

/** @type {(page: Page) => Promise<void>} */
export const noneIsPending = (page) => page.locator('#changes .pending').first().waitFor({ state: 'detached' })
