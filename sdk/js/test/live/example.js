// Runs an example as its README says.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import readline from 'node:readline'
import { root } from './cluster.js'

/**
 * @param {'live' | 'blog' | 'chat'} name
 * @param {...string} options of start.js
 */
export async function startExample(name, ...options) {
  const environment = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('TALLY_')))
  const directory = mkdtempSync(path.join(os.tmpdir(), 'tally-test-')) // in which the example keeps its nodes
  const child = spawn(process.execPath, [`examples/${name}/start.js`, '--port=0', ...options], { cwd: root, env: { ...environment, TMPDIR: directory }, stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(child, 'exit').finally(() => rmSync(directory, { recursive: true, force: true }))
  process.once('exit', () => child.kill())
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))
  const lines = readline.createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const printed = async (/** @type {RegExp} */ pattern, /** @type {string[]} */ seen = []) => {
    for (let line = await lines.next(); !line.done; line = await lines.next()) {
      seen.push(line.value)
      const found = pattern.exec(line.value)
      if (found) return found[0]
    }
    throw new Error(`the example has ended without printing ${pattern}`)
  }
  const endpoints = (await printed(/(?<=^The nodes: ).*/)).split(' ')
  const adminToken = name === 'live' ? await printed(/^eyJ\S+/) : undefined
  const url = await printed(/(?<=^Open )\S+/)
  return {
    url,
    endpoints,
    adminToken,
    killLeader() {
      child.stdin.write('\n')
      return printed(/The leader n\d was killed/)
    },
    restartLeader() {
      child.stdin.write('\n')
      return printed(/All nodes run/)
    },
    /**
     * Returns the output of a command of the live example.
     *
     * @param {'end' | 'open' | `ban ${string}` | `unban ${string}`} command
     */
    async type(command) {
      child.stdin.write(`${command}\n`)
      /** @type {string[]} */
      const output = []
      await printed(/^(The streams|The ban|Banned) /, output)
      return output.join('\n')
    },
    /** Suspends the nodes, which must all be running, and returns the function that resumes them. */
    freeze() {
      const nodes = globSync(`${directory}/tally-example-*/n?/pid`).map((file) => Number(readFileSync(file, 'utf8')))
      assert.equal(nodes.length, 3)
      for (const pid of nodes) process.kill(pid, 'SIGSTOP')
      return () => {
        for (const pid of nodes.splice(0)) process.kill(pid, 'SIGCONT')
      }
    },
    stop() {
      child.kill('SIGINT')
      return ended
    },
    /**
     * @param {import('playwright-core').Page} page
     * @param {string} name
     */
    async join(page, name) {
      await page.goto(url)
      await page.getByLabel('Your name').fill(name)
      await page.keyboard.press('Enter')
    },
  }
}
