// Tests the copy of all groups with a prefix: groups come, change and go while they are listed,
// connections break anywhere, and nodes forget old events. TALLY_SEED repeats a schedule.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { connect } from '../src/index.js'
import { FakeNode, byTier, chanceOf, json, problem, seedsOf, silence, stream, until } from './fakenode.js'

const PREFIX = 'room:'

/** @param {number} revision */
const cursorOf = (revision) => `${revision}-5b1c22d9`

/** A node's groups and newest events. */
class Store {
  /** @type {Map<string, {counters: Record<string, string>, modRevision: number}>} */
  groups = new Map()
  /** @type {{revision: number, group: string, type: string, key: string, value?: string}[]} */
  events = []
  revision = 100
  /** @type {Set<() => void>} */
  waiting = new Set()
  /** @type {Set<import('node:http').ServerResponse>} */
  streams = new Set()
  /** How many watches came too late. */
  late = 0

  /**
   * Deletes a counter, or sets it to the new revision.
   *
   * @param {string} group
   * @param {string} key
   */
  change(group, key, deletes = false) {
    const value = deletes ? undefined : String(this.revision + 1)
    const counters = this.groups.get(group)?.counters ?? {}
    if (value === undefined && !(key in counters)) return
    const { [key]: _, ...others } = counters
    const after = value === undefined ? others : { ...counters, [key]: value }
    this.events.push({ revision: ++this.revision, group, type: value === undefined ? 'delete' : 'set', key, ...(value !== undefined && { value }) })
    if (Object.keys(after).length > 0) this.groups.set(group, { counters: after, modRevision: this.revision })
    else this.groups.delete(group)
    for (const wake of this.waiting) wake()
  }

  /** Ends all streams, and forgets the events after them. */
  forget() {
    for (const response of this.streams) response.destroy()
    this.streams.clear()
    this.waiting.clear()
    for (let i = 0; i < 5; i++) this.change(`${PREFIX}0`, 'a')
    this.events.splice(0, this.events.length - 3)
  }

  /** @param {string | null} after the last ID of the page before */
  page(after) {
    const left = [...this.groups].filter(([group]) => group.startsWith(PREFIX) && group > (after ?? '')).sort(([a], [b]) => (a < b ? -1 : 1))
    const groups = left.slice(0, 3).map(([group, { counters, modRevision }]) => ({ group, size: Object.keys(counters).length, modRevision, counters }))
    return { revision: this.revision, groups, ...(left.length > 3 && { next: groups[2].group }) }
  }
}

/**
 * Replies like a node, but breaks connections at random.
 *
 * @param {Store} store
 * @param {() => number} chance
 * @returns {import('./fakenode.js').Answer}
 */
function unreliable(store, chance) {
  return (request, response) => {
    const { pathname, searchParams } = new URL(request.url, 'http://node')
    if (chance() < 0.1) return response.destroy()
    if (pathname === '/v1/groups') {
      // The page is older than its reply.
      const page = JSON.stringify(store.page(searchParams.get('cursor')))
      return setTimeout(() => response.writeHead(200).end(page), chance() * 4)
    }
    if (!searchParams.has('cursor')) return response.writeHead(200).end(JSON.stringify({ cursor: cursorOf(store.revision), events: [] }))
    let position = Number.parseInt(searchParams.get('cursor') ?? '', 10)
    if (position < store.events[0].revision - 1) {
      store.late++
      return problem('position_too_old', { status: 410 })(request, response)
    }
    if (searchParams.has('wait')) {
      const events = store.events.filter(({ revision, group }) => revision > position && group.startsWith(PREFIX))
      return json({ cursor: cursorOf(store.revision), events })(request, response)
    }
    response.writeHead(200, { 'Content-Type': 'text/event-stream' })
    response.write('retry: 2\n\n')
    const more = () => {
      const events = store.events.filter(({ revision }) => revision > position)
      position = store.revision
      const reply = { cursor: cursorOf(position), events: events.filter(({ group }) => group.startsWith(PREFIX)) }
      response.write(`id: ${reply.cursor}\ndata: ${JSON.stringify(reply)}\n\n`)
      if (chance() < 0.03) response.destroy()
    }
    store.streams.add(response)
    response.on('close', () => {
      store.waiting.delete(more)
      store.streams.delete(response)
    })
    // The watch can be behind the list.
    setTimeout(() => {
      if (response.destroyed) return
      store.waiting.add(more)
      more()
    }, chance() * 20)
  }
}

