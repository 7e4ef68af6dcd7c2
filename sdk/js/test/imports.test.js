import assert from 'node:assert/strict'
import { readFile, readdir } from 'node:fs/promises'
import { test } from 'node:test'

// The queues of a page and of a server have different rules. Only calls/ knows both.
for (const [folder, forbidden] of [['pagequeue', 'batching'], ['batching', 'pagequeue']]) {
  test(`${folder}/ does not import ${forbidden}/`, async () => {
    const directory = new URL(`../src/${folder}/`, import.meta.url)
    for (const name of await readdir(directory)) {
      const source = await readFile(new URL(name, directory), 'utf8')
      assert.ok(!source.includes(`../${forbidden}/`), `${name} imports from ${forbidden}/`)
    }
  })
}
