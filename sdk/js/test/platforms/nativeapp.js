// A React Native app with every entry point of the package. Metro is slow, so it runs only once.

import { readFileSync } from 'node:fs'
import path from 'node:path'
import React from 'react'
import { oldEngine, reactNative } from './engine.js'
import { bundleWithMetro } from './tools.js'

const manifest = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))
export const ENTRY_POINTS = Object.keys(manifest.exports).map((entry) => path.posix.join(manifest.name, entry))

// Metro resolves an import and a require to different files.
const importers = ENTRY_POINTS.map((name, i) => [`import${i}.js`, `import * as all from '${name}'; export { all }`])
const loaders = ENTRY_POINTS.map((name, i) => `'${name}': { imported: () => require('./import${i}.js').all, required: () => require('${name}') }`)
const FILES = {
  ...Object.fromEntries(importers),
  // The hooks need the React that renders them.
  'node_modules/react.js': 'module.exports = global.React',
  'main.js': `const loaders = { ${loaders.join(', ')} }
    global.imported = (name) => loaders[name].imported()
    global.required = (name) => loaders[name].required()`,
}

/** @type {Promise<string> | undefined} */
let bundled

/**
 * Starts the app, and returns its globals. `imported(name)` and `required(name)` load an entry point.
 *
 * @param {object} [globals]
 */
export async function launchNativeApp(globals) {
  bundled ??= bundleWithMetro(FILES)
  return oldEngine({ ...reactNative(), React, ...globals }, await bundled)
}
