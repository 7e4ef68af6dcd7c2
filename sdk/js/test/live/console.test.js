// Uses the page at /console/ in a real browser, with real clusters.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import net from 'node:net'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import axe from 'axe-core'
import { connect } from '../../src/index.js'
import { launch, missingForBrowser } from './chromium.js'
import { Cluster, skipFor } from './cluster.js'
import { answer, newPage, noneIsPending, routeChanges, signIn, token } from './console.js'

describe('the console', skipFor(missingForBrowser()), () => {
  /** @type {import('playwright-core').Browser} */
  let browser
  before(async () => void (browser = await launch()))
  after(() => browser?.close())

  /**
   * Opens the console of a node.
   *
   * @param {import('node:test').TestContext} t
   * @param {string} url
   */
  async function open(t, url) {
    const page = await newPage(t, browser)
    await page.goto(`${url}/console/`)
    return page
  }

  describe('with tokens', () => {
    /** @type {Cluster} */
    let cluster
    /** @type {import('../../types/index.d.ts').Chat} */
    let tally
    const secret = 'a secret of at least 32 characters'
    const admin = token({ role: 'admin' }, secret)
    before(async () => {
      cluster = await Cluster.prepare()
      const file = path.join(cluster.directory, 'secret')
      writeFileSync(file, secret, { mode: 0o600 })
      const rules = path.join(cluster.directory, 'rules.yaml')
      writeFileSync(rules, '- {groups: ["room:*"], may: [read, watch, increase], max: 1}', { mode: 0o600 })
      Object.assign(cluster.environment, { TALLY_IDENTITY: 'jwt', TALLY_JWT_SECRET_FILE: file, TALLY_USER_RULES_FILE: rules, TALLY_TOKEN: admin, TALLY_CORS_ORIGIN: '', TALLY_BACKUP_TO: path.join(cluster.directory, 'archive') })
      await cluster.run('up')
      tally = connect(cluster.endpoints, { token: admin })
    })
    after(async () => {
      await tally?.destroy()
      cluster?.end()
    })

    test('links to a member that was added after the page had loaded, if no other answers', async (t) => {
      const page = await browser.newPage()
      t.after(() => page.close())
      const added = cluster.nodes.n2.replace('127.0.0.1', 'localhost') // the policy lacks this origin
      await page.route('**/members.json', (route) => route.fulfill({ json: { members: [added] } }))
      await page.goto(`${cluster.nodes.n1}/console/`)
      await signIn(page, admin)
      await page.locator('#dashboard').waitFor()
      await page.route(/readyz|livez/, (route) => route.abort())
      assert.equal(await page.getByRole('link', { name: 'Open its console' }).getAttribute('href'), `${added}/console/`)
      await page.unroute(/readyz|livez/)
      await page.locator('#connection.ready').waitFor()
    })

    test('asks for a token, and changes counters by keyboard', async (t) => {
      const page = await open(t, cluster.nodes.n1)
      await page.getByText('tally token --secret-file').waitFor()
      await signIn(page, token({ role: 'admin' }, 'another secret of 32 characters or so'))
      await page.getByText('do not accept this token').waitFor()
      await signIn(page, admin)
      for (const id of ['n1', 'n2', 'n3']) await page.getByRole('row', { name: id }).waitFor()

      const group = '<img src=x onerror=alert(1)>'
      await page.getByRole('searchbox').fill(group)
      await page.getByText('Press Enter to create it').waitFor()
      await page.keyboard.press('Enter')
      await page.getByRole('heading', { name: group }).waitFor()
      await page.getByLabel('Counter', { exact: true }).fill('<b>likes</b>')
      await page.getByLabel('Value').fill('41')
      await page.getByLabel('Expires after').fill('2h')
      await page.keyboard.press('Enter')
      assert.equal(await answer(page), `Set <b>likes</b> to 41 in ${group}?\nThe counter then expires after 2h.`)
      await page.getByText('expires in').waitFor()
      await page.getByRole('button', { name: 'Increase' }).press('Enter')
      await answer(page)
      await page.locator('#counters output', { hasText: '42' }).waitFor()
      assert.deepEqual(await tally.get(group), { '<b>likes</b>': 42 })
      assert.equal(await page.locator('main img, #group b b, #group h3 b').count(), 0)

      await tally.increase(group, '<b>likes</b>', { value: 3, hold: 'order', ttl: '1h' })
      await page.getByRole('button', { name: 'Release order' }).click()
      await answer(page)
      await page.locator('#counters output', { hasText: '42' }).waitFor()

      await page.getByRole('button', { name: 'Sign out' }).click()
      await signIn(page, token({ groups: ['room:*'] }, secret))
      await page.getByText('does not list these groups').waitFor()
      assert.equal(await page.locator('#groups li').count(), 0)

      await page.reload()
      await page.getByLabel('Token').waitFor() // the token was nowhere but in memory
    })

    test('starts in any language, and passes axe-core', async (t) => {
      await tally.contribute('axe:1', 'likes', { user: 'ann' })
      await tally.declareRanking('axe', { prefix: 'axe:', key: 'likes' })
      t.after(async () => {
        await tally.deleteRanking('axe')
        await tally.delete('axe:1', 'likes')
      })
      const page = await open(t, cluster.nodes.n1)
      await page.addInitScript(() => Object.defineProperty(navigator, 'language', { value: 'C' }))
      await page.reload()
      await page.evaluate(axe.source)
      const audit = async (/** @type {string} */ selector) => {
        await page.locator(selector).first().waitFor()
        for (const [colorScheme, width] of /** @type {const} */ ([['dark', 360], ['light', 1280]])) {
          await page.emulateMedia({ colorScheme })
          await page.setViewportSize({ width, height: 800 })
          /** @type {import('axe-core').Result[]} */
          const violations = await page.evaluate("axe.run({ resultTypes: ['violations'] }).then(({ violations }) => violations)")
          assert.deepEqual(violations.map(({ id, nodes }) => `${id}, ${colorScheme}: ${nodes[0].html}`), [])
        }
      }
      await audit('#sign-in')
      await signIn(page, admin)
      await audit('.leader .badge')
      await page.locator('#rankings a', { hasText: 'axe' }).click()
      await audit('#ranking li')
      await page.locator('#ranking li a').click()
      await page.locator('#contributors li').waitFor()
      await audit('#timeline tbody tr')
      await page.getByRole('button', { name: 'Delete likes' }).click()
      await audit('dialog .main[aria-disabled=false]')
    })

    test('says that a shortened token is not valid', async (t) => {
      const page = await open(t, cluster.nodes.n1)
      await signIn(page, `${admin.slice(0, 20)}…`)
      await page.getByText('the token is not a string of printable ASCII characters').waitFor()
      await signIn(page, admin)
      await page.getByRole('row', { name: 'n1' }).waitFor()
    })

    test('hides what a token does not allow', async (t) => {
      await tally.set('room:1', 'likes', 5)
      const page = await open(t, cluster.nodes.n2)
      await signIn(page, token({ groups: ['room:*'], may: ['read', 'watch', 'increase'] }, secret))
      await page.getByText('does not list these groups').waitFor()
      await page.getByText('Signed in as ann').waitFor()
      await page.getByText(/does not show the cluster: .*limited to the groups room:\*\. It may only read, watch, increase/).waitFor()
      await page.getByRole('searchbox').fill('room:1')
      await page.keyboard.press('Enter')
      await page.getByRole('button', { name: 'Increase likes' }).click()
      await answer(page)
      await page.locator('#counters output', { hasText: '6' }).waitFor()
      assert.deepEqual(await page.locator('#group .buttons button:visible, #edit option, .admin:visible').allTextContents(), ['+', 'Edit', 'Increase by'])
      await page.locator('#timeline').waitFor({ state: 'hidden' })
    })

    test('pages through 12,000 groups, and shows the most active and the figures of the nodes', async (t) => {
      for (let first = 10_000; first < 22_000; first += 1000) {
        await tally.batchGroupCounters({ operations: Array.from({ length: 1000 }, (_, i) => ({ op: 'set', groupID: `!${first + i}`, counters: { a: i } })) })
      }
      await tally.batchGroupCounters({ operations: Array.from({ length: 50 }, () => ({ op: 'increase', groupID: '!21234', counters: { a: 1 } })) })
      const page = await open(t, cluster.nodes.n3)
      await signIn(page, admin)
      const groups = page.locator('#groups')
      const first = (/** @type {string} */ id) => groups.locator('li:first-child', { hasText: id }).waitFor()
      await first('!10000')
      await groups.getByRole('button', { name: 'Next page' }).click()
      await first('!10010')
      await groups.getByRole('button', { name: 'Previous page' }).click()
      await first('!10000')
      await page.getByRole('searchbox').fill('!2199')
      await first('!21990')
      await groups.getByRole('button', { name: 'Next page' }).waitFor({ state: 'hidden' })

      await page.locator('#active li:first-child', { hasText: '!21234' }).waitFor()
      await page.locator('#total', { hasText: /12,00\d/ }).waitFor()
      await page.locator('#memory', { hasText: /^Data size.*iB0% of \d+ ?.iB/ }).waitFor()
      await page.locator('#memory').click()
      await page.locator('#usage', { hasText: /iB in 12,00\d groups/ }).waitFor()
      await page.locator('#usage tr', { hasText: '(others)' }).waitFor()
      await page.locator('#cluster td[data-label=Data]', { hasText: /iB$/ }).first().waitFor()
      await page.locator('#viewers', { hasText: /^Viewers\d+/ }).waitFor()
      await page.locator('#disk', { hasText: /iBon n\d/ }).waitFor()
      await page.locator('#archive', { hasText: /(up to date|\d s behind)up to revision \d+/ }).waitFor()
      await page.locator('#latency', { hasText: /\d m?s HTTP/ }).waitFor()
      await page.locator('#cluster td[data-label="Round trip"]', { hasText: /\d ms/ }).first().waitFor()
      assert.doesNotMatch((await page.locator('#cluster td:is([data-label=Version], [data-label=Level])').allTextContents()).join(), /–/)
    })

    test('shows the busiest callers', async (t) => {
      const name = '<img src=x onerror=alert(1)>'
      const headers = { authorization: `Bearer ${token({ sub: name, role: 'service' }, secret)}`, 'content-type': 'application/json' }
      const operations = Array.from({ length: 1000 }, () => ({ op: 'increase', group: 'flood', counters: { a: 1 }, max: 0 }))
      const response = await fetch(`${cluster.nodes.n2}/v1/batch`, { method: 'POST', headers, body: JSON.stringify({ operations }) })
      assert.equal((await response.json()).code, 'out_of_bounds')
      const page = await open(t, cluster.nodes.n1)
      await signIn(page, admin)
      await page.locator('#callers tr', { hasText: name }).filter({ hasText: /service1,000[\d.]+ m?s1,000out_of_bounds$/ }).waitFor()
    })

    test('shows rankings and contributors', async (t) => {
      const users = ['<i>ann</i>', 'bob', 'cy', 'di', 'ed', 'flo']
      await tally.batchGroupCounters({ operations: users.map((user, i) => ({ op: 'contribute', groupID: 'live:a', user, counters: { gifts: 60 - 10 * i } })) })
      await tally.set('live:a', 'claps', 1)
      await tally.contribute('live:a', '..', { user: 'bob' })
      await tally.set('live:b', 'gifts', 2n ** 63n - 1n)
      await tally.declareRanking('richest', { prefix: 'live:', key: 'gifts' })
      const page = await open(t, cluster.nodes.n2)
      await signIn(page, admin)
      await page.getByRole('link', { name: 'richest' }).click()
      await page.getByText('2 groups, with a sum of 9,223,372,036,854,776,017').waitFor()
      assert.deepEqual(await page.locator('#ranking li > *').allTextContents(), ['1', 'live:b', '9,223,372,036,854,775,807', '2', 'live:a', '210'])
      await page.locator('#ranking').getByRole('link', { name: 'live:a' }).click()
      await page.getByRole('button', { name: 'gifts', exact: true }).click()
      await page.getByText('6 contributors').waitFor()
      assert.deepEqual(await page.locator('#contributors li:first-child > *').allTextContents(), ['1', '<i>ann</i>', '60'])
      await page.locator('#contributors').getByRole('button', { name: 'Next page' }).click()
      await page.locator('#contributors li', { hasText: '6flo10' }).waitFor()
      await page.getByRole('button', { name: '..', exact: true }).click()
      await page.locator('#contributors li', { hasText: '1bob1' }).waitFor()
    })

    test('asks for the parent of a ranking that has parents', async (t) => {
      for (const [group, score] of /** @type {const} */ ([['reply:1:a', 0], ['reply:1:b', 4], ['reply:2:a', 9]])) await tally.set(group, 'score', score)
      await tally.declareRanking('replies', { prefix: 'reply:*:', key: 'score' })
      t.after(() => tally.deleteRanking('replies'))
      const page = await open(t, cluster.nodes.n2)
      await signIn(page, admin)
      await page.getByRole('link', { name: 'replies' }).click()
      await page.getByText('ranks each parent separately').waitFor()
      await page.getByLabel('Parent to show').fill('reply:1:')
      await page.locator('#ranking').getByText('2 groups', { exact: true }).waitFor()
      assert.deepEqual(await page.locator('#ranking li > *').allTextContents(), ['1', 'reply:1:b', '4', '2', 'reply:1:a', '0'])
    })

    test('warns before it sets a counter that has contributors', async (t) => {
      await tally.contribute('poll:1', 'yes', { user: 'ann' })
      const page = await open(t, cluster.nodes.n1)
      await page.goto(`${cluster.nodes.n1}/console/#poll%3A1`)
      await signIn(page, admin)
      const set = async (/** @type {string} */ value, /** @type {'confirm' | 'cancel'} */ how) => {
        await page.getByLabel('Counter', { exact: true }).fill('yes')
        await page.getByLabel('Value').fill(value)
        await page.keyboard.press('Enter')
        assert.match(await answer(page, how), /has 1 contributor\./)
      }
      /** @type {(string | null)[]} */
      const changes = []
      page.on('request', (request) => request.method() === 'GET' || changes.push(request.postData()))
      await set('555', 'cancel')
      await set('777', 'confirm')
      await page.locator('#counters output', { hasText: '777' }).waitFor()
      assert.doesNotMatch(changes.join(), /"555"/)
      assert.match(changes.join(), /"777"/)
    })

    test('shows whole IDs', async (t) => {
      const group = 'minutes:live:aurora:2030-01-01T09:10:with-an-ending-that-matters'
      await tally.set(group, 'likes', 1)
      const page = await open(t, cluster.nodes.n1)
      await signIn(page, admin)
      await page.getByRole('searchbox').fill('minutes:')
      const id = page.locator('#groups b', { hasText: group })
      assert.equal(await id.evaluate((b) => b.scrollWidth - b.clientWidth), 0)
    })

    test('marks its figures as stale while no node answers', async (t) => {
      const page = await open(t, cluster.nodes.n1)
      await signIn(page, admin)
      await page.locator('#health', { hasText: '3 of 3 up' }).waitFor()
      await page.route('**', (route) => route.abort())
      await page.locator('.stale #findings .critical', { hasText: 'all figures are stale' }).waitFor()
      assert.doesNotMatch(await page.locator('#dashboard').innerText(), /of 3 up|leader|leads/)
      await page.unrouteAll()
      await page.locator('#dashboard:not(.stale) #health', { hasText: '3 of 3 up' }).waitFor()
    })

    test('works with a node that has no overview', async (t) => {
      const page = await open(t, cluster.nodes.n1)
      await page.route(/\/v1\/(cluster\/overview|rankings)/, (route) => route.fulfill({ status: 404, json: { code: 'route_not_found' } }))
      await signIn(page, admin)
      await page.locator('#memory', { hasText: 'not reported by n1' }).waitFor()
      await page.locator('#findings', { hasText: 'has sent no findings' }).waitFor()
      await page.getByRole('row', { name: 'leader' }).waitFor()
    })

    test('shows a large value exactly, and leaves room for its key', async (t) => {
      await tally.set('traffic', 'bytes', 2n ** 63n - 1n)
      const page = await open(t, cluster.endpoints[0])
      await signIn(page, admin)
      await page.getByRole('searchbox').fill('traffic')
      await page.locator('#groups').getByRole('link', { name: 'traffic' }).click()
      await page.locator('#counter figcaption', { hasText: '9,223,372,036,854,775,807' }).waitFor()
      for (const width of [360, 820, 1100]) {
        await page.setViewportSize({ width, height: 700 })
        const key = await page.locator('#counters b').boundingBox()
        assert.ok(key && key.width >= 80, `the key has ${key?.width} of ${width} pixels`)
        assert.equal(await page.evaluate('document.documentElement.scrollWidth'), width)
      }
    })

    test('shows an expiry only for counters that have one', async (t) => {
      await tally.set('words', 'constructor', 1)
      await tally.set('words', 'brief', 1, { ttl: '1h' })
      const page = await open(t, cluster.nodes.n1)
      await page.goto(`${cluster.nodes.n1}/console/#words`)
      await signIn(page, admin)
      await page.getByText(/expires in \d+ min/).waitFor()
      assert.equal(await page.locator('#counters li', { hasText: 'constructor' }).locator('small').textContent(), '')
    })

    test('folds a long list of holds, and removes a released one', async (t) => {
      await tally.batchGroupCounters({ operations: Array.from({ length: 101 }, (_, i) => ({ op: 'increase', groupID: 'orders', counters: { sold: 1 }, hold: `order-${100 + i}`, ttl: '1h' })) })
      const page = await open(t, cluster.nodes.n1)
      await page.goto(`${cluster.nodes.n1}/console/#orders`)
      await signIn(page, admin)
      const release = page.getByRole('button', { name: 'Release order-100' })
      await page.getByText('97 more, of over 100 in all').waitFor()
      assert.equal(await page.locator('#holds li:visible').count(), 3)
      await release.click()
      await answer(page)
      await release.waitFor({ state: 'detached' })
    })

    test('lists the groups after a long outage', async (t) => {
      await tally.set('outage', 'likes', 1)
      const page = await open(t, cluster.nodes.n1)
      await page.clock.install()
      await page.route('**/v1/groups?*', (route) => route.fulfill({ status: 503 }))
      await page.reload()
      await signIn(page, admin)
      await page.getByRole('searchbox').fill('outage')
      await page.clock.fastForward(60_000)
      await page.unrouteAll()
      await page.locator('#groups').getByRole('link', { name: 'outage' }).waitFor()
    })

    test('says that an ID is not valid', async (t) => {
      const page = await open(t, cluster.nodes.n1)
      await page.goto(`${cluster.nodes.n1}/console/#${'%'.repeat(200)}`)
      await signIn(page, admin)
      await page.locator('#group [role=alert]', { hasText: 'group' }).waitFor()
      await page.getByRole('row', { name: 'n1' }).waitFor()
    })

    /**
     * @param {import('node:test').TestContext} t
     * @param {string} group
     */
    async function openGroup(t, group) {
      const page = await open(t, cluster.nodes.n1)
      await page.goto(`${cluster.nodes.n1}/console/#${encodeURIComponent(group)}`)
      await signIn(page, admin)
      await page.locator('#counters li').first().waitFor()
      return page
    }

    test('says if a hold has ended already', async (t) => {
      await tally.increase('seats', 'sold', { hold: 'c', ttl: '1h' })
      const page = await openGroup(t, 'seats')
      await routeChanges(page, (route) => tally.confirmHold('seats', 'c').catch(() => {}).then(() => route.continue()))
      await page.setViewportSize({ width: 360, height: 300 })
      await page.getByRole('button', { name: 'Release c' }).click()
      await answer(page)
      const error = page.getByRole('alert').filter({ hasText: 'Release the hold c in seats failed, and nothing was changed: the hold had already been confirmed' })
      const { y, height } = await error.boundingBox() ?? assert.fail('the error is hidden')
      assert.ok(y >= 0 && y + height <= 300, 'the error is out of view')
    })

    test('shows a change as pending, and settles it with its key', async (t) => {
      await tally.set('doubt', 'likes', 0)
      const page = await openGroup(t, 'doubt')
      await page.clock.install()
      await routeChanges(page, (route) => route.fetch().then(() => route.abort()).catch(() => {}))
      await page.getByRole('button', { name: 'Increase likes' }).click()
      await answer(page)
      await page.getByText('Increase likes by 1 in doubt is pending').waitFor()
      await page.locator('#counters output', { hasText: '1' }).waitFor()
      await page.clock.fastForward(20_000) // the call times out
      await page.unrouteAll()
      await noneIsPending(page)
      assert.deepEqual([await page.locator('#changes').innerText(), await tally.get('doubt')], ['', { likes: 1 }])
    })

    test('changes a counter by the difference, as the refusal of a set advises', async (t) => {
      await tally.set('stock', 'seats', 100)
      await tally.decrease('stock', 'seats', { value: 2, hold: 'order', ttl: '1h' })
      const page = await openGroup(t, 'stock')
      const submit = async (/** @type {string} */ value) => {
        await page.getByRole('button', { name: 'Edit seats' }).click()
        await page.getByLabel('Value').fill(value)
        await page.locator('#edit button').click()
        await answer(page)
        await noneIsPending(page)
      }
      await submit('348')
      await page.getByText(/Set seats to 348 in stock failed.*by the difference/).first().waitFor()
      await page.getByLabel('Operation').selectOption('Increase by')
      assert.equal(await page.locator('#edit button').textContent(), 'Increase')
      await submit('250')
      assert.deepEqual(await tally.get('stock'), { seats: 348 })
      await submit('9007199254740993')
      await page.getByLabel('Operation').selectOption('Decrease by')
      await submit('40')
      assert.deepEqual(await tally.get('stock'), { seats: 9007199254741301n })
    })

    test('names the holds and contributions of a counter before it deletes it', async (t) => {
      await tally.set('doomed', 'plain', 1)
      for (const hold of ['order-1', 'order-2']) await tally.increase('doomed', 'sold', { hold, ttl: '1h' })
      for (const [i, user] of ['ann', 'bob', 'cy', 'di', 'ed'].entries()) await tally.contribute('doomed', 'gifts', { user, value: 9 - i })
      const page = await openGroup(t, 'doomed')
      const ask = async (/** @type {string} */ key, /** @type {'confirm' | 'cancel'} */ how) => {
        await page.getByRole('button', { name: `Delete ${key}` }).click()
        const question = await answer(page, how)
        await noneIsPending(page)
        return question
      }
      assert.equal(await ask('plain', 'cancel'), 'Delete the counter plain in doomed?')
      assert.match(await ask('sold', 'cancel'), /^Delete the counter sold in doomed\?\s+This also deletes 2 open holds, .*: order-\d, order-\d\.$/)
      assert.match(await ask('gifts', 'confirm'), /\?\s+This also deletes the contributions of 5 users: ann, bob, cy and 2 more\.$/)
      assert.deepEqual(await tally.get('doomed'), { plain: 1, sold: 2 })

      await tally.batchGroupCounters({ operations: Array.from({ length: 1000 }, (_, i) => ({ op: 'increase', groupID: 'doomed', counters: { sold: 1 }, hold: `more-${i}`, ttl: '1h' })) })
      assert.match(await ask('sold', 'cancel'), /1,000 open holds.* and 997 more\. Only the first 1,000 holds of the group were read/)
      await page.route(/\/(holds|contributions)\?/, (route) => route.abort())
      assert.match(await ask('plain', 'cancel'), /holds cannot be read.*contributors cannot be read/s)
    })

    test('says why a counter stays whose hold also covers another counter', async (t) => {
      await tally.increaseGroupCounters({ groupID: 'pair', counters: { seats: 1, meals: 1 }, hold: 'order', ttl: '1h' })
      const page = await openGroup(t, 'pair')
      await page.getByRole('button', { name: 'Delete seats' }).click()
      await answer(page)
      await page.getByText(/Delete the counter seats in pair failed, and nothing was changed: .*holds/).waitFor()
      assert.deepEqual(await tally.get('pair'), { seats: 1, meals: 1 })
    })

    test('shows nothing of one token to the next, but says that an outcome is unknown', async (t) => {
      await tally.set('payroll', 'salary', 4710)
      await tally.declareRanking('payroll', { prefix: 'payroll', key: 'salary' })
      t.after(() => tally.deleteRanking('payroll'))
      const page = await openGroup(t, 'payroll')
      await page.locator('#rankings a', { hasText: 'payroll' }).waitFor()
      await page.getByRole('button', { name: 'Edit salary' }).click()
      await page.getByLabel('Value').fill('4712')
      await page.getByLabel('Expires after').fill('soon')
      await page.keyboard.press('Enter')
      await answer(page)
      await page.getByText('Set salary to 4,712 in payroll failed').waitFor()
      await routeChanges(page, (route) => route.fetch().then(() => route.abort()).catch(() => {}))
      await page.getByRole('button', { name: 'Increase salary' }).click()
      await answer(page)
      await page.locator('#counters output', { hasText: '4,711' }).waitFor()

      // The HTML includes hidden elements.
      const isClean = async () => assert.doesNotMatch(`${await page.evaluate('location.hash')} ${await page.content()}`, /payroll|salary|4,?71\d\b|was elected/)
      await page.getByRole('button', { name: 'Sign out' }).click()
      await page.locator('#sign-in').getByText('The outcome of 1 change is unknown.').waitFor()
      await isClean()
      await signIn(page, token({ groups: ['room:*'] }, secret))
      await page.getByText('does not list these groups').waitFor()
      await isClean()
      assert.equal(await page.getByLabel('Value').inputValue(), '')
    })

    test('leaves no ID in the address when a session ends, or in those before it', async (t) => {
      for (const group of ['former', 'latter']) await tally.set(group, 'likes', 1)
      const page = await openGroup(t, 'former')
      await page.evaluate("location.hash = 'latter'")
      await page.getByRole('heading', { name: 'latter' }).waitFor()
      await page.getByRole('button', { name: 'Sign out' }).click()
      assert.equal(await page.evaluate('location.hash'), '')
      await page.evaluate(() => new Promise((resolve) => {
        addEventListener('popstate', resolve)
        history.back()
      }))
      assert.equal(await page.evaluate('location.hash'), '')

      // The token expires while a dialog is open.
      await page.evaluate("location.hash = 'latter'")
      await signIn(page, admin)
      await page.getByRole('button', { name: 'Increase likes' }).click()
      await page.route('**/v1/cluster?', (route) => route.fulfill({ status: 401, json: { code: 'unauthenticated', detail: 'the token expired' } }))
      await page.getByText('the token expired').waitFor()
      assert.doesNotMatch(`${await page.evaluate('location.hash')} ${await page.content()}`, /latter|<dialog/)
    })

    test('keeps its buttons in place while findings and outages come and go', async (t) => {
      for (const hold of ['a', 'b', 'c']) await tally.increase('steady', 'sold', { hold, ttl: '1h' })
      const page = await openGroup(t, 'steady')
      const release = page.getByRole('button', { name: 'Release b' })
      /** @type {object[]} */
      let findings = []
      await page.route('**/v1/cluster/overview?', (route) => route.fetch().then(async (response) => route.fulfill({ json: { ...await response.json(), findings } })).catch(() => {}))
      const places = async () => {
        const found = []
        for (const width of [360, 820, 1100, 1280]) {
          await page.setViewportSize({ width, height: 1000 })
          found.push(await release.boundingBox())
        }
        return found
      }
      await release.waitFor()
      await page.locator('#findings .well').waitFor()
      const before = await places()

      findings = ['member', 'disk', 'state'].map((code) => ({ code, severity: 'warning', text: `${code} ${'has a long text '.repeat(20)}`, next: 'run: tally status' }))
      await page.getByRole('button', { name: '2 more' }).click()
      assert.equal(await page.locator('#findings li:visible').count(), 3)
      assert.deepEqual(await places(), before)
      await page.getByRole('button', { name: '2 more' }).click()

      findings = []
      const everything = /./
      await page.route(everything, (route) => route.abort())
      await page.locator('.stale:has(#findings .critical) #group.old').waitFor()
      assert.deepEqual(await places(), before)
    })

    test('counts a click once while both followers are frozen', async (t) => {
      await tally.set('frozen', 'likes', 0)
      const { leader } = await tally.cluster()
      const page = await open(t, leader?.url ?? '')
      await page.evaluate("location.hash = 'frozen'")
      await signIn(page, admin)
      await page.locator('#group:not(.old) output').waitFor()
      // The followers freeze after the click, so the leader is likely to accept a change that it cannot commit.
      let frozen
      await routeChanges(page, async (route) => {
        await (frozen ??= Promise.all(Object.keys(cluster.nodes).filter((id) => id !== leader?.id).map((id) => cluster.run('pause', id))))
        await route.continue().catch(() => {})
      })
      await page.getByRole('button', { name: 'Increase likes' }).click()
      await answer(page)
      try {
        await page.getByText(`${new URL(leader?.url ?? '').host} is not ready`).waitFor()
        await page.locator('#group.old').waitFor()
      } finally {
        await frozen
        await cluster.run('up')
      }
      await noneIsPending(page)
      const outcome = await page.locator('#changes').innerText()
      assert.match(outcome, /^$|nothing was changed/)
      assert.deepEqual(await tally.get('frozen'), { likes: outcome ? 0 : 1 })
    })

    test('does not take a node for down while reads use up its connections', async (t) => {
      const page = await open(t, cluster.nodes.n1)
      await signIn(page, admin)
      await page.getByText('Connected to ').waitFor()
      await page.getByRole('searchbox').waitFor()
      // One read hangs, and stands for all six. No other node answers.
      const said = await page.evaluate(() => new Promise((resolve) => {
        const { fetch } = window
        let read
        window.fetch = async (url, init) => {
          const { origin, pathname } = new URL(String(url))
          if (!read && pathname === '/v1/groups') {
            read = { origin, signal: init.signal }
            const connection = document.querySelector('#connection')
            new MutationObserver(() => connection.className === 'ready' || resolve(connection.textContent)).observe(connection, { childList: true })
            return new Promise((_, reject) => init.signal.addEventListener('abort', reject))
          }
          if (!read || !['/readyz', '/livez'].includes(pathname)) return fetch(url, init)
          if (origin === read.origin && read.signal.aborted) return new Response('', { status: 503 })
          throw new TypeError('no answer')
        }
      }))
      assert.match(said, /is not ready$/)
    })

    test('completes the change of a group that was left, and shows its error', async (t) => {
      await tally.set('left', 'likes', 1)
      const page = await openGroup(t, 'left')
      await routeChanges(page, async (route) => {
        await page.goto(`${cluster.nodes.n1}/console/#other`)
        await page.getByRole('heading', { name: 'other' }).waitFor()
        await route.continue()
      })
      await tally.increase('left', 'held', { hold: 'order', ttl: '1h' })
      for (const key of ['likes', 'held']) {
        await page.goto(`${cluster.nodes.n1}/console/#left`)
        await page.getByRole('heading', { name: 'left' }).waitFor()
        await page.getByLabel('Counter', { exact: true }).fill(key)
        await page.getByLabel('Value').fill('7')
        await page.keyboard.press('Enter')
        await answer(page)
        await page.getByRole('heading', { name: 'other' }).waitFor()
        await noneIsPending(page)
      }
      await page.getByText('Set held to 7 in left failed, and nothing was changed').waitFor()
      assert.deepEqual(await tally.get('left'), { held: 1, likes: 7 })
    })

    test('tells names apart that differ in spaces, and breaks down a prefix', async (t) => {
      const names = ['gap:a b', 'gap:a  b', 'gap:a b ', 'gap:a\u00a0b']
      for (const name of names) await tally.set(name, 'likes', 1)
      const page = await openGroup(t, names[0])
      await page.getByRole('searchbox').fill('gap:')
      await page.getByText('Groups 1 to 4').waitFor()
      const shown = ['"gap:a\\u{a0}b"', '"gap:a␣b␣"', '"gap:a␣␣b"', 'gap:a b']
      assert.deepEqual((await page.locator('#groups b').allInnerTexts()).sort(), shown)
      await page.getByRole('link', { name: 'Data size' }).click()
      await page.locator('#usage').getByRole('link', { name: 'gap:' }).click()
      await page.getByText('in 4 groups').waitFor()
      assert.deepEqual((await page.locator('#usage tbody th').allInnerTexts()).sort(), shown)
    })

    test('says why it refuses a token or a group', async (t) => {
      const page = await open(t, cluster.nodes.n1)
      await page.goto(`${cluster.nodes.n1}/console/#secret`)
      await signIn(page, token({ role: 'admin', exp: 1_700_000_000 }, secret))
      await page.getByText('the token expired at 2023').waitFor()
      await signIn(page, token({ groups: ['room:*'] }, secret))
      await page.locator('#group [role=alert]').waitFor()
      assert.equal(await page.locator('#counters').evaluate((list) => getComputedStyle(list, '::after').content), 'none')
      assert.doesNotMatch(await page.locator('#group').innerText(), /No counters/)
    })

    test('shows what happens when the leader is killed that served it', async (t) => {
      const { leader } = await tally.cluster()
      const page = await open(t, leader?.url ?? '')
      await signIn(page, admin)
      await page.getByRole('row', { name: `${leader?.id} leader` }).waitFor()
      await page.goto(`${leader?.url}/console/#room%3A2`)
      await cluster.run('kill', 'leader')
      const elected = (/** @type {import('playwright-core').Page} */ page) => page.getByText(new RegExp(`^[\\d:]+(?!${leader?.id})n\\d was elected in term`)).first().waitFor()
      await elected(page)
      await page.getByRole('row', { name: `${leader?.id} does not answer` }).waitFor()
      await page.locator('#findings .warning', { hasText: `no answer from ${leader?.id}Next: ` }).waitFor()
      await page.getByLabel('Counter', { exact: true }).fill('likes')
      await page.getByLabel('Value').fill('7')
      await page.keyboard.press('Enter')
      await answer(page)
      await page.locator('#counters output', { hasText: '7' }).waitFor()
      await cluster.run('start', leader?.id ?? '')
      await page.getByText(`${leader?.id} answers again`).waitFor()

      await page.reload() // from a node that has not seen the election
      await signIn(page, admin)
      await elected(page)
    })

    test('leaves a gap in the chart of changes while all nodes restart', async (t) => {
      for (let i = 0; i < 100; i++) await tally.increase('restart', 'likes')
      const page = await open(t, cluster.nodes.n1)
      // Of the charts on the first screen, only that of the changes has a single series.
      await page.evaluate(`import('./chart.js').then(({ Chart }) => {
        const { show } = Chart.prototype
        Chart.prototype.show = function (history) {
          if (history.columns.length === 2) globalThis.rates = history.columns[1]
          show.call(this, history)
        }
      })`)
      const hasRate = () => page.locator('#rate figcaption b', { hasText: /\d/ }).waitFor()
      await signIn(page, admin)
      await hasRate()
      await cluster.run('down')
      await page.locator('.stale').waitFor()
      assert.equal(await page.evaluate('rates.at(-1)'), null)

      // The election may end between two reads of the page, so the test repeats what a node says before it.
      const electing = (/** @type {any} */ { members, ...rest }) => ({ ...rest, leader: undefined, notReady: 'there is no leader', members: members.map((/** @type {object} */ member) => ({ ...member, commitIndex: 0 })) })
      let reads = 0
      await page.route('**/v1/cluster?', (route) => route.fetch().then(async (response) => route.fulfill(reads++ < 2 ? { response, json: electing(await response.json()) } : { response })).catch(() => route.abort()).catch(() => {}))
      await cluster.run('up')
      await hasRate()
      assert.ok(reads > 3, 'the chart has a value before the cluster has a leader')
      /** @type {(number | null)[]} */
      const rates = await page.evaluate('rates')
      assert.ok(rates.every((rate) => (rate ?? 0) < 10), `the chart has a burst: ${rates}`)
    })

    // This test is the last, because it leaves the cluster without a quorum.
    test('says what it knows while the nodes fail', async (t) => {
      for (const group of ['outage', 'behind']) await tally.set(group, 'likes', 9999)
      const { n1, n2, n3 } = cluster.nodes
      const page = await open(t, n1.replace('127.0.0.1', 'localhost'))
      await page.evaluate("location.hash = 'outage'")
      await signIn(page, token({ role: 'service' }, secret))
      await page.locator('#group:not(.old) output', { hasText: '9,999' }).waitFor()
      await cluster.run('kill', 'n1')
      await page.getByText(new RegExp(`Connected to (${new URL(n2).host}|${new URL(n3).host})`)).waitFor()

      await cluster.run('kill', 'n2')
      await page.getByText(`${new URL(n3).host} is not ready`).waitFor()
      await page.locator('#group', { hasText: /These values may be old.*9,999/s }).waitFor()
      await page.getByRole('button', { name: 'Increase likes' }).click()
      await answer(page)
      await page.getByText('Increase likes by 1 in outage is pending').waitFor()
      await page.evaluate("location.hash = 'behind'")
      await page.locator('#group', { hasText: /^\s*behind.*(These values may be old|Not known yet)/s }).waitFor()
      assert.equal(await page.locator('#group:not(.old) output').count(), 0)
      // Reads hang now, and a browser has only six connections.
      const reading = await page.getByRole('searchbox').evaluate((/** @type {HTMLInputElement} */ input) => {
        const { fetch } = window
        const signals = []
        window.fetch = (url, init) => {
          signals.push(init.signal)
          return fetch(url, init)
        }
        for (const letter of 'a long prefix') {
          input.value += letter
          input.dispatchEvent(new Event('input', { bubbles: true }))
        }
        window.fetch = fetch
        return signals.filter(({ aborted }) => !aborted).length
      })
      assert.equal(reading, 1)
      await page.locator('#groups', { hasText: 'Not known yet' }).waitFor()

      await cluster.run('kill', 'n3')
      await page.getByText('No node answers').waitFor()
      startAlone(t, cluster, 2)
      // The node has not applied its log, so it does not know that this page belongs to a member.
      await page.getByRole('link', { name: 'Open its console' }).click()
      await signIn(page, admin)
      await page.evaluate("location.hash = 'outage'")
      for (const place of ['#total', '#memory', '#group']) await page.locator(place, { hasText: 'Not known yet' }).waitFor()
      await page.locator('#viewers', { hasText: 'on 1 of 3 nodes' }).waitFor()
      assert.doesNotMatch(await page.locator('#dashboard').innerText(), /\b0 B\b|No counters/)
    })
  })

  test('learns of the other nodes after it was loaded from a node that restarted alone', async (t) => {
    const cluster = await Cluster.start()
    t.after(() => cluster.end())
    await cluster.run('down')
    const node = startAlone(t, cluster, 1)
    while (!(await fetch(`${cluster.nodes.n1}/livez`).catch(() => undefined))?.ok) await new Promise((resolve) => setTimeout(resolve, 50))
    const page = await open(t, cluster.nodes.n1)
    await page.locator('#connection.waiting').waitFor()
    startAlone(t, cluster, 2)
    startAlone(t, cluster, 3)
    await page.locator('#health', { hasText: '3 of 3 up' }).waitFor()
    await page.waitForResponse(async (response) => response.url().endsWith('/members.json') && (await response.json()).members.length === 3)
    node.kill('SIGKILL')
    await page.getByRole('row', { name: 'n1 does not answer' }).waitFor()
    await page.locator('#connection.ready').waitFor()
  })

  test('leaves a node that is cut off from the others', async (t) => {
    const cluster = await Cluster.prepare()
    t.after(() => cluster.end())
    const network = new Network(t, cluster)
    await network.start()
    const page = await open(t, cluster.nodes.n1)
    await page.goto(`${cluster.nodes.n1}/console/#room`)
    // On a busy machine, the page may have left n1 already.
    const connection = await page.getByText('Connected to ').innerText()
    const [id, url] = Object.entries(cluster.nodes).find(([, url]) => connection.endsWith(new URL(url).host)) ?? assert.fail(connection)
    network.cutOff(id)
    const tally = connect(Object.values(cluster.nodes).filter((other) => other !== url))
    t.after(() => tally.destroy())
    await tally.set('room', 'likes', 8)
    await page.locator('#counters output', { hasText: '8' }).waitFor()
    await page.getByRole('row', { name: `${id} does not answer` }).waitFor()
  })
})

