// Timelines when nodes are slow or refuse. test/live/timeline.test.js has a real cluster.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../src/index.js'
import { FakeNode, json, problem, reset, until } from './fakenode.js'

/** @param {import('node:test').TestContext} t @param {FakeNode} node */
function client(t, node) {
  const tally = connect(node.url)
  tally.setLogLevel(4)
  t.after(() => tally.destroy())
  return tally
}

const noon = '2030-01-01T12:00:00.000Z'
const answer = json({
  group: 'a/b', revision: 9, since: noon, until: noon, stepMs: 60000, changeCount: 1,
  counters: { n: { start: null, peak: '5', points: [{ time: noon, value: '4', high: '5', added: '36893488147419103232', removed: '1' }] } },
  changes: [{ revision: 9, type: 'decrease', group: 'a/b', key: 'n', value: '4', delta: '1', contribution: '2', user: 'ann', timeMs: Date.parse(noon) },
    { revision: 8, type: 'set', group: 'a/b', key: 'n', value: '5', previous: '9223372036854775807', timeMs: Date.parse(noon) }],
})

test('a timeline is retried until a node sends it, and is decoded', async (t) => {
  const node = await FakeNode.start(t, [reset, json({}), answer])
  const time = new Date(noon)
  assert.deepEqual(await client(t, node).timeline('a/b', { since: time, until: '5m', step: '1m', keys: ['n', 'x&y', 'n'], changes: 1, types: ['set', 'decrease'] }), {
    group: 'a/b', revision: 9, since: time, until: time, stepMs: 60000, changeCount: 1,
    counters: { n: { start: null, peak: 5, points: [{ time, value: 4, high: 5, added: 2n ** 65n, removed: 1 }] } },
    changes: [{ revision: 9, type: 'decrease', group: 'a/b', key: 'n', value: 4, delta: 1, contribution: 2, user: 'ann', time },
      { revision: 8, type: 'set', group: 'a/b', key: 'n', value: 5, previous: 2n ** 63n - 1n, time }],
  })
  assert.equal(node.received[2].url, '/v1/groups/-/timeline?group=a%2Fb&since=2030-01-01T12%3A00%3A00.000Z&until=5m&step=1m&changes=1&int64=string&key=n&key=x%26y&type=set&type=decrease')
})

test('the error for an old range has the earliest time', async (t) => {
  const node = await FakeNode.start(t, [problem('position_too_old', { status: 410, earliest: noon })])
  await assert.rejects(client(t, node).timeline('g', { since: '9d' }), { reason: 'position_too_old', earliest: new Date(noon) })
})

test('wrong options of a timeline are not sent', async (t) => {
  const node = await FakeNode.start(t)
  for (const options of [undefined, '1h', {}, { since: 5 }, { since: new Date(NaN) }, { since: '1h', key: 'n' }, { since: '1h', keys: 'n' }, { since: '1h', keys: [] }, { since: '1h', types: 'set' }, { since: '1h', types: [] }]) {
    await assert.rejects(client(t, node).timeline('g', /** @type {any} */ (options)), { reason: 'invalid_request' })
  }
  assert.equal(node.received.length, 0)
})

test('timelines outlast the timeout of other calls, and do not hold them up', async (t) => {
  /** @type {(() => void)[]} */
  const waiting = []
  const node = await FakeNode.start(t, [], (request, response) => {
    if (request.url?.includes('/timeline')) waiting.push(() => answer(request, response))
  })
  const tally = connect(node.url, { timeout: 200, attemptTimeout: 100 })
  tally.setLogLevel(4)
  t.after(() => tally.destroy())
  const reports = Promise.all(Array.from({ length: 200 }, () => tally.timeline('a/b', { since: '1h' })))
  await until(() => waiting.length === 200)
  await assert.rejects(tally.get('g'), { reason: 'timeout' })
  waiting.forEach((respond) => respond())
  assert.equal((await reports).length, 200)
  assert.equal(waiting.length, 200)
})
