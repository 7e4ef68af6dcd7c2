// The changes of pages that are closed, offline or given to another user, in virtual time.
// test/live/pages.test.js has a real browser.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { timeOfUUIDv7 } from '../src/calls/uuidv7.js'
import { connect } from '../src/index.js'
import { byTier, chanceOf, seedsOf, tokenWith } from './fakenode.js'
import { inPages } from './page.js'
import { refusal, virtualTime } from './simulation.js'

/** @typedef {import('../types/index.d.ts').FetchInit} FetchInit */

const TRIP_MS = 100

/** A node that applies each key of a user once, and the pages of one browser. */
class Site {
  /** @type {string[]} such as 'ann contribute a' */
  applied = []
  /** @type {Map<string, () => Response>} */
  replies = new Map()
  /** @type {FetchInit[]} */
  changes = []
  online = true
  /** @type {((init: FetchInit) => Response | undefined) | undefined} */
  fault
  #guests = 0
  #t

  /** @param {import('node:test').TestContext} t */
  constructor(t) {
    this.#t = t
    this.pass = virtualTime(t)
    this.browser = inPages(t)
  }

  get stored() {
    return [...this.browser.items.keys()].filter((name) => name.startsWith('tally-change')).length
  }

  /** @param {import('../types/index.d.ts').ConnectOptions} [options] */
  open(options = { guest: true }) {
    const emit = this.browser.open()
    let closed = false
    const fetch = async (/** @type {string} */ url, /** @type {FetchInit} */ init) => {
      const trip = () => new Promise((resolve) => setTimeout(resolve, TRIP_MS))
      if (closed) return new Promise(() => {})
      await trip()
      if (!this.online) throw new TypeError('Failed to fetch')
      const response = this.#answer(url, init)
      await trip()
      if (!this.online) throw new TypeError('Failed to fetch')
      return closed ? new Promise(() => {}) : response
    }
    /** @type {import('../types/index.d.ts').Chat} */
    const tally = connect('http://a.test', { ...options, fetch })
    tally.setLogLevel(4)
    this.#t.after(() => tally.destroy())
    const close = (/** @type {boolean} */ properly = true) => {
      if (properly) emit('pagehide')
      closed = true
    }
    return { tally, emit, close }
  }

  /** @param {string} url @param {FetchInit} init */
  #answer(url, init) {
    const fault = this.fault?.(init)
    if (fault) return fault
    const { sub } = JSON.parse(Buffer.from(init.headers.Authorization?.split('.')[1] ?? 'e30', 'base64url').toString())
    if (url.endsWith('/v1/guests')) {
      const user = sub ?? `g${++this.#guests}`
      return Response.json({ user, token: tokenWith({ sub: user }) })
    }
    this.changes.push(init)
    const key = `${sub} ${init.headers['Idempotency-Key']}`
    if (!this.replies.has(key)) this.replies.set(key, this.#apply(sub, url, JSON.parse(init.body ?? '')))
    return /** @type {() => Response} */ (this.replies.get(key))()
  }

  /** @param {string} user @param {string} url @param {any} body */
  #apply(user, url, body) {
    /** @type {any[]} */
    const operations = body.operations ?? [{ ...body, op: 'increase', group: url.split('/')[5] }]
    const operation = operations.findIndex(({ group }) => group === 'full')
    if (operation >= 0) return () => Response.json({ type: 'urn:tally:error:out_of_bounds', code: 'out_of_bounds', status: 409, definite: true, revision: 1, operation }, { status: 409 })
    this.applied.push(...operations.map(({ op, group }) => `${user} ${op} ${group}`))
    const results = operations.map(({ op, group }) => (op === 'increase' || op === 'set' ? { group, counters: { n: '1' } } : { group, contributions: { n: { value: '1', counter: '1' } } }))
    return () => Response.json(body.operations ? { results } : results[0])
  }
}

/** Returns 'done', or the reason of the error. @param {Promise<unknown>} call */
const outcome = (call) => call.then(() => 'done', (error) => error.reason)
const as = (/** @type {string} */ sub, role = 'user') => ({ token: () => tokenWith({ sub, role }) })

