// Changes that wait for the rate limit or share a batch, and batch() itself.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../src/index.js'
import { FakeNode, json, problem, silence, until } from './fakenode.js'

/** @typedef {import('./fakenode.js').Answer} Answer */

const limited = (retryAfter = 0) => problem('rate_limited', { status: 429, retryAfter, errorCode: 2996 })
const range = (/** @type {number} */ length) => [...Array(length).keys()]

/**
 * Starts a node that increases the counter n of groups, each batch once and all or none. The client
 * combines changes from the start, as in a page.
 *
 * @param {import('node:test').TestContext} t
 */
async function start(t, { operationsMax = 20, amountMax = Infinity } = {}) {
  /** @type {Record<string, number>} */
  let values = {}
  /** @type {Map<unknown, Answer>} */
  const answers = new Map()
  /** @param {any[]} operations @param {boolean} batch @returns {Answer} */
  const apply = (operations, batch) => {
    if (operations.length > operationsMax) return problem('body_too_large', { status: 413 })
    const draft = { ...values }
    const results = []
    for (const [operation, { group, counters, max = Infinity }] of operations.entries()) {
      const at = batch && { operation }
      draft[group] = (draft[group] ?? 0) + Number(counters.n)
      if (group === 'secret' || draft[group] - (values[group] ?? 0) > amountMax) return problem('forbidden', { status: 403, ...at })
      if (group === 'closed') return problem('group_closed', { status: 409, revision: 1, ...at })
      if (draft[group] > max) return problem('out_of_bounds', { status: 409, revision: 1, value: String(draft[group] - Number(counters.n)), ...at })
      results.push({ group, counters: { n: String(draft[group]) } })
    }
    values = draft
    return json(batch ? { results } : results[0])
  }
  /** @type {Answer} */
  const counting = (request, response) => {
    const { url, body, headers: { 'idempotency-key': key } } = request
    if (!answers.has(key)) answers.set(key, apply(body.operations ?? [{ ...body, group: url.split('/')[3] }], 'operations' in body))
    answers.get(key)?.(request, response)
  }
  const node = await FakeNode.start(t, [], counting)
  const tally = connect(node.url, { token: 'token', guest: true, attemptTimeout: 15_000 })
  t.after(() => tally.destroy())
  /** @type {Answer} applies the change, and does not answer */
  const mute = (request) => counting(request, /** @type {any} */ ({ writeHead: () => ({ end() {} }) }))
  return { node, tally, mute, values: () => values, sizes: () => node.received.map(({ body }) => body.operations?.length ?? 1) }
}

/** @param {Promise<{value: unknown}>[]} calls */
const outcomes = (calls) => Promise.all(calls.map((call) => call.then(({ value }) => value, ({ reason }) => reason)))

test('changes of one moment share batches, in their order', async (t) => {
  const { tally, sizes } = await start(t)
  assert.deepEqual(await outcomes(range(50).map(() => tally.increase('g', 'n'))), range(50).map((i) => i + 1))
  assert.deepEqual(sizes(), [20, 20, 10])
})

test('outside a page, changes share a batch only after the limit was reached', async (t) => {
  const { node, values, sizes } = await start(t)
  const tally = connect(node.url, { userID: 'ann' })
  await outcomes(range(3).map(() => tally.increase('g', 'n')))
  node.script.push(limited(), limited())
  assert.deepEqual(await tally.increase('g', 'n'), { value: 4 })
  await outcomes(range(3).map(() => tally.increase('g', 'n')))
  assert.deepEqual([sizes(), values()], [[1, 1, 1, 1, 1, 1, 3], { g: 7 }])
})

test('a change that waits for the limit ends with a definite error, and is never sent again', async (t) => {
  const { node, tally, sizes } = await start(t)
  node.script.push(limited(60))
  const end = new AbortController()
  const [late, aborted, destroyed] = [{ timeout: 2000 }, { signal: end.signal }, {}].map((options) => tally.increase('g', 'n', options))
  await assert.rejects(late, { reason: 'rate_limited', code: 2996, definite: true })
  end.abort()
  await assert.rejects(aborted, { reason: 'aborted', definite: true })
  void tally.destroy()
  await assert.rejects(destroyed, { reason: 'not_ready', definite: true })
  assert.deepEqual(sizes(), [3])
})

test('each change has the result that it would have alone', async (t) => {
  const { tally, values } = await start(t)
  const calls = ['a', 'secret', 'seats', 'seats', 'seats', 'b'].map((group) => tally.increase(group, 'n', { max: 2 }))
  assert.deepEqual(await outcomes(calls), [1, 'forbidden', 1, 2, 'out_of_bounds', 1])
  await assert.rejects(calls[4], (/** @type {any} */ error) => error.value === 2 && error.definite && !('operation' in error))
  assert.deepEqual(values(), { a: 1, seats: 2, b: 1 })
})

for (const limits of [{ operationsMax: 3 }, { amountMax: 10 }, { amountMax: 1 }]) {
  test(`batches are split for nodes with ${JSON.stringify(limits)}`, async (t) => {
    const { tally } = await start(t, limits)
    assert.deepEqual(await outcomes(range(30).map(() => tally.increase('g', 'n'))), range(30).map((i) => i + 1))
  })
}

