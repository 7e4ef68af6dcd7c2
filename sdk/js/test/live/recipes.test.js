// Runs the recipes of the manual with its rules. The comment after a console.log is its output.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { format } from 'node:util'
import { moveLikes } from '../../../../examples/move-likes.js'
import { sign } from '../../../../examples/token.js'
import { connect } from '../../src/index.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'
import { blocksIn } from './manual.js'

const blocks = ['docs/using/recipes.md', 'docs/using/contributions.md'].flatMap(blocksIn)
const codeOf = (/** @type {typeof blocks} */ list) => list.map((block) => block.code).join('')
const recipeOf = (/** @type {typeof blocks[number]} */ block) => block.headings.at(-1)

test('the recipes', skipFor(missingForCluster()), async (t) => {
  const cluster = await Cluster.prepare()
  t.after(() => cluster.end())
  const secret = 'a secret of at least 32 characters'
  const file = (/** @type {string} */ name, /** @type {string} */ content) => {
    writeFileSync(path.join(cluster.directory, name), content, { mode: 0o600 })
    return path.join(cluster.directory, name)
  }
  Object.assign(cluster.environment, {
    TALLY_IDENTITY: 'jwt',
    TALLY_JWT_SECRET_FILE: file('secret', secret),
    TALLY_GUEST_SECRET_FILE: file('guest-secret', `${secret}, for guests`),
    TALLY_USER_RULES_FILE: file('rules.yaml', codeOf(blocks.filter((block) => block.language === 'yaml'))),
    TALLY_TOKEN: sign(secret, 'operator', 'admin'),
  })
  await cluster.run('up', '--nodes', '1')

  const scripts = blocks.filter((block) => block.language === 'js')
  const recipes = new Set(scripts.map(recipeOf))
  assert.notEqual(recipes.size, 0)
  const requests = t.mock.method(globalThis, 'fetch').mock
  for (const recipe of recipes) {
    await t.test(recipe, async (t) => {
      const clients = [sign(secret, 'ann'), sign(secret, 'bob'), sign(secret, 'backend', 'service')].map((token) => connect(cluster.nodes.n1, { token }))
      t.after(() => Promise.all(clients.map((client) => client.destroy())))
      const code = codeOf(scripts.filter((block) => recipeOf(block) === recipe))
      /** @type {string[]} */
      const printed = []
      const console = { log: (/** @type {unknown[]} */ ...parts) => printed.push(format(...parts)) }
      await Function('ann', 'bob', 'service', 'console', 'url', 'serviceToken', `return (async () => {\n${code}})()`)(...clients, console, cluster.nodes.n1, sign(secret, 'backend', 'service'))
      assert.notEqual(printed.length, 0)
      assert.deepEqual(printed, [...code.matchAll(/^console\.log.* \/\/ (.*)$/gm)].map(([, output]) => output))
    })
  }

  await t.test('all keys are UUIDv7s, which a full table evicts without an alarm', () => {
    const keys = requests.calls.flatMap(({ arguments: [, init] }) => new Headers(init?.headers).get('Idempotency-Key') ?? [])
    assert.notEqual(keys.length, 0)
    for (const key of keys) assert.match(key, /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/)
  })

  await t.test('From guest to account', async (t) => {
    const url = cluster.nodes.n1
    const ann = connect(url, { token: sign(secret, 'ann') })
    const service = connect(url, { token: sign(secret, 'backend', 'service') })
    t.after(() => Promise.all([ann.destroy(), service.destroy()]))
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
})