for (const properly of [true, false]) {
  for (const ms of [0, 150, 250, 350, 450, 550]) {
    test(`changes count once if their page ${properly ? 'is closed' : 'crashes'} after ${ms} ms`, async (t) => {
      const site = new Site(t)
      const { tally, close } = site.open()
      void outcome(tally.increase('a', 'n'))
      void outcome(tally.contribute('b', 'n'))
      await site.pass(ms)
      void outcome(tally.withdraw('b', 'n'))
      void outcome(tally.increase('c', 'n'))
      await site.pass(1)
      close(properly)
      // The timers of a closed page never fire, but those of this one do.
      const items = new Map(site.browser.items)
      await tally.destroy()
      await site.pass(1)
      for (const [name, text] of items) site.browser.items.set(name, text)
      site.open()
      await site.pass(properly ? 2000 : 25_000)
      const byGroup = ['a', 'b', 'c'].flatMap((group) => site.applied.filter((text) => text.endsWith(group)))
      assert.deepEqual(byGroup.map((text) => text.replace(/^g\d /, '')), ['increase a', 'contribute b', 'withdraw b', 'increase c'])
      assert.deepEqual([site.stored, site.changes.every(({ keepalive }) => keepalive)], [0, true])
    })
  }
}

test('a change with an unknown outcome is sent when the network is back, and one that has failed is not', async (t) => {
  const site = new Site(t)
  const { tally, emit } = site.open(as('ann'))
  site.online = false
  const first = outcome(tally.increase('a', 'n'))
  await site.pass(1000)
  const second = outcome(tally.increase('b', 'n', { timeout: 5000 }))
  await site.pass(120_000)
  assert.deepEqual([await first, await second, site.stored], ['outcome_unknown', 'timeout', 1])
  site.online = true
  emit('online')
  await site.pass(4 * TRIP_MS)
  assert.deepEqual([site.applied, site.stored], [['ann increase a'], 0])
})

for (const afterMs of [10_000, 20_000]) {
  test(`a stored like does not undo its withdrawal after ${afterMs} ms`, async (t) => {
    const site = new Site(t)
    const { tally } = site.open(as('ann'))
    site.online = false
    void outcome(tally.contribute('a', 'n'))
    await site.pass(afterMs)
    const withdrawn = outcome(tally.withdraw('a', 'n'))
    await site.pass(7000)
    site.online = true
    await site.pass(60_000)
    assert.deepEqual([await withdrawn, site.applied.at(-1), site.stored], ['done', 'ann withdraw a', 0])
  })
}

test('a stored change is sent only as its user', async (t) => {
  const site = new Site(t)
  site.online = false
  for (const options of [as('ann'), { guest: true }]) {
    const { tally, close } = site.open(options)
    void outcome(tally.increase('a', 'n'))
    await site.pass(50)
    close()
  }
  await site.pass(TRIP_MS)
  site.online = true
  let user = 'bob'
  const { tally } = site.open({ guest: true, token: () => user && tokenWith({ sub: user }) })
  for (const [next, applied] of /** @type {const} */ ([['ann', []], ['', ['ann increase a']], ['', ['ann increase a', 'g1 increase a']]])) {
    await site.pass(2000)
    assert.deepEqual(site.applied, applied)
    user = next
    await tally.userChanged()
  }
})

test('a change that waits for a token is not sent as the next user', async (t) => {
  const site = new Site(t)
  let user = 'ann'
  const { tally } = site.open({ token: () => new Promise((resolve) => setTimeout(() => resolve(tokenWith({ sub: user })), 500)) })
  const change = outcome(tally.increase('a', 'n'))
  user = 'bob'
  void tally.userChanged()
  await site.pass(30_000)
  assert.deepEqual([await change, site.applied, tally.user], ['aborted', [], 'bob'])
  await assert.rejects(site.open({ token: 'fixed' }).tally.userChanged(), /call login/)
})

