// Builds and runs the Next.js app of docs/using/javascript.md, with each version that has a lock file here.

import assert from 'node:assert/strict'
import { execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import readline from 'node:readline'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { connect } from '../../src/index.js'
import { launch, missingForBrowser } from '../live/chromium.js'
import { root, skipFor } from '../live/cluster.js'
import { codeIn, startManualsNode } from '../live/manual.js'

const NEXT = 'node_modules/next/dist/bin/next'

const FILES = {
  ...Object.fromEntries(codeIn('docs/using/javascript.md', 'jsx', 'Next.js').map((code) => [code.slice('// '.length, code.indexOf('\n')), code])),
  'app/layout.js': 'export default function Layout({ children }) { return <html><body>{children}</body></html> }',
  // The client combines these reads into a query.
  'app/many/page.js': `import { tally } from '../tally'
    export default async function Page() {
      const groups = await Promise.all(['post:1', 'post:2'].map((group) => tally.get(group)))
      return <p>{'♥ ' + groups[0].likes}</p>
    }`,
  'app/static/page.js': `import { Like } from '../like'
    export default function Page() { return <Like post="post:1" /> }`,
}

// The same app with Cache Components, changed as the manual says.
const WITH_CACHE_COMPONENTS = {
  ...Object.fromEntries(Object.entries(FILES).map(([name, code]) =>
    [name, code.replace('export default async function Page() {', "import { connection } from 'next/server'\n$&\nawait connection()")])),
  'app/loading.js': 'export default function Loading() { return null }',
  'next.config.mjs': 'export default { cacheComponents: true, partialPrefetching: true }',
}

test('Next.js shows current values', skipFor(missingForBrowser()), async (t) => {
  const node = await startManualsNode(t)
  const service = connect(node.url, { token: node.token })
  t.after(() => service.destroy())
  const browser = await launch()
  t.after(() => browser.close())

  const env = { ...process.env, NEXT_TELEMETRY_DISABLED: '1', NEXT_IGNORE_INCORRECT_LOCKFILE: '1', NEXT_PUBLIC_TALLY_URL: node.url, NO_COLOR: '1' }
  const [old, current] = await Promise.all([install('14'), install('16')])

  for (const [name, cwd, files] of /** @type {const} */ ([['14', old, FILES], ['16', current, FILES], ['16 with Cache Components', current, WITH_CACHE_COMPONENTS]])) {
    await t.test(name, async (t) => {
      for (const [name, code] of Object.entries(files)) {
        mkdirSync(path.dirname(path.join(cwd, name)), { recursive: true })
        writeFileSync(path.join(cwd, name), code)
      }
      const { stdout } = await promisify(execFile)(process.execPath, [NEXT, 'build'], { cwd, env })
      for (const route of [/[ƒ◐] \/\s/, /[ƒ◐] \/many/, /○ \/static/]) assert.match(stdout, route) // only ○ is static

      const server = spawn(process.execPath, [NEXT, 'start', '--hostname', '127.0.0.1', '--port', '0'], { cwd, env, stdio: ['ignore', 'pipe', 'inherit'] })
      const ended = once(server, 'exit')
      process.once('exit', () => server.kill('SIGKILL'))
      t.after(() => server.kill('SIGKILL') && ended)
      let port
      for await (const line of readline.createInterface({ input: server.stdout })) {
        port ??= /127\.0\.0\.1:(\d+)/.exec(line)?.[1]
        if (line.includes('Ready')) break
      }

      for (const likes of [41, 42]) {
        await service.set('post:1', 'likes', likes)
        for (const page of ['', 'many']) assert.match(await (await fetch(`http://127.0.0.1:${port}/${page}`)).text(), RegExp(`>♥ ${likes}<`))
      }

      const page = await browser.newPage()
      t.after(() => page.close())
      page.on('pageerror', (error) => assert.fail(error)) // also those of hydration
      await page.goto(`http://localhost:${port}/`)
      await service.increase('post:1', 'likes')
      await page.getByText('♥ 43').click()
      await new Promise((resolve, reject) => t.after(service.watch('post:1', ({ likes }) => likes === 44 && resolve(likes), reject)))
      await page.goto(`http://localhost:${port}/static`)
      await page.getByRole('button', { name: '♥ 44', pressed: true }).waitFor()
    })
  }
})

/**
 * Installs a version of Next.js and the client in a temporary directory, and returns that.
 *
 * @param {string} version
 */
async function install(version) {
  const cwd = mkdtempSync(path.join(os.tmpdir(), 'tally-next-'))
  process.once('exit', () => execFileSync('rm', ['-rf', cwd]))
  cpSync(path.join(root, 'sdk/js/test/next', version), cwd, { recursive: true })
  await promisify(execFile)('npm', ['ci', '--prefer-offline', '--no-audit', '--no-fund'], { cwd })
  for (const name of ['package.json', 'dist']) cpSync(path.join(root, 'sdk/js', name), path.join(cwd, 'node_modules/tally-sdk', name), { recursive: true })
  return cwd
}