test('the taps in a closed group are refused together, and are not sent again', async (t) => {
  const { tally, sizes } = await start(t)
  const calls = ['a', 'closed', 'closed', 'a', 'closed'].map((group) => tally.increase(group, 'n'))
  assert.deepEqual(await outcomes(calls), [1, 'group_closed', 'group_closed', 2, 'group_closed'])
  assert.deepEqual(sizes(), [5, 2])
})

test('a ban fails the whole batch, which is not split', async (t) => {
  const { node, tally, sizes } = await start(t)
  node.script.push(problem('banned', { status: 403, revision: 1 }))
  const errors = await Promise.all(['a', 'b', 'a', 'c'].map((group) => tally.increase(group, 'n').catch((error) => error)))
  assert.deepEqual(errors.map(({ reason, definite, operation }) => [reason, definite, operation]), Array(4).fill(['banned', true, undefined]))
  assert.deepEqual(sizes(), [4])
})

test('a change that leaves its batch has an unknown outcome, and its key settles it', async (t) => {
  const { node, tally, mute, values } = await start(t)
  node.script.push(mute)
  const end = new AbortController()
  const [stays, leaves] = [tally.increase('a', 'n'), tally.increase('b', 'n', { value: 5, signal: end.signal })]
  await until(() => node.received.length === 1)
  end.abort()
  const { reason, definite, idempotencyKey } = await leaves.catch((error) => error)
  assert.deepEqual([reason, definite, await stays], ['outcome_unknown', false, { value: 1 }])

  await assert.rejects(tally.increase('b', 'n', { idempotencyKey }), { reason: 'idempotency_key_reused' })
  await assert.rejects(connect(node.url).increase('b', 'n', { value: 5, idempotencyKey }), { reason: 'idempotency_key_expired', definite: false })
  assert.deepEqual(await tally.increase('b', 'n', { value: 5, idempotencyKey }), { value: 5 })
  assert.deepEqual([values(), node.keys], [{ a: 1, b: 5 }, Array(3).fill(node.keys[0])])
})

test('another user cannot repeat a batch', async (t) => {
  const { node, tally, mute } = await start(t)
  node.script.push(mute)
  const end = new AbortController()
  const sent = ['a', 'b'].map((group) => tally.increase(group, 'n', { signal: end.signal }).catch((error) => error))
  await until(() => node.received.length === 1)
  end.abort()
  const [{ idempotencyKey }] = await Promise.all(sent)
  await tally.login({ userID: 'bob', userSig: 'other' })
  await assert.rejects(tally.increase('a', 'n', { idempotencyKey }), { reason: 'idempotency_key_expired', definite: false })
  assert.equal(node.received.length, 1)
})

test('the key of a batch that was refused says that nothing was changed', async (t) => {
  const { node, tally, values } = await start(t)
  node.script.push(silence)
  const end = new AbortController()
  const calls = ['a', 'b'].map((group, i) => ({ group, max: 1 - i }))
  const sent = calls.map(({ group, max }) => tally.increase(group, 'n', { max, signal: end.signal }).catch((error) => error))
  await until(() => node.received.length === 1)
  end.abort()
  const errors = await Promise.all(sent)
  assert.deepEqual(await outcomes(calls.map(({ group, max }, i) => tally.increase(group, 'n', { max, idempotencyKey: errors[i].idempotencyKey }))), ['aborted', 'out_of_bounds'])
  assert.deepEqual(values(), {})
})

test('a change that ends while no node can apply its batch is left out', async (t) => {
  const { node, tally, values } = await start(t)
  node.script.push(problem('no_leader', { status: 503, retryAfter: 5 }))
  assert.deepEqual(await outcomes([tally.increase('a', 'n'), tally.increase('b', 'n', { timeout: 2000 })]), [1, 'no_leader'])
  assert.deepEqual(values(), { a: 1 })
})

test('the calls of the original SDK neither wait nor share a batch', async (t) => {
  const { node, tally, sizes } = await start(t)
  node.otherwise = limited()
  await Promise.all(range(2).map(() => assert.rejects(tally.increaseGroupCounter({ groupID: 'g', key: 'n', value: 1 }), { code: 2996 })))
  assert.deepEqual(sizes(), [1, 1])
})

test('mistakes in a batch are not sent, and name their operation', async (t) => {
  const { node, tally } = await start(t)
  const good = { op: 'increase', group: 'g', key: 'n' }
  for (const [reason, wrong] of [
    ['invalid_request', null], ['invalid_request', { ...good, op: 'toString' }], ['invalid_group', { ...good, group: undefined }], ['invalid_key', { op: 'delete', group: 'g' }],
    ['invalid_value', { ...good, op: 'set' }], ['invalid_user', { ...good, op: 'contribute' }], ['invalid_request', { op: 'confirmHold', group: 'g', hold: 'h', counters: undefined }],
  ]) {
    await assert.rejects(tally.batch(/** @type {any} */ ([good, wrong])), { reason, operation: 1, definite: true })
  }
  assert.equal(node.received.length, 0)
})
