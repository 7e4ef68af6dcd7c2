// Three users on the page of examples/live, in a real browser.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { highsOf } from '../../../../examples/live/chart.js'
import { chartOf } from '../../../../examples/live/page/catalog.js'
import { connect } from '../../src/index.js'
import { until } from '../fakenode.js'
import { launch, missingForBrowser } from './chromium.js'
import { skipFor } from './cluster.js'
import { startExample } from './example.js'

const PATIENCE_MS = 60_000
const NO_LEADER = { code: 'no_leader', definite: true, status: 503, detail: 'there is no leader' }

/**
 * Runs in a page, and answers the requests on its socket until the event 'quorum'.
 *
 * @param {{status: number}} body
 */
function refuseOnSocket(body) {
  const { send } = WebSocket.prototype
  addEventListener('quorum', () => (WebSocket.prototype.send = send))
  WebSocket.prototype.send = function (message) {
    const { type, id } = JSON.parse(String(message))
    if (type !== 'request') return send.call(this, message)
    const data = JSON.stringify({ type: 'response', id, status: body.status, headers: {}, body })
    setTimeout(() => this.dispatchEvent(new MessageEvent('message', { data })))
  }
}

/** Runs in a page, and returns what it shows. */
function read() {
  const texts = (/** @type {string} */ selector) => [...document.querySelectorAll(selector)].map(({ textContent }) => textContent).join(' ')
  return {
    viewers: texts('#viewers'),
    likes: texts('#likes'),
    hearts: texts('#hearts'),
    peak: texts('#peak'),
    poll: texts('#votes, #poll b'),
    givers: texts('#coins, #givers :is(small, span, b)'),
    busiest: texts('#streams li:nth-child(-n+2) :is(span, b)'),
    pressed: texts('[aria-pressed=true] span') + (document.querySelector('#like[aria-pressed=true]') ? ' ♥' : ''),
    rank: texts('#rank'),
    wallet: texts('#wallet'),
    outage: texts('#outage'),
    problem: texts('#problem'),
    sending: texts('#sending'),
    ended: texts('#ended'),
  }
}

/** Runs in a page, and returns where each button is, and whether a tap there hits it. */
function placesOfButtons() {
  return [...document.querySelectorAll('main button')].map((button) => {
    const { x, y, width, height } = button.getBoundingClientRect()
    return { x, y, hit: button.contains(document.elementFromPoint(x + width / 2, y + height / 2)) }
  })
}

/** Runs in a page, and returns the different states of its buttons. */
function looksOfButtons() {
  const lookOf = (/** @type {Element} */ button) => `${button.matches(':disabled') ? 'disabled' : 'enabled'}, ${Number(getComputedStyle(button).opacity) < 0.6 ? 'dimmed' : 'bright'}`
  return [...new Set([...document.querySelectorAll('main button')].map(lookOf))]
}

/**
 * Waits until all pages show these texts.
 *
 * @param {import('playwright-core').Page[]} pages
 * @param {Partial<ReturnType<typeof read>>} wanted
 */
async function shows(pages, wanted) {
  const end = performance.now() + PATIENCE_MS
  for (const page of pages) {
    for (;;) {
      const shown = await page.evaluate(read)
      if (isDeepStrictEqual(shown, { ...shown, ...wanted })) break
      if (performance.now() > end) assert.deepEqual(shown, { ...shown, ...wanted })
      await page.waitForTimeout(100)
    }
  }
}

test('the chart has no value from inside a batch, and keeps the audience of quiet minutes', () => {
  /** @type {(revision: number, time: string, value?: number) => any} */
  const change = (revision, time, value) => ({ group: 'live:1', key: 'viewers', revision, time: new Date(`2030-01-01T${time}Z`), value })
  const previous = new Map()
  const highs = (/** @type {any[]} */ ...changes) => Object.fromEntries(highsOf(changes, previous))
  assert.deepEqual(highs(change(1, '12:00:10', 9), change(1, '12:00:10', 5), change(2, '12:00:50', 4), { ...change(3, '12:00:55', 99), key: 'likes' }),
    { 'chart:live:1:2030-01-01T12:00': 5, 'peak:live:1': 5 })
  // The counter expires.
  assert.deepEqual(highs(change(4, '12:02:00')), { 'chart:live:1:2030-01-01T12:01': 4, 'chart:live:1:2030-01-01T12:02': 4, 'peak:live:1': 0 })
})