// The page no longer shows the last user's clicks, so it could not show that one has failed.
for (const [obstacle, tokenMs] of /** @type {const} */ ([['the rate limit', 0], ['a token', 500]])) {
  test(`a change that waits for ${obstacle} when its user signs out counts when they return`, async (t) => {
    const site = new Site(t)
    let user = 'ann'
    const { tally, emit } = site.open({ token: () => new Promise((resolve) => setTimeout(() => resolve(tokenWith({ sub: user })), tokenMs)) })
    await Promise.all([tally.userChanged(), site.pass(1000)])
    site.fault = () => refusal('rate_limited', 429, { 'Retry-After': '20' })
    emit('online') // the next call asks for a token
    const change = outcome(tally.contribute('a', 'n'))
    await site.pass(3 * TRIP_MS)
    site.fault = undefined
    user = 'bob'
    void tally.userChanged()
    await site.pass(10_000)
    void outcome(tally.contribute('a', 'n'))
    await site.pass(20_000)
    assert.deepEqual([await change, site.applied], ['outcome_unknown', ['bob contribute a']])

    user = 'ann'
    void tally.userChanged()
    await site.pass(2000)
    assert.deepEqual([site.applied, site.stored], [['bob contribute a', 'ann contribute a'], 0])
  })
}

test('a change is made as the user that its call finds signed in', async (t) => {
  const site = new Site(t)
  let user = ''
  const { tally } = site.open({ guest: true, token: () => user && tokenWith({ sub: user }) })
  await Promise.all([tally.increase('a', 'n'), site.pass(1000)])
  user = 'ann'
  await Promise.all([tally.increase('b', 'n'), site.pass(1000)])
  assert.deepEqual(site.applied, ['g1 increase a', 'ann increase b'])
})

test('only the changes of visitors are stored, 200 at most, and for a day', { skip: byTier('needs TEST_TIER=all', false) }, async (t) => {
  const site = new Site(t)
  site.online = false
  const [admin, nobody, ann] = [as('root', 'admin'), {}, as('ann')].map((options) => site.open(options))
  const end = new AbortController()
  for (const call of [
    admin.tally.increase('a', 'n'), nobody.tally.increase('a', 'n'), ann.tally.increase('a', 'n', { signal: end.signal }), ann.tally.set('a', 'n', 1),
    ann.tally.contribute('a', 'n', { ttl: '1m' }), ann.tally.increase('a', 'n', { hold: 'h', ttl: '1m' }), ann.tally.increase('a', 'n', { idempotencyKey: 'own' }),
  ]) void outcome(call)
  await site.pass(1000)
  end.abort()
  await site.pass(20_000)
  assert.equal(site.stored, 0)

  for (let i = 0; i < 210; i++) void outcome(ann.tally.increase('a', 'n'))
  assert.equal(site.stored, 200)
  ann.close()
  await site.pass(86_500_000)
  site.browser.items.set('tally-change corrupt', '{"id":')
  site.open(as('bob'))
  assert.equal(site.stored, 0)
})

test('after its key has expired, only the like of a guest is sent again', async (t) => {
  const site = new Site(t)
  site.online = false
  for (const options of [as('ann'), { guest: true }]) {
    const { tally, close } = site.open(options)
    void outcome(tally.contribute('a', 'n'))
    void outcome(tally.increase('b', 'n'))
    await site.pass(50)
    close()
  }
  await site.pass(3_600_000)
  const now = Date.now().toString(16).padStart(12, '0')
  site.fault = ({ headers }) => (headers['Idempotency-Key']?.replace('-', '') < now ? refusal('idempotency_key_expired', 400) : undefined)
  site.online = true
  site.open(as('ann'))
  site.open()
  await site.pass(5000)
  assert.deepEqual([site.applied, site.stored], [['g1 contribute a'], 0])
})

test('a later page knows that the clock is wrong, so its stored change has a valid key', async (t) => {
  const site = new Site(t)
  site.fault = ({ headers }) => {
    const serverTimeMs = Date.now() - 7_200_000
    if (timeOfUUIDv7(headers['Idempotency-Key']) < serverTimeMs + 60_000) return undefined
    return Response.json({ type: 'urn:tally:error:idempotency_key_expired', code: 'idempotency_key_expired', status: 400, definite: true, serverTimeMs }, { status: 400 })
  }
  void outcome(site.open(as('ann')).tally.increase('a', 'n'))
  await site.pass(1000)
  site.online = false
  const { tally, close } = site.open(as('ann'))
  void outcome(tally.increase('b', 'n'))
  await site.pass(1000)
  close()
  await site.pass(1000)
  site.online = true
  site.open(as('ann'))
  await site.pass(1000)
  assert.deepEqual(site.applied, ['ann increase a', 'ann increase b'])
})

