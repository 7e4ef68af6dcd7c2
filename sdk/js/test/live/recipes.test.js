// Runs each recipe of the manual as a reader would copy it: with its rules alone, on an empty cluster,
// and with a queue that delivers every write of the backend again. The comment after a console.log is
// its output.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { format } from 'node:util'
import { moveLikes } from '../../../../examples/move-likes.js'
import { sign } from '../../../../examples/token.js'
import { connect } from '../../src/index.js'
import { until } from '../fakenode.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'
import { blocksIn } from './manual.js'

/** @typedef {ReturnType<typeof blocksIn>} Blocks */

const SECRET = 'a secret of at least 32 characters'
const SERVICE_TOKEN = sign(SECRET, 'backend', 'service')
const UUID_V7 = /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/
const needsCluster = skipFor(missingForCluster())

const recipes = Map.groupBy(blocksIn('docs/using/recipes.md'), ({ headings }) => headings[2])
const leaderboards = Map.groupBy(blocksIn('docs/using/contributions.md').filter(({ headings }) => headings[2] === 'Recipes for leaderboards'), ({ headings }) => headings[3])
const room = recipes.get('A live room') ?? []
/** @type {(blocks: Blocks, language: string) => string[]} */
const codeOf = (blocks, language) => blocks.filter((block) => block.language === language).map(({ code }) => code)
/** @type {(...headings: string[]) => Blocks} returns the function send, and these sections of the room */
const sectionsOf = (...wanted) => room.filter(({ headings, language }) => (headings[3] ? wanted.includes(headings[3]) : language === 'js'))

/**
 * Starts a node with the rules of a recipe, and connects the clients that the manual names.
 *
 * @param {import('node:test').TestContext} t
 * @param {Blocks} recipe
 */
async function prepare(t, recipe) {
  const cluster = await Cluster.prepare()
  t.after(() => cluster.end())
  const file = (/** @type {string} */ name, /** @type {string} */ content) => {
    writeFileSync(path.join(cluster.directory, name), content, { mode: 0o600 })
    return path.join(cluster.directory, name)
  }
  const rules = codeOf(recipe, 'yaml').join('')
  Object.assign(cluster.environment, {
    TALLY_IDENTITY: 'jwt',
    TALLY_JWT_SECRET_FILE: file('secret', SECRET),
    TALLY_TOKEN: sign(SECRET, 'operator', 'admin'),
    ...(codeOf(recipe, 'sh').join('').includes('--ban-prefix ban:') && { TALLY_BAN_PREFIX: 'ban:' }),
    ...(rules && { TALLY_USER_RULES_FILE: file('rules.yaml', rules) }),
    ...(rules.includes('guests') && { TALLY_GUEST_SECRET_FILE: file('guest-secret', `${SECRET}, for guests`) }),
  })
  await cluster.run('up', '--nodes', '1')

  const url = cluster.nodes.n1
  const queue = new Queue(url)
  // The option guest works only in a browser. Without a rule for guests, the response has no token.
  const { token } = await (await fetch(`${url}/v1/guests`, { method: 'POST' })).json()
  const clients = {
    guest: connect(url, { token }),
    ann: connect(url, { token: sign(SECRET, 'ann') }),
    bob: connect(url, { token: sign(SECRET, 'bob') }),
    service: connect(url, { token: SERVICE_TOKEN, fetch: queue.fetch }),
  }
  t.after(() => Promise.all(Object.values(clients).map((client) => client.destroy())))
  return { url, queue, ...clients }
}

/** Delivers each write of the backend twice, and again later. A new delivery has no idempotency key in common. */
class Queue {
  /** @type {(() => Promise<Response>)[]} */
  #applied = []
  #url

  /** @param {string} url */
  constructor(url) {
    this.#url = url
  }

