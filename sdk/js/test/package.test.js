// Tests the files of the package as users load them.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import vm from 'node:vm'
import { FakeNode, json } from './fakenode.js'
import { assertNames } from './names.js'

const increased = json({ group: 'g', revision: 1, counters: { a: '1' } })

/** @param {any} sdk @param {string} baseURL */
async function counts(sdk, baseURL) {
  for (const name of [sdk, sdk.TIM ?? sdk, sdk.TencentCloudChat ?? sdk]) {
    const { data } = await name.create({ SDKAppID: 1, baseURL }).increaseGroupCounter({ groupID: 'g', key: 'a', value: 1 })
    assert.equal(data.value, 1)
    assert.equal((await name.connect(baseURL).increase('g', 'a')).value, 1)
    assert.equal(name.EVENT.GROUP_COUNTER_UPDATED, 'onGroupCounterUpdated')
    assertNames(name)
  }
}

test('import', async (t) => {
  const node = await FakeNode.start(t, [], increased)
  const module = await import('tally-sdk')
  assert.deepEqual(Object.keys(module).sort(), ['TIM', 'TallyError', 'TencentCloudChat', 'connect', 'default'])
  for (const sdk of [module.default, module.TIM, module.TencentCloudChat]) await counts(sdk, node.url)
})

test('require', async (t) => {
  const node = await FakeNode.start(t, [], increased)
  await counts(createRequire(import.meta.url)('tally-sdk'), node.url)
})

test('require has all types', () => {
  const generated = execFileSync(process.execPath, ['commonjs.js'], { cwd: new URL('.', import.meta.url), encoding: 'utf8' })
  assert.equal(readFileSync(new URL('../types/require.d.cts', import.meta.url), 'utf8'), generated)
})

test('script', async (t) => {
  const node = await FakeNode.start(t, [], increased)
  const page = vm.createContext({ fetch, crypto, URL, AbortController, TextDecoder, setTimeout, clearTimeout, console })
  vm.runInContext(readFileSync(new URL('../dist/tally.js', import.meta.url), 'utf8'), page)
  assert.deepEqual(Object.keys(page).filter((name) => /tally|tim$|tencent/i.test(name)), ['TIM', 'TencentCloudChat'])
  await counts(page.TIM, node.url)
  await counts(page.TencentCloudChat, node.url)
})

test('the hooks are for client components, with import and require', async () => {
  for (const hooks of [await import('tally-sdk/react'), createRequire(import.meta.url)('tally-sdk/react')]) {
    assert.deepEqual(Object.keys(hooks).sort(), ['useContribution', 'useContributors', 'useCounter', 'useRanking'])
  }
  for (const file of ['tally.react.mjs', 'tally.react.cjs']) {
    assert.match(readFileSync(new URL(`../dist/${file}`, import.meta.url), 'utf8'), /^("use strict";\n)?"use client";/)
  }
})

test('nothing is needed at run time', () => {
  const { dependencies, peerDependencies, peerDependenciesMeta, optionalDependencies } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'))
  assert.deepEqual([dependencies, optionalDependencies], [undefined, undefined])
  assert.deepEqual([Object.keys(peerDependencies), peerDependenciesMeta], [['react'], { react: { optional: true } }])
  for (const file of ['tally.mjs', 'tally.cjs', 'tally.js']) {
    assert.doesNotMatch(readFileSync(new URL(`../dist/${file}`, import.meta.url), 'utf8'), /^import |\bfrom ["']|require\(["']/m)
  }
})

test('a package that is installed from git has the version of the next release, as the Python client does', () => {
  const read = (/** @type {string} */ name) => readFileSync(new URL(name, import.meta.url), 'utf8')
  const [, next] = /^version = "(.*)"$/m.exec(read('../../python/pyproject.toml')) ?? []
  assert.deepEqual(['../../../package.json', '../package-lock.json'].map((name) => JSON.parse(read(name)).version), [next, next])
})

test('the package at the root of the repository is the same', () => {
  const read = (/** @type {string} */ name) => JSON.parse(readFileSync(new URL(name, import.meta.url), 'utf8'))
  const { scripts, files, devDependencies, ...root } = read('../../../package.json')
  assert.deepEqual({ ...root, scripts, files, devDependencies }, { ...read('../package.json'), scripts, files, devDependencies })
  assert.deepEqual(devDependencies, { esbuild: read('../package-lock.json').packages['node_modules/esbuild'].version })
})
