// Responses that arrive slowly, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Simulation } from './simulation.js'

const GROUP = { group: 'g', revision: 1, counters: { 赞: '7' } }

/**
 * Returns a response that arrives byte by byte.
 *
 * @param {string} text
 * @param {number} totalMs
 * @param {number} [bytesMax] after so many, the node freezes
 */
function trickle(text, totalMs, bytesMax = Infinity) {
  const bytes = new TextEncoder().encode(text)
  let sent = 0
  return new Response(new ReadableStream({
    async pull(controller) {
      await new Promise((resolve) => sent < bytesMax && setTimeout(resolve, totalMs / bytes.length))
      controller.enqueue(bytes.slice(sent, sent + 1))
      sent++
      if (sent === bytes.length) controller.close()
    },
  }))
}

/**
 * Returns a response that names its length, and arrives in 100 pieces.
 *
 * @param {string} text
 * @param {(piece: number) => number} delayMs
 * @param {Record<string, string>} [headers]
 */
function inPieces(text, delayMs, headers = { 'Content-Length': '100000' }) {
  const bytes = Buffer.alloc(100_000, ' ')
  bytes.write(text)
  let piece = 0
  return new Response(new ReadableStream({
    async pull(controller) {
      await new Promise((resolve) => setTimeout(resolve, delayMs(piece)))
      controller.enqueue(bytes.subarray(1000 * piece, 1000 * (piece + 1)))
      piece++
      if (piece === 100) controller.close()
    },
  }), { headers })
}

/**
 * Reads a group. Only the first node answers as the test says.
 *
 * @param {import('node:test').TestContext} t
 * @param {(text: string) => object} respond
 * @param {object} [options]
 */
async function read(t, respond, options) {
  const cluster = new Simulation(t)
  const began = Date.now()
  let attempts = 0
  const fetch = async () => {
    attempts++
    return attempts === 1 ? respond(JSON.stringify(GROUP)) : Response.json(GROUP)
  }
  /** @type {unknown} */
  let result
  cluster.connect({ fetch, ...options }).get('g').then(({ 赞 }) => (result = 赞), ({ reason }) => (result = reason))
  await cluster.pass(60_000, () => result)
  return { result, attempts, seconds: Math.round((Date.now() - began) / 1000) }
}

test('a download that makes progress outlasts the time of an attempt', async (t) => {
  assert.deepEqual(await read(t, (text) => trickle(text, 12_000)), { result: 7, attempts: 1, seconds: 12 })
})

test('the timeout of the call ends a download', async (t) => {
  assert.deepEqual(await read(t, (text) => trickle(text, 30_000)), { result: 'timeout', attempts: 1, seconds: 15 })
})

for (const { name, pieces, firstMs, restMs, attempts, seconds } of [
  { name: 'is just in time is completed', pieces: 0, firstMs: 0, restMs: 140, attempts: 1, seconds: 14 },
  { name: 'shares its link at first is completed', pieces: 30, firstMs: 200, restMs: 100, attempts: 1, seconds: 13 },
  { name: 'pauses is completed', pieces: 1, firstMs: 3100, restMs: 100, attempts: 1, seconds: 13 },
  { name: 'is far too slow is left early', pieces: 0, firstMs: 0, restMs: 1000, attempts: 2, seconds: 5 },
  { name: 'is too slow is left in time', pieces: 0, firstMs: 0, restMs: 210, attempts: 2, seconds: 12 },
  { name: 'becomes slow is left in time', pieces: 40, firstMs: 0, restMs: 1000, attempts: 2, seconds: 12 },
]) {
  test(`a download that ${name}`, async (t) => {
    const got = await read(t, (text) => inPieces(text, (piece) => (piece < pieces ? firstMs : restMs)))
    assert.deepEqual(got, { result: 7, attempts, seconds })
  })
}

test('a slow node is left behind a proxy that compresses', async (t) => {
  const headers = { 'Content-Length': '5000', 'X-Tally-Length': '100000' }
  const got = await read(t, (text) => inPieces(text, () => 1000, headers))
  assert.deepEqual(got, { result: 7, attempts: 2, seconds: 5 })
})

test('an explicit attemptTimeout ends a download', async (t) => {
  const got = await read(t, (text) => trickle(text, 12_000), { attemptTimeout: 5000 })
  assert.deepEqual(got, { result: 7, attempts: 2, seconds: 5 })
})

test('a node that freezes during a download is left after the time of an attempt', async (t) => {
  assert.deepEqual(await read(t, (text) => trickle(text, 100, 10)), { result: 7, attempts: 2, seconds: 5 })
})

test('a custom fetch can replace the text of a response', async (t) => {
  const { ok, status, headers, body } = new Response('encrypted')
  const got = await read(t, (text) => ({ ok, status, headers, body, text: async () => text }))
  assert.deepEqual(got, { result: 7, attempts: 1, seconds: 0 })
})

test('a prefix is copied and followed, although each response takes 20 seconds', async (t) => {
  const cluster = new Simulation(t)
  /** @type {typeof cluster.fetch} */
  const fetch = async (url, init) => {
    const response = await cluster.fetch(url, init)
    return trickle(await response.text(), 20_000)
  }
  /** @type {unknown} */
  let shown
  cluster.connect({ fetch, watch: 'poll' }).watchPrefix('', (groups) => (shown = groups.get('g')?.n))
  assert.ok(await cluster.pass(120_000, () => shown === 1))
  cluster.increase()
  assert.ok(await cluster.pass(60_000, () => shown === 2))
})
