// Follows docs/using/tutorial.md, and reads the code of other pages.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { Cluster, root } from './cluster.js'

/**
 * Returns the code blocks of a page. Each has the headings above it, indexed by their levels.
 *
 * @param {string} page its path in the repository
 */
export function blocksIn(page) {
  /** @type {string[]} */
  let headings = []
  const blocks = []
  for (const [, level, heading, language, code] of readFileSync(path.join(root, page), 'utf8').matchAll(/^(#+) ([^\n]*)|^```(\w*)\n(.*?)^```/gms)) {
    if (level) {
      headings = headings.slice(0, level.length)
      headings[level.length] = heading
    } else {
      blocks.push({ headings, language, code })
    }
  }
  return blocks
}

/**
 * Returns the code in a language, below a heading or on the whole page. There must be some.
 *
 * @param {string} page its path in the repository
 * @param {string} language
 * @param {string} [heading]
 */
export function codeIn(page, language, heading) {
  const blocks = blocksIn(page).filter((block) => block.language === language && (!heading || block.headings.includes(heading)))
  if (blocks.length === 0) throw new Error(`${page} has no ${language} below ${heading ?? 'any heading'}`)
  return blocks.map((block) => block.code)
}

/**
 * Runs the page's commands that start a node and create the counter of post:1, on other ports.
 *
 * @param {import('node:test').TestContext} t
 * @param {string} [moreRules] lines to add to the page's rules
 */
export async function startManualsNode(t, moreRules = '') {
  const { endpoints: [url], environment } = await Cluster.prepare() // only for its ports
  const cwd = mkdtempSync(path.join(os.tmpdir(), 'tally-manual-'))
  const env = { ...Object.fromEntries(Object.entries(environment).filter(([name]) => !name.startsWith('TALLY_'))), PATH: `${cwd}${path.delimiter}${process.env.PATH}` }
  const run = async (/** @type {string} */ commands) => (await promisify(execFile)('bash', ['-euc', commands], { cwd, env })).stdout.trim()
  const [serve, create] = codeIn('docs/using/tutorial.md', 'sh').map((commands) =>
    commands.replace(':8001', `:${environment.TALLY_HTTP_PORT}`).replace(':9001', `:${environment.TALLY_PEER_PORT}`))
  await promisify(execFile)('go', ['build', '-o', cwd, './cmd/tally'], { cwd: root })

  const node = spawn('bash', ['-euc', serve.replace(/^END$/m, `${moreRules}END`).replace('tally serve', 'exec tally serve')], { cwd, env, stdio: 'ignore' })
  const ended = once(node, 'exit')
  process.once('exit', () => node.kill())
  t.after(async () => {
    node.kill()
    await ended
    rmSync(cwd, { recursive: true, force: true })
  })
  await run(`tally wait --writable --timeout 1m --endpoints ${url}`)
  return { url, run, token: await run(`{ ${create}} >/dev/null; echo "$TALLY_TOKEN"`) }
}
