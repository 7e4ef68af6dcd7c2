// Builds dist/ in the current directory: the client for import, require, <script>, old bundlers and mini
// programs, and the React hooks, with their types. The package at the root of the repository, which npm
// installs from git, uses this too.

import { build } from 'esbuild'
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

// No keepNames: it makes static class blocks, which React Native refuses. The sources set the public names.
const common = { bundle: true, target: 'es2022', logLevel: 'warning', charset: 'utf8' }
const source = (/** @type {string} */ name) => fileURLToPath(new URL(name, import.meta.url))
const hooks = { ...common, entryPoints: [source('src/react/index.js')], external: ['react'] }
const hookTypes = (await readFile(source('types/react.d.ts'), 'utf8')).replace("'./index.d.ts'", "'./tally.mjs'")

/** @type {import('esbuild').Plugin} */
const replacePlatform = {
  name: 'platform of mini programs',
  setup: ({ onResolve }) => onResolve({ filter: /\/platform\.js$/ }, () => ({ path: source('src/miniprogram/platform.js') })),
}
const miniProgram = { ...common, target: 'es2017', minify: true, plugins: [replacePlatform] }

await mkdir('dist', { recursive: true })
await Promise.all([
  build({ ...common, entryPoints: [source('src/index.js')], format: 'esm', outfile: 'dist/tally.mjs' }),
  build({ ...common, entryPoints: [source('src/require.cjs')], format: 'cjs', outfile: 'dist/tally.cjs' }),
  build({ ...common, entryPoints: [source('src/script.js')], format: 'iife', minify: true, outfile: 'dist/tally.js' }),
  // webpack 4 ignores "exports" in package.json, takes "module", and parses no newer syntax.
  build({ ...common, entryPoints: [source('src/index.js')], format: 'esm', target: 'es2019', outfile: 'dist/tally.es2019.mjs' }),
  build({ ...miniProgram, entryPoints: [source('src/require.cjs')], format: 'cjs', outfile: 'dist/miniprogram.js' }),
  build({ ...miniProgram, entryPoints: [source('src/index.js')], format: 'esm', outfile: 'dist/miniprogram.mjs' }),
  build({ ...hooks, format: 'esm', outfile: 'dist/tally.react.mjs' }),
  build({ ...hooks, format: 'cjs', outfile: 'dist/tally.react.cjs' }),
  writeFile('dist/tally.react.d.mts', hookTypes),
  writeFile('dist/tally.react.d.cts', hookTypes.replace("'./tally.mjs'", "'./tally.mjs' with { 'resolution-mode': 'import' }")),
  cp(source('types/index.d.ts'), 'dist/tally.d.mts'),
  cp(source('types/require.d.cts'), 'dist/tally.d.cts'),
  cp(source('types/script.d.ts'), 'dist/tally.d.ts'),
])

// npm always packs the README beside package.json, which in the repository is the server's. It sets
// this variable only while it prepares its own temporary clone, so a checkout is never changed.
if (process.env._PACOTE_NO_PREPARE_ && resolve('README.md') !== source('README.md')) await cp(source('README.md'), 'README.md')