/**
 * Restarts a node until the test ends. The script would start none without a quorum.
 *
 * @param {import('node:test').TestContext} t
 * @param {Cluster} cluster
 * @param {number} number
 */
function startAlone(t, { directory, environment, nodes }, number) {
  const [id, { TALLY_TOKEN: _, ...env }] = [`n${number}`, environment]
  const flags = [`--data-dir=${path.join(directory, id, 'data')}`, `--node-id=${id}`, `--http-addr=${new URL(nodes[id]).host}`, `--peer-addr=127.0.0.1:${Number(env.TALLY_PEER_PORT) + number - 1}`]
  const node = spawn(path.join(directory, 'tally'), ['serve', ...flags], { env, stdio: 'ignore' })
  const ended = once(node, 'exit')
  t.after(() => node.kill('SIGKILL') && ended)
  return node
}

/** Three nodes that reach each other through proxies. */
class Network {
  #t
  #cluster
  /** @type {Record<string, string>} peer addresses by node ID, which are those of the proxies */
  #addresses
  /** @type {{ends: string[], socket: net.Socket}[]} */
  #connections = []
  #cutOff = ''

  /**
   * @param {import('node:test').TestContext} t
   * @param {Cluster} cluster which is not started
   */
  constructor(t, cluster) {
    this.#t = t
    this.#cluster = cluster
    this.#addresses = Object.fromEntries(Object.entries(cluster.nodes).map(([id, url]) => [id, `127.0.0.1:${Number(new URL(url).port) + 15}`]))
  }