test('the live stream counts each of three users once, while the leader is killed', skipFor(missingForBrowser()), async (t) => {
  const starting = startExample('live', '--alone')
  t.after(async () => assert.deepEqual(await (await starting).stop(), [0, null]))
  const browser = await launch()
  t.after(() => browser.close())
  const example = await starting

  const names = ['Ann', 'Bob', '<b>Zoë</b>']
  /** @type {Set<string>[]} the different queries of each page's chart; on a busy machine, a stream may precede the socket */
  const reads = names.map(() => new Set())
  const sentOnSocket = new Set()
  const pages = await Promise.all(names.map(async (name, i) => {
    const page = await browser.newPage({ reducedMotion: 'reduce', viewport: { width: i === 2 ? 360 : 1000, height: 800 } })
    page.on('pageerror', (error) => assert.fail(error))
    page.on('request', (request) => request.postData()?.includes('chart:') && reads[i].add(String(request.postData())))
    page.on('websocket', (socket) => socket.on('framesent', ({ payload }) => {
      const { body, path = '' } = JSON.parse(String(payload))
      sentOnSocket.add(path)
      if (JSON.stringify(body)?.includes('chart:')) reads[i].add(JSON.stringify(body))
    }))
    await example.join(page, name)
    return page
  }))
  const [ann, bob, zoe] = pages
  /** Clicks a button, and waits until its call has ended. */
  const click = async (/** @type {import('playwright-core').Page} */ page, /** @type {string} */ name) => {
    await page.getByRole('button', { name }).click()
    await page.locator('[aria-busy]').first().waitFor({ state: 'detached' })
  }
  await shows(pages, { viewers: '3', likes: '0', rank: 'Send a gift to get a rank' })

  await Promise.all(pages.map(async (page) => {
    for (const name of ['Like', 'The lake', page === ann ? 'Gem' : 'Star']) await click(page, name)
  }))
  await shows(pages, { likes: '3', peak: '3 at the peak', poll: '3 votes 100% 0% 0%', pressed: 'The lake ♥' })
  assert.ok(reads.every(({ size }) => size === 1), 'all live numbers share one query')

  await example.killLeader()
  for (const page of [ann, zoe]) await page.evaluate("for (let i = 0; i < 25; i++) document.querySelector('#love').click()")
  await Promise.all([click(ann, 'Like'), click(bob, 'The summit').then(() => click(bob, 'Crown')), click(zoe, 'Gem')])
  // The response to this gift is lost, so the page sends it again.
  await ann.route('**/gifts', (route) => route.fetch().then(() => route.abort()), { times: 1 })
  await click(ann, 'Star')
  const numbers = { viewers: '3', likes: '2', hearts: '50', poll: '3 votes 67% 33% 0%', givers: '330 1 Bob 210 2 <b>Zoë</b> 60 2 Ann 60', problem: '' }
  await shows([ann], { ...numbers, wallet: '240 coins left', pressed: 'The lake', rank: 'You are #2 of 3, with 60 coins' })
  await shows([bob], { ...numbers, pressed: 'The summit ♥', rank: 'You are #1 of 3, with 210 coins' })
  await shows([zoe], { ...numbers, pressed: 'The lake ♥', rank: 'You are #2 of 3, with 60 coins' })
  assert.equal(await zoe.evaluate('document.documentElement.scrollWidth'), 360)

  await Promise.all([click(bob, 'Crown'), bob.getByText('You have too few coins.').waitFor()])
  const afterOtherTaps = await bob.evaluate(() => {
    for (const button of ['#like', '#like', '#poll [aria-pressed=true]']) document.querySelector(button).click()
    return document.querySelector('#problem').textContent
  })
  assert.equal(afterOtherTaps, 'You have too few coins.')
  assert.ok(sentOnSocket.has('/v1/batch?int64=string'))
  await bob.reload()
  await shows([bob], { ...numbers, wallet: '90 coins left', pressed: 'The summit ♥' })
  await zoe.getByRole('link', { name: 'Counting stars' }).click()
  await zoe.getByRole('heading', { name: 'Counting stars' }).waitFor()

  // Half an hour later, the chart needs other groups, and has moved its peak to the left.
  const known = reads[0].size
  // Playwright's clock would also set performance.now back, which delays the next live query.
  await ann.evaluate(() => {
    const { now } = Date
    Date.now = () => now() + 1_800_000
  })
  await until(() => reads[0].size > known)
  await ann.locator('#bars i:nth-child(-n+31)[title^="3,"]').first().waitFor({ state: 'attached' })

  // While the nodes answer Zoë as without a quorum, her like shows, and so does the outage.
  await zoe.evaluate(refuseOnSocket, NO_LEADER)
  await zoe.route('**/v1/**', (route) => route.fulfill({
    status: 503,
    headers: { 'Access-Control-Allow-Origin': '*', 'Content-Type': 'application/problem+json' },
    json: NO_LEADER,
  }))
  await click(zoe, 'Like')
  await shows([zoe], { likes: '1', pressed: ' ♥' })
  await click(zoe, 'Like')
  await shows([zoe], { outage: 'The numbers are not available right now. The page keeps trying.' })
  const duringOutage = await zoe.evaluate(placesOfButtons)
  await zoe.unrouteAll()
  await zoe.evaluate(() => dispatchEvent(new Event('quorum')))

  await shows(pages, { busiest: 'Sunset over the ridge 2 Counting stars 1' })
  await shows([ann, bob], { viewers: '2', peak: '3 at the peak' })
  await shows([zoe], { viewers: '1', likes: '0', pressed: '', outage: '' })
  assert.deepEqual(duringOutage, await zoe.evaluate(placesOfButtons), 'the notice has moved or covered a button')

  // Neither the nodes nor the backend let a user make up numbers.
  const post = (/** @type {string} */ path, /** @type {unknown} */ body) => fetch(example.url + path, { method: 'POST', body: JSON.stringify(body) })
  const { token } = await (await post('sign-in', { name: 'Ann' })).json()
  const { iat, exp } = JSON.parse(Buffer.from(token.split('.')[1], 'base64url').toString())
  assert.equal(exp - iat, 86_400)
  const tally = connect(example.endpoints, { token })
  const admin = connect(example.endpoints, { token: example.adminToken })
  t.after(() => Promise.all([tally.destroy(), admin.destroy()]))
  await assert.rejects(tally.increase('live:sunset', 'likes'), { reason: 'forbidden' })
  await assert.rejects(tally.increaseContribution('live:sunset', 'hearts', { value: 21 }), { reason: 'forbidden' })
  await assert.rejects(tally.withdraw('live:sunset', 'hearts'), { reason: 'forbidden' })
  await assert.rejects(tally.contribute('live:sunset', 'gifts'), { reason: 'forbidden' })
  const { data: room } = await tally.getGroupCounters({ groupID: 'live:sunset' })
  assert.deepEqual(Object.keys(room.expires ?? {}).sort(), Object.keys(room.counters).sort())
  const minutes = await tally.query(Array.from({ length: 60 }, (_, ago) => ({ group: chartOf('live:sunset', Date.now() - ago * 60_000) })))
  const counted = minutes.results.filter((/** @type {any} */ { counters }) => 'viewers' in counters)
  assert.ok(counted.length > 0 && counted.every((/** @type {any} */ { expires }) => expires.viewers))
  await assert.rejects(tally.contribute(counted[0].group, 'viewers'), { reason: 'forbidden' })
  await assert.rejects(tally.withdraw('live:sunset', 'likes', { user: 'Bob' }), { reason: 'forbidden' })
  await assert.rejects(tally.increase('wallet:Ann', 'coins'), { reason: 'forbidden' })
  await assert.rejects(tally.get('wallet:Bob'), { reason: 'forbidden' })
  const gift = { token, id: 'a', stream: 'live:sunset', gift: 'Crown' }
  for (const wrong of [{ ...gift, token: `${token.slice(0, -4)}AAAA` }, { ...gift, gift: 'Castle' }, { ...gift, id: '' }, null]) assert.equal((await post('gifts', wrong)).status, 400)
  assert.equal((await post('sign-in', { name: '' })).status, 400)
  assert.equal((await fetch(`${example.url}backend.js`)).status, 404)
  for (const name of ['علی\u200cرضا', '👩\u200d🚀']) assert.equal((await post('sign-in', { name })).status, 200)
  assert.match(await (await post('sign-in', { name: 'A\u202enn' })).text(), /control characters/)

  await t.test('a moderator bans a user, whose hearts go and whose gifts stay', async () => {
    assert.match(await example.type('ban Ann'), /hearts of Ann: 1$/)
    await ann.locator('#love').click()
    await ann.getByText('You are banned, so your heart was not counted.').waitFor()
    await Promise.all([click(ann, 'Star'), ann.getByText('You are banned, so your gift was not sent.').waitFor()])
    await shows([ann, bob], { hearts: '25', givers: numbers.givers, poll: numbers.poll })
    await shows([bob], { viewers: '1' })
    assert.match(await example.type('unban Ann'), /is lifted\.$/)
    await shows([bob], { viewers: '2' })
  })

  await t.test('a viewer who closes the page leaves the count long before the ttl', async () => {
    const { data } = await admin.getGroupCounters({ groupID: 'live:sunset' })
    assert.equal(data.counters.viewers, 2)
    const { expires } = await admin.contribution('live:sunset', 'viewers', { user: 'Bob' })
    await bob.close() // the node then shortens that deadline
    await shows([ann], { viewers: '1', peak: '3 at the peak' })
    assert.ok(Date.now() < Date.parse(expires ?? ''), 'the presence has only expired')
  })

  await Promise.all(pages.map((page) => page.close()))
  const page = await browser.newPage({ reducedMotion: 'reduce' })
  page.on('pageerror', (error) => assert.fail(error))
  await page.addInitScript('delete window.WebSocket') // so that the routes see every call
  await page.clock.install()
  await example.join(page, 'Dee')
  await page.locator('#me').getByText('Dee').waitFor() // only now does the tab remember the name
  await page.goto(`${example.url}?stream=live:fjord`)
  await shows([page], { likes: '0', wallet: '300 coins left' })
  const tap = (/** @type {string} */ name) => page.getByRole('button', { name }).click()
  const delivered = () => page.waitForFunction("!Object.keys(localStorage).some((name) => name.startsWith('tally-change'))")
  const goOffline = () => page.route('**/v1/**', (route) => route.abort())

  await t.test('the last of three votes counts', async () => {
    await goOffline()
    for (const answer of ['The lake', 'The forest', 'The lake']) await tap(answer)
    await shows([page], { pressed: 'The lake' })
    await page.unrouteAll()
    await page.locator('[aria-busy]').waitFor({ state: 'detached' })
    await shows([page], { pressed: 'The lake', poll: '1 vote 100% 0% 0%', problem: '' })
  })

  await t.test('three gifts during a stall count once each after a reload', async () => {
    // The backend books the first gift, but its response never arrives.
    await page.route('**/gifts', (route) => void route.fetch())
    for (let i = 0; i < 3; i++) await tap('Star')
    await shows([page], { sending: 'Sending 3 gifts', wallet: '290 coins left' })
    await page.reload()
    await shows([page], { sending: 'Sending 3 gifts', wallet: '290 coins left' })
    await page.unrouteAll({ behavior: 'ignoreErrors' })
    await page.reload()
    await shows([page], { sending: '', wallet: '270 coins left', problem: '' })
    assert.deepEqual(await page.evaluate("Object.keys(localStorage).filter((name) => name.startsWith('gift'))"), [])
  })

  await t.test('a gift is given up with a notice after ten minutes', async () => {
    // Visitors never see the text of an error.
    await page.route('**/gifts', (route) => route.fulfill({ status: 503, body: 'start the nodes' }))
    await Promise.all([tap('Gem'), page.waitForResponse('**/gifts')])
    await page.evaluate('{ const { now } = Date; Date.now = () => now() + 10 * 60_000 }')
    await shows([page], { sending: '', problem: 'Your gift may not have been sent. Check your coins before you send it again.' })
    await page.unrouteAll()
    await page.reload()
    await shows([page], { sending: '', wallet: '270 coins left', pressed: 'The lake' })
  })

  await t.test('a like and a vote that are too old to be sent are taken back', async () => {
    await goOffline()
    await page.evaluate('{ const { now } = Date; Date.now = () => now() - 13 * 60_000; globalThis.catchUp = () => (Date.now = now) }')
    for (const name of ['Like', 'The summit']) await tap(name)
    await page.clock.fastForward(20_000) // the calls time out
    await shows([page], { likes: '1', pressed: 'The summit ♥' })
    await page.evaluate('void catchUp()')
    await page.unrouteAll()
    await page.evaluate("dispatchEvent(new Event('online'))")
    await shows([page], { likes: '0', pressed: 'The lake', problem: ['like', 'vote'].map((what) => `Your ${what} was not saved, and has been taken back. Please try again.`).join(' ') })
  })

  await t.test('a page that is reloaded while the nodes are frozen keeps its user, and sends its like', async (t) => {
    await example.restartLeader()
    const thaw = example.freeze()
    t.after(thaw)
    await tap('Like')
    await page.route('**/sign-in', (route) => route.abort(), { times: 1 }) // at first, the backend is away too
    await page.reload()
    await page.locator('#me').getByText('Dee').waitFor()
    await shows([page], { outage: 'The numbers are not available right now. The page keeps trying.' })
    assert.equal(await page.getByRole('dialog').count(), 0)
    assert.deepEqual(await page.evaluate(looksOfButtons), ['disabled, dimmed'])
    thaw()
    await shows([page], { outage: '', likes: '1', pressed: 'The lake ♥', wallet: '270 coins left' })
    await page.waitForFunction(`String((${looksOfButtons})()) === 'enabled, bright'`)
    await delivered()
  })

  const results = { likes: '1', poll: '1 vote 100% 0% 0%', pressed: 'The lake ♥', givers: '230 1 Dee 230', wallet: '70 coins left' }
  const ended = 'This stream has ended.'

  await t.test('an ended stream keeps its results, takes back late clicks, and can reopen', async () => {
    // The stream ends after the backend has booked this gift. The second attempt must not deny it.
    await page.route('**/gifts', (route) => route.fetch().then(() => example.type('end')).then(() => route.abort()), { times: 1 })
    await click(page, 'Crown')
    await shows([page], { ...results, ended, problem: '' })
    await page.reload()
    await shows([page], { ...results, ended })
    assert.equal(await page.locator('main button:enabled, .live:visible').count(), 0)

    // These clicks are on their way when the stream ends.
    for (const [name, url, what] of [['Like', '**/v1/batch*', 'like was not counted'], ['The forest', '**/v1/batch*', 'vote was not counted'], ['Heart', '**/v1/batch*', 'heart was not counted'], ['Star', '**/gifts', 'gift was not sent']]) {
      await example.type('open')
      await page.reload()
      await shows([page], { ...results, ended: '' })
      await page.route(url, (route) => example.type('end').then(() => route.continue()), { times: 1 })
      await tap(name)
      await shows([page], { ...results, ended, problem: `The stream has ended, so your ${what}.` })
    }
  })

  await t.test('a click that is stored across a reload is explained if the stream ends meanwhile', async () => {
    for (const [name, what] of [['Like', 'like was not'], ['The forest', 'vote was not'], ['Heart', 'last hearts may not have been']]) {
      await example.type('open')
      await shows([page], { ...results, ended: '' })
      await goOffline()
      await tap(name)
      await page.reload()
      await example.type('end')
      await page.unrouteAll()
      await shows([page], { ...results, ended, problem: `The stream has ended, so your ${what} counted.` })
    }
  })

  await t.test("the host's report has the peak, and the hearts and gifts of each minute", async () => {
    const [title, columns, ...rows] = (await example.type('end')).split('\n\n')[0].split('\n').map((line) => line.trim())
    assert.deepEqual([title, columns.split(/ +/)], ['Sunset over the ridge: the peak audience was 3', ['minute', 'viewers', 'hearts', 'removed', 'coins']])
    const column = (/** @type {number} */ i) => rows.map((row) => Number(row.split(/ +/)[i]))
    assert.deepEqual([Math.max(...column(1)), ...[2, 3, 4].map((i) => column(i).reduce((a, b) => a + b))], [3, 50, 25, 330])
  })

  await t.test('a stream whose counters have expired shows no numbers', async () => {
    await admin.deleteGroupCounters({ groupID: 'live:fjord', keyList: Object.keys(await admin.get('live:fjord')) })
    for (const load of [() => {}, () => page.reload()]) {
      await load()
      await page.locator('.expired').waitFor()
      assert.match(await page.locator('main').innerText(), /^This stream has ended\.\s+A slow boat through the fjord$/)
    }
    assert.deepEqual(await admin.get('live:fjord'), {})
  })
})