const seeds = seedsOf(byTier(2, 8))
for (const seed of seeds) {
  test(`a copy equals the groups, TALLY_SEED=${seed}`, async (t) => {
    const chance = chanceOf(seed)
    const store = new Store()
    const node = await FakeNode.start(t, [], unreliable(store, chance))
    const tally = connect([node.url, `${node.url}/`])
    tally.setLogLevel(4)
    t.after(() => tally.destroy())
    const change = () => {
      const group = `${chance() < 0.1 ? 'hall' : PREFIX}${Math.floor(chance() * 20)}`
      store.change(group, 'ab'[Math.floor(chance() * 2)], chance() < 0.4)
    }
    for (let i = 0; i < 40; i++) change()

    /** @type {ReadonlyMap<string, object> | undefined} */
    let copy
    /** @type {Map<string, Record<string, unknown>>} built from the changes alone */
    const replica = new Map()
    let differs = false
    let newest = 0
    tally.watchPrefix(PREFIX, (groups, changes) => {
      if (!copy) for (const [group, counters] of groups) replica.set(group, { ...counters })
      copy = groups
      // Values are revisions, so each change is newer than all that the copy had.
      const before = newest
      for (const counters of groups.values()) newest = Math.max(newest, ...Object.values(counters).map(Number))
      for (const { group, key, value } of changes) {
        differs ||= value !== undefined && value <= before && replica.get(group)?.[key] !== undefined
        const { [key]: _, ...others } = replica.get(group) ?? {}
        replica.set(group, value === undefined ? others : { ...others, [key]: value })
        if (Object.keys(replica.get(group) ?? {}).length === 0) replica.delete(group)
      }
      differs ||= !isDeepStrictEqual(new Map(groups), replica)
    }, assert.fail)
    for (let i = 0; i < 400; i++) {
      change()
      if (i % 100 === 50) store.forget()
      if (chance() < 0.5) await new Promise((resolve) => setTimeout(resolve, chance() * 4))
    }
    store.change(`${PREFIX}last`, 'a')
    await until(() => copy?.has(`${PREFIX}last`) === true)
    const want = [...store.groups].filter(([group]) => group.startsWith(PREFIX)).map(([group, { counters }]) => [group, Object.fromEntries(Object.entries(counters).map(([key, value]) => [key, Number(value)]))])
    assert.deepEqual(new Map(copy), new Map(/** @type {any} */ (want)))
    assert.equal(differs, false)
    assert.ok(store.late > 0)
  })
}

test('a copy waits for deletes that only some pages show', async (t) => {
  // One batch deletes the groups a and b while the node reads the second page, so only a later list
  // has its revision.
  const pages = [{ revision: 100, groups: [{ group: 'a', size: 1, modRevision: 90, counters: { x: '1' } }], next: 'a' }, { revision: 100, groups: [] }, { revision: 101, groups: [] }]
  const deletes = { cursor: cursorOf(101), events: ['a', 'b'].map((group) => ({ revision: 101, type: 'delete', group, key: 'x' })) }
  const node = await FakeNode.start(t, [json({ cursor: cursorOf(100), events: [] })], (request, response) => {
    if (request.url.startsWith('/v1/groups')) json(pages.shift())(request, response)
    else if (request.url.includes('wait=')) json(deletes)(request, response)
    else stream()(request, response)
  })
  const tally = connect(node.url)
  t.after(() => tally.destroy())
  assert.deepEqual(await new Promise((resolve, reject) => tally.watchPrefix('', resolve, reject)), new Map())
})