  async start() {
    const { directory, nodes, environment } = this.#cluster
    const program = path.join(directory, 'tally')
    const build = spawn('go', ['build', '-o', program, './cmd/tally'], { cwd: new URL('../../../..', import.meta.url), stdio: 'inherit' })
    assert.deepEqual(await once(build, 'exit'), [0, null])
    const all = Object.entries(this.#addresses).map((pair) => pair.join('=')).join()
    for (const [id, address] of Object.entries(this.#addresses)) {
      const port = Number(address.split(':')[1])
      const proxy = net.createServer((socket) => this.#connect(socket, id, port - 5)).listen(port, '127.0.0.1')
      this.#t.after(() => proxy.close())
      const options = { 'data-dir': path.join(directory, id), 'node-id': id, 'http-addr': new URL(nodes[id]).host, 'peer-addr': `127.0.0.1:${port - 5}`, 'advertise-peer-addr': address, 'initial-cluster': all }
      const node = spawn(program, ['serve', ...Object.entries(options).map(([name, value]) => `--${name}=${value}`)], { env: environment, stdio: 'ignore' })
      this.#t.after(() => node.kill('SIGKILL'))
    }
    for (const url of Object.values(nodes)) {
      while (!(await fetch(`${url}/readyz`).catch(() => undefined))?.ok) await new Promise((resolve) => setTimeout(resolve, 50))
    }
  }

  /** @param {string} id */
  cutOff(id) {
    this.#cutOff = id
    for (const { ends, socket } of this.#connections) if (ends.includes(id)) socket.destroy()
  }

  /**
   * Connects two nodes. The caller's hello has its address.
   *
   * @param {net.Socket} socket
   * @param {string} to
   * @param {number} port
   */
  async #connect(socket, to, port) {
    socket.on('error', () => {})
    const [hello] = await once(socket, 'data')
    socket.pause()
    const from = Object.keys(this.#addresses).find((id) => hello.includes(this.#addresses[id])) ?? ''
    if ([from, to].includes(this.#cutOff)) return socket.destroy()
    this.#connections.push({ ends: [from, to], socket })
    const node = net.connect(port, '127.0.0.1').on('error', () => socket.destroy()).on('close', () => socket.destroy())
    socket.on('close', () => node.destroy())
    node.write(hello)
    socket.pipe(node).pipe(socket)
  }
}
