// Starts Chromium, or with TEST_BROWSER=firefox the Firefox of this machine, for the tests that run in both.
//
// Puppeteer drives Firefox over WebDriver BiDi, because Playwright sends commands that Debian's
// Firefox lacks. These tests therefore use only the methods that the pages of both libraries have.

import { execFileSync } from 'node:child_process'
import * as chromium from './chromium.js'
import { missingOf } from './engines.js'

// The tests need only 127.0.0.1. Without DNS, Firefox does not call its maker's services.
const FIREFOX_SETTINGS = {
  'network.dns.disabled': true,
  'network.trr.mode': 5,
  'network.proxy.type': 0,
  'network.captive-portal-service.enabled': false,
  'network.connectivity-service.enabled': false,
  'datareporting.policy.dataSubmissionEnabled': false,
  'browser.aboutwelcome.enabled': false,
  'browser.preonboarding.enabled': false,
}

const name = process.env.TEST_BROWSER ?? 'chromium'
if (name !== 'chromium' && name !== 'firefox') throw new Error(`TEST_BROWSER is ${name}; set it to chromium or firefox`)

export const inFirefox = name === 'firefox'

/** Returns why the browser cannot call a cluster here, or undefined. */
export const missingForBrowser = () => (inFirefox ? missingOf(['firefox-esr']) : chromium.missingForBrowser())

/**
 * Starts the browser. Each of its contexts has a storage of its own.
 *
 * @returns {Promise<{newContext: () => Promise<any>, close: () => Promise<void>}>}
 */
export async function launch() {
  if (!inFirefox) return chromium.launch()
  const puppeteer = await import('puppeteer-core')
  const executablePath = execFileSync('sh', ['-c', 'command -v firefox-esr'], { encoding: 'utf8' }).trim()
  const browser = await puppeteer.launch({ browser: 'firefox', executablePath, extraPrefsFirefox: FIREFOX_SETTINGS, timeout: chromium.TIMEOUT_MS })
  return { newContext: () => browser.createBrowserContext(), close: () => browser.close() }
}

/** @param {any} context */
export async function newPage(context) {
  const page = await context.newPage()
  page.setDefaultTimeout(chromium.TIMEOUT_MS)
  return page
}
