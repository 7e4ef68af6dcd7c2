// A real node, under rules, refuses a delayed request after the page has cancelled it.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { sign } from '../../../../examples/token.js'
import { connect } from '../../src/index.js'
import { inPages } from '../page.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'

const SECRET = 'a secret of at least 32 characters'
const RULES = `
- {groups: ["set*"], keys: [n], may: [read, set, delete], max: 10}
- {groups: ["up"], keys: [n], may: [read, increase, set], max: 10}
- {groups: ["down*"], keys: [n], may: [read, decrease, set], max: 10}
- {groups: ["like*"], keys: [n], may: [read, contribute], max: 10}
- {groups: ["hearts"], keys: [n], may: [read, contribute], additive: true, max: 5}
- {groups: ["best"], keys: [n], may: [read, contribute], keep: lowest, max: 1000}
`

/** @type {Record<string, [string, object, string]>} by group: the method that is delayed, its options, and the later method */
const CASES = {
  set: ['set', { value: 3 }, 'set'],
  'set/path': ['set', { value: 3 }, 'set'],
  'set-deleted': ['delete', {}, 'set'],
  up: ['increase', {}, 'set'],
  down: ['decrease', {}, 'set'],
  'down-negative': ['increase', { value: -2 }, 'set'],
  like: ['withdraw', {}, 'contribute'],
  'like-more': ['increaseContribution', {}, 'contribute'],
  best: ['contribute', { value: 3 }, 'contribute'],
}

test('a request that arrives after a later change has succeeded changes nothing', skipFor(missingForCluster()), async (t) => {
  const cluster = await Cluster.prepare()
  t.after(() => cluster.end())
  for (const [name, content] of Object.entries({ TALLY_JWT_SECRET_FILE: SECRET, TALLY_USER_RULES_FILE: RULES })) {
    cluster.environment[name] = path.join(cluster.directory, name)
    writeFileSync(path.join(cluster.directory, name), content, { mode: 0o600 })
  }
  Object.assign(cluster.environment, { TALLY_IDENTITY: 'jwt', TALLY_TOKEN: sign(SECRET, 'operator', 'admin') })
  await cluster.run('up', '--nodes', '1')
  inPages(t)

  for (const [i, [group, [op, options, later]]] of Object.entries(CASES).entries()) {
    const giveUp = new AbortController()
    /** @type {(() => Promise<Response>)[]} */
    const delayed = []
    const tally = /** @type {any} */ (connect(cluster.nodes.n1, {
      token: sign(SECRET, `user${i}`),
      timeout: 60_000,
      fetch(url, init) {
        if (delayed.length > 0) return fetch(url, init)
        delayed.push(() => fetch(url, { ...init, signal: undefined }))
        giveUp.abort()
        return new Promise(() => {})
      },
    }))
    t.after(() => tally.destroy())
    await assert.rejects(tally.batch([{ op, group, key: 'n', ...options }], { signal: giveUp.signal }), { reason: 'outcome_unknown' })
    await tally.batch([{ op: later, group, key: 'n', value: 7 }])
    const { code } = await (await delayed[0]()).json()
    assert.deepEqual([group, code, await tally.get(group)], [group, 'idempotency_key_reused', { n: 7 }])
  }

  // The batch is above the rule's max, and its first attempt is lost, so the page must cancel it before it splits it.
  let requests = 0
  const tally = connect(cluster.nodes.n1, {
    token: sign(SECRET, 'tapper'),
    timeout: 60_000,
    fetch: (url, init) => (init.body && requests++ === 0 ? Promise.reject(new TypeError('Failed to fetch')) : fetch(url, init)),
  })
  t.after(() => tally.destroy())
  await Promise.all(Array.from({ length: 20 }, () => tally.increaseContribution('hearts', 'n')))
  assert.deepEqual(await tally.get('hearts'), { n: 20 })
})
