// Queries and live queries of users with tokens and rules, on a real cluster.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { sign } from '../../../../examples/token.js'
import { TallyError, connect } from '../../src/index.js'
import { until } from '../fakenode.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'

/** @typedef {import('../../types/index.d.ts').Chat} Chat */

const SECRET = 'a secret of at least 32 characters'
const RULES = `
- {groups: ["live:*"], keys: [pollers], may: [contribute], max: 1, ttl: 6s}
- {groups: ["live:*"], may: [read, watch, contributors]}
- {groups: ["live:*"], keys: [viewers], may: [contribute], max: 1, ttl: 1m}
`

describe('queries', skipFor(missingForCluster()), () => {
  /** @type {Cluster} */
  let cluster
  /** @type {Chat} */
  let service
  before(async () => {
    cluster = await Cluster.prepare()
    const file = (/** @type {string} */ name, /** @type {string} */ content) => {
      writeFileSync(path.join(cluster.directory, name), content, { mode: 0o600 })
      return path.join(cluster.directory, name)
    }
    Object.assign(cluster.environment, {
      TALLY_IDENTITY: 'jwt',
      TALLY_JWT_SECRET_FILE: file('secret', SECRET),
      TALLY_USER_RULES_FILE: file('rules.yaml', RULES),
      TALLY_TOKEN: sign(SECRET, 'operator', 'admin'),
    })
    await cluster.run('up')
    service = connect(cluster.endpoints, { token: sign(SECRET, 'backend', 'service'), timeout: 30_000 })
  })
  after(async () => {
    await service?.destroy()
    cluster?.end()
  })

  /** @param {import('node:test').TestContext} t @param {string} user @returns {Chat} */
  function client(t, user, options = {}) {
    const tally = connect(cluster.endpoints, { token: sign(SECRET, user), timeout: 30_000, ...options })
    tally.setLogLevel(3)
    t.after(() => tally.destroy())
    return tally
  }

  test('every way to read a ranking selects a parent', async (t) => {
    const ann = client(t, 'ann')
    await service.declareRanking('threads', { prefix: 'live:t*:', key: 'score' })
    await service.batch([{ op: 'set', group: 'live:t1:a', key: 'score', value: 0 }, { op: 'set', group: 'live:t2:a', key: 'score', value: 5 }])
    const groups = (/** @type {{entries?: {group: string}[]}} */ { entries }) => entries?.map(({ group }) => group).join()
    const prefix = 'live:t1:'
    assert.equal(groups(await ann.ranking('threads', { prefix })), 'live:t1:a')
    const together = await Promise.all([prefix, 'live:t2:', 'live:t1', ''].map((prefix) => ann.ranking('threads', { prefix }).then(groups, (error) => error.reason)))
    assert.deepEqual(together, ['live:t1:a', 'live:t2:a', 'invalid_request', 'invalid_request'])

    /** @type {Record<string, string | undefined>} */
    const seen = {}
    ann.watchRanking('threads', (page) => { seen.watch = groups(page) }, { prefix })
    ann.live([{ ranking: 'threads', prefix }], ([page]) => { seen.live = groups(page) })
    await until(() => seen.watch === 'live:t1:a' && seen.live === 'live:t1:a')
    await service.set('live:t1:b', 'score', 1)
    await until(() => seen.watch === 'live:t1:b,live:t1:a' && seen.live === seen.watch)
  })

  test('each part has the result of its single read, or its error', async (t) => {
    const ann = client(t, 'ann')
    await service.declareRanking('top', { prefix: 'live:', key: 'gifts' })
    await service.contribute('live:1', 'gifts', { user: 'ann', value: 5 })
    await service.contribute('live:1', 'gifts', { user: 'bob', value: 2n ** 62n })
    const top = await ann.ranking('top') // waits until it is built
    const { revision, results: [group, givers, friends, ranking, secret] } = await ann.query([
      { group: 'live:1' }, { group: 'live:1', contributors: 'gifts' }, { group: 'live:1', contributors: 'gifts', users: ['ann', 'cy'] }, { ranking: 'top' }, { group: 'secret' },
    ], { user: 'ann' })
    assert.deepEqual([group.counters, group.contributions], [{ gifts: 2n ** 62n + 5n }, await ann.contributions('live:1')])
    assert.deepEqual(givers, { ...await ann.contributors('live:1', 'gifts'), revision })
    assert.deepEqual(friends.entries, [{ user: 'ann', value: 5, rank: 2 }])
    assert.deepEqual(ranking, { ...top, revision })
    assert.ok(secret.error instanceof TallyError)
    assert.deepEqual([secret.error.reason, secret.error.status], ['forbidden', 403])
  })

  test('a malformed query is refused as a whole', async (t) => {
    const ann = client(t, 'ann')
    const parts = [{ group: 'live:1' }, { group: 'live:1', ranking: 'top' }]
    await assert.rejects(ann.query(parts), { reason: 'invalid_request', operation: 1 })
    const error = await new Promise((failed) => ann.live(parts, () => {}, { failed }))
    assert.deepEqual([error.reason, error.operation], ['invalid_request', 1])
  })

  test('a live query reports an expired token, and continues after a login', async (t) => {
    const yesterday = t.mock.method(Date, 'now', () => new Date().getTime() - 86_397_000)
    const token = sign(SECRET, 'ann') // expires within three seconds
    yesterday.mock.restore()
    const ann = client(t, 'ann', { token })
    /** @type {unknown[]} */
    const heard = []
    ann.live([{ group: 'live:token' }], ([{ counters }]) => heard.push(counters?.likes), { failed: ({ reason }) => heard.push(reason) })
    await until(() => heard.includes('unauthenticated'))
    await service.increase('live:token', 'likes')
    await ann.login({ userID: 'ann', userSig: sign(SECRET, 'ann') })
    await until(() => heard.includes(1))
    assert.deepEqual(heard.slice(-2), ['unauthenticated', 1])
  })

  test('a viewer who ends the live query leaves long before the ttl, on a socket and on a stream', async (t) => {
    const group = 'live:left'
    let counted = 0
    client(t, 'host').live([{ group }], ([{ counters }]) => (counted = Number(counters?.viewers ?? 0)))
    const leaves = ['socket', 'stream'].map((watch) => client(t, watch, { watch }).live([{ group, present: 'viewers' }], () => {}))
    await until(() => counted === 2)
    for (const leave of leaves) leave()
    await until(() => counted === 0)
  })

  test('viewers who long-poll a busy room stay counted, at a round trip of 400 ms', async (t) => {
    const [group, viewers, ttlMs] = ['live:busy', 20, 6000]
    /** @type {typeof fetch} */
    const distant = async (url, init) => {
      await delay(200)
      return delay(200, await fetch(url, init))
    }
    for (let i = 0; i < viewers; i++) {
      client(t, `poller-${i}`, { watch: 'poll', fetch: distant }).live([{ group, present: 'pollers' }, { group }], () => {})
    }
    let counted = 0
    const like = async () => {
      const [, { pollers }] = await Promise.all([service.increase(group, 'likes'), service.get(group), delay(50)])
      counted = Number(pollers ?? 0)
    }
    while (counted < viewers) await like()
    for (const end = performance.now() + ttlMs + 1000; performance.now() < end;) {
      await like()
      assert.equal(counted, viewers)
    }
  })

  test('viewers count once and end on the final value, while the leader is killed', async (t) => {
    // Each form begins on each node, so some viewers lose theirs.
    const viewers = cluster.endpoints.flatMap((_, i) => ['stream', 'poll'].map((watch) => {
      const random = t.mock.method(Math, 'random', () => (i + 0.5) / 3)
      const tally = client(t, `viewer-${i}`, { watch })
      random.mock.restore()
      const seen = { likes: [0], viewers: 0, late: false }
      tally.live([{ group: 'live:2', present: 'viewers', ttl: '1m' }, { group: 'live:2' }, { ranking: 'late' }], ([, { counters }, late]) => {
        seen.likes.push(Number(counters?.likes ?? 0))
        Object.assign(seen, { viewers: counters?.viewers, late: !late.error })
      })
      return seen
    }))
    await until(() => viewers.every((seen) => seen.viewers === 3 && !seen.late))
    let killed
    for (let likes = 1; likes <= 60; likes++) {
      await service.increase('live:2', 'likes')
      if (likes === 20) killed = cluster.killLeader()
      if (likes === 50) await killed
    }
    await service.declareRanking('late', { prefix: 'live:', key: 'likes' })
    await until(() => viewers.every((seen) => seen.likes.at(-1) === 60 && seen.viewers === 3 && seen.late))
    for (const { likes } of viewers) assert.deepEqual(likes, [...likes].sort((a, b) => a - b))
  })
})
