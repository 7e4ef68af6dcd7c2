// Starts the browser of this machine.

import { execFileSync } from 'node:child_process'
import { chromium } from 'playwright-core'
import { missingForCluster } from './cluster.js'

export const executablePath = find()
export const args = ['--headless', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync']
// Playwright turns the back/forward cache off, but visitors have it.
const ignoreDefaultArgs = ['--disable-back-forward-cache']

/** Returns why a browser cannot call a cluster here, or undefined. */
export function missingForBrowser() {
  return missingForCluster() ?? (executablePath ? undefined : 'there is no Chromium; name one in TALLY_CHROMIUM')
}

/**
 * Starts a browser with a new directory of its own.
 *
 * @param {...string} flags
 */
export function launch(...flags) {
  return chromium.launch({ executablePath, args: [...args, ...flags], ignoreDefaultArgs, chromiumSandbox: process.getuid?.() !== 0 })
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