test('a change that is refused does not take the others of its batch with it', async (t) => {
  const site = new Site(t)
  const { tally, close } = site.open(as('ann'))
  for (const group of ['a', 'full', 'b']) void outcome(tally.increase(group, 'n'))
  await site.pass(50)
  close()
  site.open(as('ann'))
  await site.pass(2000)
  assert.deepEqual([site.applied, site.stored], [['ann increase a', 'ann increase b'], 0])
})

test('keepalive stays within the room that browsers have for it', async (t) => {
  const site = new Site(t)
  const { tally } = site.open(as('ann'))
  for (let i = 0; i < 20; i++) void outcome(tally.increaseGroupCounter({ groupID: 'a', key: 'n'.repeat(1000), value: 1, timeout: 150 }))
  await site.pass(1000)
  assert.deepEqual([site.changes.slice(0, 20).filter(({ keepalive }) => keepalive).length, site.changes.length >= 20], [15, true])
  await tally.destroy()
})

test('a guest that the nodes refuse for a while comes back', async (t) => {
  const site = new Site(t)
  const { tally } = site.open()
  const change = async () => (await Promise.all([tally.increase('a', 'n'), site.pass(2000)]), tally.user)
  const refuse = (/** @type {string} */ sub) => (site.fault = ({ headers }) => (headers.Authorization === `Bearer ${tokenWith({ sub })}` ? refusal('unauthenticated', 401) : undefined))
  assert.equal(await change(), 'g1')
  refuse('g1')
  assert.equal(await change(), 'g2')
  refuse('g2')
  assert.equal(await change(), 'g1')
})

test('a visitor who only reads gets their guest back, and 3 refused guests are kept for 30 days', async (t) => {
  const site = new Site(t)
  const { tally } = site.open()
  const formers = () => JSON.parse(site.browser.items.get('tally-guest http://a.test') ?? '{}').formers?.map((/** @type {any} */ { user }) => user)
  const call = async (/** @type {Promise<unknown>} */ call) => (await Promise.all([outcome(call), site.pass(6000)]), tally.user)
  const refuseAll = () => (site.fault = ({ headers }) => (headers.Authorization ? refusal('unauthenticated', 401) : undefined))
  await call(tally.increase('a', 'n'))
  refuseAll()
  assert.equal(await call(tally.get('a', { timeout: 1000 })), undefined)
  site.fault = ({ method }) => (method === 'GET' ? refusal('forbidden', 403) : undefined)
  assert.equal(await call(tally.get('a')), 'g1')

  refuseAll()
  for (let i = 0; i < 4; i++) await call(tally.increase('a', 'n'))
  assert.deepEqual([formers().length, formers()[0]], [3, 'g1'])
  await site.pass(31 * 86_400_000)
  await call(tally.get('a', { timeout: 1000 }))
  assert.equal(formers(), undefined)
})

for (const seed of seedsOf(byTier(3, 20))) {
  test(`pages that are left and shown again count each change as they report it, TALLY_SEED=${seed}`, async (t) => {
    const chance = chanceOf(seed)
    const site = new Site(t)
    site.fault = () => (chance() < 0.2 ? refusal('rate_limited', 429, { 'Retry-After': '1' }) : undefined)
    const pages = [1, 2, 3].map(() => site.open(as('ann')))
    /** @type {Map<string, any>} the error of each group's change, or null */
    const errors = new Map()
    for (let step = 0; step < 100; step++) {
      const { tally, emit } = pages[Math.floor(chance() * pages.length)]
      const choice = chance()
      const group = chance() < 0.1 ? 'full' : `g${step}`
      if (choice < 0.6) tally.increase(group, 'n', { timeout: 200 + chance() * 5000 }).then(() => errors.set(group, null), (error) => errors.set(group, error))
      else if (choice < 0.7) site.online = chance() < 0.6
      else emit(choice < 0.8 ? 'pagehide' : choice < 0.9 ? 'pageshow' : 'storage')
      await site.pass(chance() * 300)
    }
    site.online = true
    for (const { emit } of pages) emit('pageshow')
    await site.pass(300_000)
    for (const [group, error] of errors) {
      const count = site.applied.filter((text) => text.endsWith(` ${group}`)).length
      assert.ok(error === null ? count === 1 : error.definite ? count === 0 : count <= 1, `${group} counts ${count} times after ${error}`)
    }
    assert.equal(site.stored, 0)
  })
}