  /** @type {(url: string, init: any) => Promise<Response>} returns the error of a duplicate, which the recipe must handle */
  fetch = async (url, init) => {
    const first = await fetch(url, init)
    if (!first.ok || (init.method ?? 'GET') === 'GET' || url.includes('/v1/query')) return first
    const { 'Idempotency-Key': key, ...headers } = init.headers
    if (key) assert.match(key, UUID_V7, 'a full idempotency table evicts only UUIDv7s without an alarm')
    const body = init.body?.replaceAll(/"idempotencyKey":"[^"]*",|,"idempotencyKey":"[^"]*"/g, '')
    const deliver = () => fetch(url, { method: init.method, headers, body })
    this.#applied.push(deliver)
    const second = await deliver()
    return second.ok ? first : second
  }

  /** Delivers all earlier writes again, newest first, and checks that none changes a counter. */
  redeliver = async () => {
    const before = await this.#counters()
    for (const deliver of this.#applied.toReversed()) {
      const response = await deliver()
      assert.deepEqual(await this.#counters(), before, await response.text())
    }
  }

  async #counters() {
    const response = await fetch(`${this.#url}/v1/groups?counters=true`, { headers: { Authorization: `Bearer ${SERVICE_TOKEN}` } })
    /** @type {{groups: {group: string, counters: object}[]}} */
    const { groups } = await response.json()
    return groups.map(({ group, counters }) => ({ group, ...counters, viewers: 'come and go' }))
  }
}

/**
 * Runs the code of a recipe, compares what it prints, and returns the value of an expression after it.
 *
 * @param {Awaited<ReturnType<typeof prepare>>} setting
 * @param {Blocks} recipe
 */
async function run({ queue, ...setting }, recipe, result = 'undefined') {
  const code = codeOf(recipe, 'js').join('')
  /** @type {string[]} */
  const printed = []
  const console = { log: (/** @type {unknown[]} */ ...parts) => printed.push(format(...parts)), warn: assert.fail }
  // Some builds of Node.js have no Temporal.
  const names = { ...setting, console, Temporal: undefined, fetch: queue.fetch, serviceToken: SERVICE_TOKEN }
  const value = await Function(...Object.keys(names), `return (async () => {\n${code}\nreturn ${result}})()`)(...Object.values(names))
  assert.notEqual(printed.length, 0)
  assert.deepEqual(printed, [...code.matchAll(/^console\.log.* \/\/ (.*)$/gm)].map(([, output]) => output))
  await queue.redeliver()
  return value
}

for (const [name, recipe] of [...recipes, ...leaderboards, /** @type {const} */ (['A poll without a room', sectionsOf('Poll')])]) {
  if (codeOf(recipe, 'js').length > 0) test(name, needsCluster, async (t) => run(await prepare(t, recipe), recipe))
}