test('a copy is made although a proxy fails at first', async (t) => {
  const proxy = (/** @type {number} */ status) => (/** @type {any} */ _, /** @type {any} */ response) => response.writeHead(status).end()
  const lists = [proxy(429)]
  const node = await FakeNode.start(t, [proxy(404), json({ cursor: cursorOf(100), events: [] })], (request, response) => {
    const answer = request.url.startsWith('/v1/groups') ? (lists.shift() ?? json({ revision: 100, groups: [] })) : stream()
    answer(request, response)
  })
  const tally = connect(node.url)
  t.after(() => tally.destroy())
  assert.deepEqual(await new Promise((resolve, reject) => tally.watchPrefix('', resolve, reject)), new Map())
})

for (const when of ['before', 'after']) {
  test(`a list continues with a new token, given ${when} the old one is refused`, async (t) => {
    let revision = 100
    const login = () => tally.login({ userID: 'ann', userSig: 'new' })
    const node = await FakeNode.start(t, [], async (request, response) => {
      const { url, headers } = request
      if (!url.startsWith('/v1/groups')) {
        if (!url.includes('cursor=')) return json({ cursor: cursorOf(revision), events: [] })(request, response)
        if (url.includes(cursorOf(200))) return stream()(request, response)
        await until(() => revision === 200)
        return problem('position_too_old', { status: 410 })(request, response)
      }
      if (revision === 100 || headers.authorization === 'Bearer new') return json({ revision, groups: [] })(request, response)
      if (when === 'before') await login()
      problem('unauthenticated', { status: 401 })(request, response)
    })
    const tally = connect(node.url, { token: 'old' })
    tally.setLogLevel(4)
    t.after(() => tally.destroy())
    const kickedOut = t.mock.fn(login)
    tally.on('kickedOut', kickedOut)
    await new Promise((resolve, reject) => tally.watchPrefix('', (groups) => (revision === 100 ? (revision = 200) : resolve(groups)), (error) => error.reason === 'unauthenticated' || reject(error)))
    assert.equal(kickedOut.mock.callCount(), when === 'before' ? 0 : 1)
  })
}

test('a truncated error does not end the watch', async (t) => {
  const node = await FakeNode.start(t, [
    (_, response) => response.writeHead(410, { 'Content-Type': 'application/problem+json' }).end('{"type":"urn:ta'),
    json({ cursor: cursorOf(100), events: [] }),
  ], (request, response) => (request.url.startsWith('/v1/groups') ? json({ revision: 100, groups: [] }) : stream())(request, response))
  const tally = connect(node.url)
  t.after(() => tally.destroy())
  assert.deepEqual(await new Promise((resolve, reject) => tally.watchPrefix('', resolve, reject)), new Map())
})

test('a prefix that is refused ends the watch with the reason', async (t) => {
  const node = await FakeNode.start(t, [], problem('forbidden', { status: 403 }))
  const tally = connect(node.url)
  const error = await new Promise((resolve) => tally.watchPrefix('', assert.fail, resolve))
  assert.equal(error.reason, 'forbidden')
  assert.equal(node.received.length, 1)
})

test('a watch of a prefix ends with its function, and with the client', async (t) => {
  const node = await FakeNode.start(t, [], silence)
  const tally = connect(node.url)
  let closed = 0
  node.otherwise = (_, response) => response.on('close', () => closed++)
  const stop = tally.watchPrefix('', assert.fail, assert.fail)
  tally.watchPrefix('', assert.fail, assert.fail)
  await until(() => node.received.length === 2)
  stop()
  await until(() => closed === 1)
  await tally.destroy()
  await until(() => closed === 2)
})
