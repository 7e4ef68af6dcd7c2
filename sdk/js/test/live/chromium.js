// Starts the browser of this machine.

import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { chromium } from 'playwright-core'
import { missingForCluster } from './cluster.js'

export const executablePath = find()
export const args = ['--headless', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync']
// Playwright turns the back/forward cache off, but visitors have it.
const ignoreDefaultArgs = ['--disable-back-forward-cache']
const options = { executablePath, args, ignoreDefaultArgs, chromiumSandbox: process.getuid?.() !== 0 }
// The value of a content setting.
const BLOCK = 2
// How long a test waits for a page or an element. Playwright's 30 seconds are too few on a machine
// that runs other clusters under load.
export const TIMEOUT_MS = 120_000

/** Returns why a browser cannot call a cluster here, or undefined. */
export function missingForBrowser() {
  return missingForCluster() ?? (executablePath ? undefined : 'there is no Chromium; name one in TALLY_CHROMIUM')
}

/**
 * Starts a browser with a new directory of its own.
 *
 * @param {...string} flags
 */
export async function launch(...flags) {
  const browser = await chromium.launch({ ...options, args: [...args, ...flags] })
  browser.on('context', (context) => context.setDefaultTimeout(TIMEOUT_MS))
  return browser
}

/**
 * Starts a browser whose user has forbidden sites to save data.
 *
 * @param {import('node:test').TestContext} t
 */
export async function launchWithoutStorage(t) {
  const directory = mkdtempSync(path.join(os.tmpdir(), 'tally-chromium-'))
  mkdirSync(path.join(directory, 'Default'))
  writeFileSync(path.join(directory, 'Default/Preferences'), JSON.stringify({ profile: { default_content_setting_values: { cookies: BLOCK } } }))
  const browser = await chromium.launchPersistentContext(directory, options)
  browser.setDefaultTimeout(TIMEOUT_MS)
  t.after(async () => {
    await browser.close()
    rmSync(directory, { recursive: true, force: true, maxRetries: 10 })
  })
  return browser
}

function find() {
  for (const name of [process.env.TALLY_CHROMIUM, 'chromium', 'chromium-browser', 'google-chrome']) {
    if (!name) continue
    try {
      return execFileSync('sh', ['-c', 'command -v "$0"', name], { encoding: 'utf8' }).trim()
    } catch {
      continue
    }
  }
  return undefined
}
