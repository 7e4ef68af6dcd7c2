// Builds programs with the real webpack 4, Metro, Vue and Babel.

import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import os from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import * as babel from '@babel/core'
import metro from 'metro'
import { compileScript, parse } from 'vue/compiler-sfc'
import webpack from 'webpack'

const here = fileURLToPath(new URL('.', import.meta.url))
const installed = path.join(here, 'node_modules')
const require = createRequire(import.meta.url)

/**
 * Builds a temporary project that has installed the package.
 *
 * @param {Record<string, string>} files by name
 * @param {(project: string) => Promise<string>} build
 */
async function inProject(files, build) {
  const project = realpathSync(mkdtempSync(path.join(os.tmpdir(), 'tally-app-')))
  try {
    for (const name of ['package.json', 'dist']) {
      cpSync(path.join(here, '../..', name), path.join(project, 'node_modules/tally-sdk', name), { recursive: true })
    }
    for (const [name, code] of Object.entries(files)) writeFileSync(path.join(project, name), code)
    return await build(project)
  } finally {
    rmSync(project, { recursive: true })
  }
}

/**
 * Bundles a project with webpack 4.
 *
 * @param {Record<string, string>} files by name; main.js is the entry
 * @param {'var' | 'commonjs2'} [libraryTarget]
 */
export function bundle(files, libraryTarget = 'var') {
  return inProject(files, async (project) => {
    const stats = await promisify(webpack)({
      mode: 'production',
      context: project,
      entry: './main.js',
      output: { path: project, filename: 'bundle.js', libraryTarget },
      resolve: { modules: ['node_modules', installed] },
      optimization: { minimize: false },
      performance: false,
    })
    assert.deepEqual([...stats.compilation.errors, ...stats.compilation.warnings].map(String), [])
    return readFileSync(path.join(project, 'bundle.js'), 'utf8')
  })
}

/**
 * Bundles a project as React Native does. Without Babel settings, its transformer takes its preset.
 *
 * @param {Record<string, string>} files by name; main.js is the entry
 */
export function bundleWithMetro(files) {
  return inProject({ 'package.json': '{}', ...files }, async (project) => {
    const config = await metro.loadConfig({ cwd: project }, {
      watchFolders: [path.join(installed, 'metro-runtime'), path.join(installed, '@babel/runtime')],
      resolver: { nodeModulesPaths: [installed], unstable_conditionNames: ['react-native'], useWatchman: false },
      transformer: { babelTransformerPath: require.resolve('@react-native/metro-babel-transformer') },
      cacheStores: ({ FileStore }) => [new FileStore({ root: path.join(installed, '.cache/metro') })],
      maxWorkers: 1,
      reporter: { update() {} },
    })
    const options = { entry: 'main.js', platform: 'android', dev: false, minify: false }
    const { code } = await metro.runBuild({ ...config, fileMapCacheDirectory: project }, options)
    return code
  })
}

/** @param {string} source of a single-file component */
export function compileVue(source) {
  return compileScript(parse(source).descriptor, { id: 'component', inlineTemplate: true, templateOptions: { compilerOptions: { isCustomElement: (tag) => tag.startsWith('tally-') } } }).content
}

/**
 * @param {string} code
 * @returns {string} a CommonJS module
 */
export function toES5(code) {
  const presets = [['@babel/preset-env', { targets: 'android 4.4', modules: 'commonjs' }]]
  return babel.transformSync(code, { cwd: here, presets, compact: true }).code
}
