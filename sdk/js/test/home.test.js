// A client whose endpoints lead to two clusters, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../src/index.js'
import { refusal, virtualTime } from './simulation.js'

/**
 * Returns a client of three nodes that has made a change in the cluster "old".
 *
 * @param {import('node:test').TestContext} t
 */
async function prepare(t, hosts = ['a', 'b', 'c'], probeMs = 0) {
  const pass = virtualTime(t)
  /** @type {Record<string, string | undefined>} the header of each node; undefined if it is down */
  const nodes = { a: 'old', b: 'old', c: 'old' }
  /** @type {string[]} the cluster of each change that was made */
  const applied = []
  const fetch = async (/** @type {string} */ url, /** @type {import('../types/index.d.ts').FetchInit} */ { method, headers }) => {
    if (probeMs > 0 && url.endsWith('/readyz')) await new Promise((resolve) => setTimeout(resolve, probeMs))
    const node = nodes[new URL(url).host]
    if (node === undefined) throw new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } })
    const wanted = headers['X-Tally-Cluster']
    const header = node.endsWith(` from ${wanted}`) ? node : node.split(' from ')[0]
    const [id] = header.split(';')
    if (wanted !== undefined && id === '') throw new TypeError('the preflight has failed')
    if (wanted !== undefined && wanted !== id) return refusal('wrong_cluster', 421, { 'X-Tally-Cluster': header })
    if (method === 'POST') applied.push(id)
    return Response.json({ group: 'g', counters: { n: '1', [id]: '1' } }, { headers: header ? { 'X-Tally-Cluster': header } : {} })
  }
  const tally = connect(hosts.map((host) => `http://${host}`), { fetch })
  tally.setLogLevel(4)
  t.after(() => tally.destroy())
  /** Returns the result of a call, or the reason of its error. @param {Promise<any>} call */
  const outcome = async (call) => (await Promise.all([call.catch((error) => `${error.reason} ${error.definite}`), pass(20_000)]))[0]
  const change = () => outcome(tally.increase('g', 'n'))
  await change()
  return { nodes, applied, change, read: () => outcome(tally.get('g')) }
}

test('a client neither changes nor reads another cluster', async (t) => {
  const { nodes, applied, change, read } = await prepare(t)
  for (const home of ['a', 'b', 'c', 'a']) {
    Object.assign(nodes, { a: 'other', b: 'other; restored from old', c: 'other', [home]: 'old' })
    assert.deepEqual([await change(), await read()], [{ value: 1 }, { n: 1, old: 1 }])
  }
  assert.deepEqual(applied, Array(5).fill('old'))
})

test('an outage does not move a client to another cluster', async (t) => {
  const { nodes, applied, change } = await prepare(t)
  for (const c of ['other', 'other; restored from third']) {
    Object.assign(nodes, { a: undefined, b: undefined, c })
    assert.equal(await change(), 'wrong_cluster true')
  }
  nodes.a = 'old'
  await change()
  assert.deepEqual(applied, ['old', 'old'])
})

for (const [what, after, hosts] of /** @type {[string, object, string[]?][]} */ ([
  ['a restore', { a: undefined, b: undefined, c: 'new; restored from old' }],
  ['a cluster that has taken all endpoints', { a: 'new', b: 'new', c: 'new' }],
  ['its only endpoint', { a: 'new' }, ['a']],
])) {
  test(`a client follows ${what}`, async (t) => {
    const { nodes, applied, change } = await prepare(t, hosts)
    Object.assign(nodes, after)
    assert.deepEqual([await change(), applied], [{ value: 1 }, ['old', 'new']])
  })
}

test('a client follows a restore even if its probes get no answer', async (t) => {
  const { nodes, applied, change } = await prepare(t, undefined, 60_000)
  Object.assign(nodes, { a: undefined, b: undefined, c: 'new; restored from old' })
  assert.deepEqual([await change(), applied], [{ value: 1 }, ['old', 'new']])
})

test('a client that only reads follows a restore, even if its probes are slow', async (t) => {
  const { nodes, read } = await prepare(t, undefined, 1500)
  Object.assign(nodes, { a: undefined, b: undefined, c: 'new; restored from old' })
  await read() // the move can take longer than a call
  assert.deepEqual(await read(), { n: 1, new: 1 })
})

test('a client continues with nodes that name no cluster', async (t) => {
  const { nodes, change } = await prepare(t)
  Object.assign(nodes, { a: '', b: '', c: '' })
  assert.deepEqual(await change(), { value: 1 })
})