test('a room that is still open', needsCluster, async (t) => {
  const setting = await prepare(t, room)
  const recipe = room.slice(0, room.findIndex(({ headings }) => headings[3] === 'Ban a viewer'))
  const { send, openRoom, startBattle, stopBattle, cheer, giftOperations, rose, boardsAt, watch } =
    await run(setting, recipe, '{ send, openRoom, startBattle, stopBattle, cheer, giftOperations, rose, boardsAt, watch }')

  await t.test('a viewer who leaves and returns is one unique viewer', async () => {
    /** @type {Record<string, number>} */
    let shown = {}
    watch(setting.ann, 'room:1', (/** @type {typeof shown} */ counters) => (shown = counters))
    await until(() => shown.viewers === 1)
    watch(setting.guest, 'room:1', () => {})
    await until(() => shown.viewers === 2)
    assert.equal(shown.unique, 2)
  })

  await t.test('a viewer who waits for the opening is a unique viewer', async () => {
    /** @type {Record<string, number> | undefined} */
    let shown
    const leave = watch(setting.bob, 'room:2', (/** @type {typeof shown} */ counters) => (shown = counters))
    await until(() => shown !== undefined)
    await openRoom('room:2')
    await until(() => shown?.unique === 1)
    leave()
  })

  await t.test('a banned user sends no gifts', async () => {
    await send([{ op: 'set', group: 'wallet:eve', counters: { coins: 99 } }, { op: 'set', group: 'ban:eve', counters: { banned: 1 } }])
    assert.equal(await send(giftOperations({ ...rose, user: 'eve' })), 'condition_failed')
    await send([{ op: 'set', group: 'ban:eve', counters: { banned: 0 } }])
    assert.equal(await send(giftOperations({ ...rose, user: 'eve' })), 'done')
  })

  await t.test('an end that overtakes its start is final', async () => {
    await send([{ op: 'set', group: 'room:3', counters: { open: 0 } }])
    assert.deepEqual([await openRoom('room:3'), await setting.ann.get('room:3')], ['condition_failed', { open: 0 }])
    await stopBattle('battle:3')
    await startBattle({ battle: 'battle:3', endsAt: new Date(Date.now() + 300_000).toISOString() })
    assert.equal(await cheer('battle:3', 'red', { ...rose, id: 'overtaken', coins: 1 }), 'condition_failed')
  })

  await t.test('a start that arrives after its deadline opens no battle', async () => {
    await startBattle({ battle: 'battle:2', endsAt: new Date(Date.now() - 60_000).toISOString() })
    assert.equal(await cheer('battle:2', 'red', { ...rose, id: 'late', coins: 1 }), 'condition_failed')
  })

  await t.test('the IDs of gifts and refunds last as long as that of the opening', async () => {
    const remembered = async (/** @type {string} */ group, /** @type {string} */ id) => {
      const { message } = await setting.service.increase(group, 'coins', { value: 0, once: id }).then(() => assert.fail(id), (error) => error)
      return Date.parse(/until (\S+Z)/.exec(message)?.[1] ?? '')
    }
    const opening = await remembered('room:1', 'open')
    for (const id of ['payment:17', 'gift:tap-1', 'refund:tap-1']) assert.ok(await remembered('wallet:ann', id) >= opening, id)
  })

  await t.test('a report that misses the start of its stream fails', async () => {
    const late = { ...setting, room: 'room:1', openedAt: new Date() }
    await assert.rejects(run(late, sectionsOf("The host's report")), /the room opened earlier/)
  })

  await t.test('boards follow the local calendar', () => {
    const [summer, winter] = ['2030-10-27T00:30:00Z', '2030-10-27T01:30:00Z'].map((time) => boardsAt(time, 'Europe/Berlin'))
    assert.deepEqual([summer.hour, winter.hour, summer.day], ['board:2030-10-27T2+02:00', 'board:2030-10-27T2+01:00', winter.day])
    assert.equal(boardsAt('2030-12-31T12:00:00Z', 'Europe/Berlin').week, 'board:2031-W1')
    for (const [time, zone, names] of [
      ['2027-01-03T23:59:59Z', 'UTC', 'board:2027-01-03T23+00:00 board:2027-01-03 board:2026-W53'],
      ['2027-01-03T18:15:00Z', 'Asia/Kathmandu', 'board:2027-01-04T0+05:45 board:2027-01-04 board:2027-W1'],
      ['2030-01-07T03:00:00Z', 'America/St_Johns', 'board:2030-01-06T23-03:30 board:2030-01-06 board:2030-W1'],
    ]) assert.equal(Object.values(boardsAt(time, zone)).join(' '), names)
    for (const time of ['2030-01-06 17:30:00', 1893951000, null]) assert.throws(() => boardsAt(time, 'Asia/Shanghai'), /needs a time zone/)
    assert.throws(() => boardsAt('2030-01-06T17:30:00Z', undefined), /audience's time zone/)
  })
})

test('From guest to account', needsCluster, async (t) => {
  const { url, ann, service } = await prepare(t, recipes.get('From guest to account') ?? [])
  const guest = await (await fetch(`${url}/v1/guests`, { method: 'POST' })).json()
  const stories = ['story:1', 'story:2', 'story:3']
  for (const story of stories) await service.contribute(story, 'likes', { user: guest.user })
  await ann.contribute('story:2', 'likes') // earlier, on another device

  await moveLikes(service, url, guest.token, 'ann').next() // interrupted after the first like
  const moved = []
  for await (const group of moveLikes(service, url, guest.token, 'ann')) moved.push(group)
  assert.deepEqual(moved, ['story:2', 'story:3'])
  for (const story of stories) {
    const { likes } = await ann.contributions(story)
    assert.deepEqual([likes.value, likes.counter], [1, 1], story)
  }
})
