// Opens a page in WebKit or Chromium without Playwright, which needs its own build of the first,
// and prevents prerendering in the second. Such a page runs its test by itself.

import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { args, executablePath } from './chromium.js'
import { freePorts, missingForCluster } from './cluster.js'

/** @typedef {(t: import('node:test').TestContext, url: string) => unknown} Open */

/** @param {string[]} programs */
export function missingOf(programs) {
  const missing = programs.find((name) => spawnSync('sh', ['-c', 'command -v "$0"', name]).status !== 0)
  return missing ? `${missing} is missing` : missingForCluster()
}

/** @type {Open} */
export function openInChromium(t, url) {
  const { home, start } = workspace(t)
  const asRoot = process.getuid?.() === 0 ? ['--no-sandbox'] : []
  start(executablePath, [...args, ...asRoot, '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1', `--user-data-dir=${home}`, url])
}

/** @type {Open} */
export async function openInWebKit(t, url) {
  const { start } = workspace(t)
  const screen = start('Xvfb', ['-displayfd', '1', '-nolisten', 'tcp'])
  const [display] = await once(screen.stdout, 'data')
  const port = await freePorts()
  start('WebKitWebDriver', ['--host=127.0.0.1', `--port=${port}`], { DISPLAY: `:${Number(display)}`, NO_AT_BRIDGE: '1' })

  const driver = `http://127.0.0.1:${port}`
  while (!(await fetch(`${driver}/status`).catch(() => false))) await pause(50, undefined, { signal: t.signal })
  const command = async (/** @type {string} */ route, /** @type {object} */ body) => {
    const response = await fetch(driver + route, { method: 'POST', body: JSON.stringify(body) })
    const { value } = await response.json()
    assert.ok(response.ok, value?.message)
    return value
  }
  const { sessionId } = await command('/session', { capabilities: { alwaysMatch: { pageLoadStrategy: 'none' } } })
  await command(`/session/${sessionId}/url`, { url })
}

/**
 * Returns a home directory, and a function that starts programs in it. All end with the test.
 *
 * @param {import('node:test').TestContext} t
 */
function workspace(t) {
  const home = mkdtempSync(path.join(os.tmpdir(), 'tally-browser-'))
  /** @type {import('node:child_process').ChildProcess[]} */
  const children = []
  const end = () => {
    for (const child of children.splice(0).reverse()) {
      // Xvfb must remove its socket. Browsers must not write to their home any more.
      const signal = child.spawnfile === 'Xvfb' ? 'SIGTERM' : 'SIGKILL'
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid, signal)
    }
    rmSync(home, { recursive: true, force: true, maxRetries: 10 })
  }
  process.once('exit', end)
  t.after(end)

  /** @type {(program: string, words: string[], more?: object) => import('node:child_process').ChildProcess} */
  const start = (program, words, more) => {
    const env = { PATH: process.env.PATH, HOME: home, LANG: 'C.UTF-8', DBUS_SESSION_BUS_ADDRESS: 'disabled:', ...more }
    const child = spawn(program, words, { env, detached: true, stdio: ['ignore', 'pipe', 'ignore'] })
    child.stdout.resume()
    children.push(child)
    return child
  }
  return { home, start }
}
