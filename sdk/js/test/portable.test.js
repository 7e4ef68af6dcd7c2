// Compares the replacements with the standard functions, on random input.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeBase64URL, encodeQuery } from '../src/portable.js'
import { chanceOf, seedsOf } from './fakenode.js'

const CHARACTERS = [...'aZ09-_ +&=%#?/;~\'"\0\né房😀', '\ud800', '\udfff']

for (const seed of seedsOf(3)) {
  test(`queries and base64url, seed ${seed}`, () => {
    const chance = chanceOf(seed)
    const below = (/** @type {number} */ limit) => Math.floor(chance() * limit)
    const text = () => Array.from({ length: below(20) }, () => CHARACTERS[below(CHARACTERS.length)]).join('')
    for (let i = 0; i < 500; i++) {
      const parameters = { [text()]: text(), limit: i }
      assert.deepEqual([...new URLSearchParams(encodeQuery(parameters))], [...new URLSearchParams(parameters)])

      const utf8 = Buffer.from(text())
      assert.equal(decodeBase64URL(utf8.toString('base64url') + '='.repeat(below(3))), utf8.toString())
      assert.equal(decodeBase64URL(utf8.toString('base64')), utf8.toString())

      // Bytes that are no UTF-8 leave the ASCII around them intact.
      const bytes = Buffer.from(Array.from({ length: below(20) }, () => below(256)))
      assert.deepEqual(decodeBase64URL(bytes.toString('base64url')).match(/\p{ASCII}/gu), bytes.toString().match(/\p{ASCII}/gu))
    }
  })
}
