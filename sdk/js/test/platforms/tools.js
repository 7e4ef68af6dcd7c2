// Builds programs with the real webpack 4, Vue and Babel.

import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import babel from '@babel/core'
import { compileScript, parse } from 'vue/compiler-sfc'
import webpack from 'webpack'

const here = fileURLToPath(new URL('.', import.meta.url))

/**
 * Bundles a project that has installed the package.
 *
 * @param {Record<string, string>} files by name; main.js is the entry
 * @param {'var' | 'commonjs2'} [libraryTarget]
 */
export async function bundle(files, libraryTarget = 'var') {
  const project = mkdtempSync(path.join(os.tmpdir(), 'tally-webpack-'))
  try {
    for (const name of ['package.json', 'dist']) {
      cpSync(path.join(here, '../..', name), path.join(project, 'node_modules/tally-sdk', name), { recursive: true })
    }
    for (const [name, code] of Object.entries(files)) writeFileSync(path.join(project, name), code)
    const stats = await promisify(webpack)({
      mode: 'production',
      context: project,
      entry: './main.js',
      output: { path: project, filename: 'bundle.js', libraryTarget },
      resolve: { modules: ['node_modules', path.join(here, 'node_modules')] },
      optimization: { minimize: false },
      performance: false,
    })
    assert.deepEqual([...stats.compilation.errors, ...stats.compilation.warnings].map(String), [])
    return readFileSync(path.join(project, 'bundle.js'), 'utf8')
  } finally {
    rmSync(project, { recursive: true })
  }
}

/** @param {string} source of a single-file component */
export function compileVue(source) {
  return compileScript(parse(source).descriptor, { id: 'component', inlineTemplate: true }).content
}

/**
 * @param {string} code
 * @returns {string} a CommonJS module
 */
export function toES5(code) {
  const presets = [['@babel/preset-env', { targets: 'android 4.4', modules: 'commonjs' }]]
  return babel.transformSync(code, { cwd: here, presets, compact: true }).code
}
