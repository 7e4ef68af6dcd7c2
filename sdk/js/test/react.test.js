// The hooks with real React. The test plays the client, and so chooses the order of all replies.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { act, createElement as h, useLayoutEffect } from 'react'
import { renderToString } from 'react-dom/server'
import { QUEUED, Queued, SETTLED } from '../src/pagequeue/queued.js'
import { liveContribution } from '../src/contribution.js'
import { Emitter } from '../src/emitter.js'
import { WARN } from '../src/names.js'
import { useContribution, useContributors, useCounter, useRanking } from '../src/react/index.js'
import { mount } from './dom.js'
import { byTier, chanceOf, seedsOf } from './fakenode.js'

class Client extends Emitter {
  /** @type {string | undefined} */
  user = 'ann'
  /** @type {Set<{part: any, callback: (results: any[]) => void, failed: (error: Error) => void}>} */
  streams = new Set()
  started = 0;
  [QUEUED] = new Queued()
  /** @type {{name: string, resolve: (reply?: any) => void, reject: (error: Error) => void}[]} without a reply */
  calls = []

  constructor() {
    super(assert.ifError)
  }

  /** @type {(parts: any[], callback: any, options: any) => () => void} */
  live = ([part], callback, { failed }) => {
    const stream = { part, callback, failed }
    this.started++
    this.streams.add(stream)
    return () => this.streams.delete(stream)
  }

  /** @type {(group: string, key: string, options: {value: number}) => Promise<any>} */
  contribute = (_group, _key, { value }) => this.#call(`contribute ${value}`)
  withdraw = () => this.#call('withdraw')
  query = () => this.#call('query')
  #call = (/** @type {string} */ name) => new Promise((resolve, reject) => this.calls.push({ name, resolve, reject }))

  /** @param {object} result */
  send(result) {
    return act(async () => [...this.streams].forEach(({ callback }) => callback([result])))
  }

  /**
   * @param {string} name of the oldest call that is under way
   * @param {object} [reply] an error, or the result of a query
   */
  answer(name, reply) {
    assert.equal(this.calls[0]?.name, name)
    const [call] = this.calls.splice(0, 1)
    return act(async () => (reply instanceof Error ? call.reject(reply) : call.resolve({ results: [reply] })))
  }

  /** @param {...string} values the contributions that have outlasted their calls */
  queue(...values) {
    const operations = values.map((likes) => ({ op: 'contribute', group: 'post:1', counters: { likes } }))
    return act(async () => this[QUEUED].publish([{ item: { operations: /** @type {any} */ (operations), madeMs: 0 }, isLeftover: true }]))
  }

  /** @param {...any} changes */
  publish(...changes) {
    return act(async () => this[QUEUED].publish(changes))
  }

  /** @param {string | undefined} user */
  become(user) {
    this.user = user
    return act(async () => this.emit('sdkStateReady', {}))
  }
}

/** @type {(revision: number, counter: number | bigint, value?: number) => object} */
const likes = (revision, counter, value) => ({ revision, counters: { likes: counter }, contributions: value === undefined ? undefined : { likes: { value, counter } } })

/** @param {{tally: any, group?: string, initial?: number, seen?: string[]}} props */
function Like({ tally, group = 'post:1', initial, seen }) {
  const { counter, value, error, pending, toggle } = useContribution(tally, group, 'likes', { initial })
  const text = `${value ? '♥' : '♡'}${counter ?? ''}${error ? ` ${error.message}` : ''}`
  useLayoutEffect(() => void (seen?.at(-1) !== text && seen?.push(text)))
  return h('button', { onClick: toggle, 'aria-busy': pending }, text)
}

/**
 * @param {import('node:test').TestContext} t
 * @param {import('react').ReactNode} element
 * @param {string} [html]
 */
async function show(t, element, html) {
  Object.assign(globalThis, { IS_REACT_ACT_ENVIRONMENT: true })
  t.after(() => Object.assign(globalThis, { IS_REACT_ACT_ENVIRONMENT: false }))
  const page = await act(async () => mount(t, element, html))
  return { ...page, click: () => act(async () => page.buttons()[0].click()), update: (/** @type {any} */ next) => act(async () => page.render(next)) }
}

/**
 * Shows a button with 7 likes of others. `seen` gets each text that it shows from then on.
 *
 * @param {import('node:test').TestContext} t
 */
async function button(t, tally = new Client()) {
  /** @type {string[]} */
  const seen = []
  const page = await show(t, h(Like, { tally, seen }))
  await tally.send(likes(1, 7, tally.user ? 0 : undefined))
  assert.deepEqual(seen.splice(0, 1), ['♡'])
  return { ...page, tally, seen }
}

test('a like shows at once, and counts once if the stream is faster than the reply', async (t) => {
  const { tally, click, seen, buttons } = await button(t)
  await click()
  assert.deepEqual([seen, buttons()[0].getAttribute('aria-busy')], [['♡7', '♥8'], 'true'])
  await tally.send(likes(2, 8, 1))
  await tally.send(likes(3, 9, 1))
  await tally.answer('contribute 1')
  await tally.answer('query', likes(2, 8, 1))
  assert.deepEqual([seen, buttons()[0].getAttribute('aria-busy')], [['♡7', '♥8', '♥9'], 'false'])
})

test('a stored click that is refused is taken back with its error, which is logged once', async (t) => {
  const warn = t.mock.fn()
  const { tally, seen } = await button(t, Object.assign(new Client(), { [WARN]: warn }))
  const stored = { item: { operations: [{ op: 'contribute', group: 'post:1', counters: { likes: '1' } }], madeMs: 0 }, isLeftover: true }
  await tally.publish(stored)
  Object.assign(stored, { failure: Object.assign(new Error('closed'), { definite: true }) })
  await tally.publish()
  await tally.answer('query', likes(2, 7, 0))
  await tally.send(likes(3, 9, 0))
  assert.deepEqual(seen.slice(0, 2).concat(seen.slice(-2)), ['♡7', '♥8', '♡7 closed', '♡9 closed'])
  assert.deepEqual(warn.mock.calls.map((call) => call.arguments), [['{"group":"post:1","keys":["likes"],"mine":true}: closed']])
})

test('liveContribution shares the state of a hook, and is silent after stop', async (t) => {
  const { tally, seen, update } = await button(t)
  /** @type {unknown[]} */
  const shown = []
  const like = liveContribution(/** @type {any} */ (tally), 'post:1', 'likes', ({ counter, value, pending }) => shown.push([counter, value, pending]))
  await act(async () => {})
  await act(async () => void like.toggle())
  like.stop()
  like.stop()
  await tally.answer('contribute 1')
  await tally.answer('query', likes(2, 9, 1))
  assert.deepEqual(shown, [[7, 0, false], [8, 1, true]])
  assert.deepEqual([seen.at(-1), tally.started, tally.streams.size], ['♥9', 1, 1])
  await update(null)
  assert.equal(tally.streams.size, 0)
})

/** Shows the answers of a poll in which the user has voted for tea, with results that never arrive by themselves. */
async function poll() {
  const tally = new Client()
  const answers = ['tea', 'coffee', 'water']
  /** @type {Record<string, import('../types/index.d.ts').ShownContribution>} */
  const shown = {}
  const buttons = Object.fromEntries(answers.map((key) => [key, liveContribution(/** @type {any} */ (tally), 'poll', key, (now) => (shown[key] = now))]))
  const resultOf = (/** @type {string} */ key, /** @type {string | undefined} */ vote, revision = 1) =>
    ({ revision, exclusive: answers, counters: { [key]: 7 + Number(key === vote) }, contributions: { [key]: { value: Number(key === vote) } } })
  for (const { part, callback } of tally.streams) callback([resultOf(part.keys[0], 'tea')])
  const text = () => answers.map((key) => `${shown[key].value}/${shown[key].counter}${shown[key].error ? '!' : ''}`).join(' ')
  const textOf = (/** @type {string | undefined} */ vote) => answers.map((key) => (key === vote ? '1/8' : '0/7')).join(' ')
  return { tally, answers, buttons, resultOf, text, textOf }
}

test('every short sequence of taps in a poll shows and stores the answer that the user means', async () => {
  for (let number = 0; number < 6 ** 3; number++) {
    const { tally, answers, buttons, resultOf, text, textOf } = await poll()
    /** @type {string | undefined} */
    let stored = 'tea'
    /** @type {string | undefined} */
    let meant = 'tea'
    let revision = 1
    /** @type {(() => void)[]} */
    const writes = []
    const write = (/** @type {() => void} */ apply) => new Promise((resolve) => writes.push(() => resolve((revision++, apply()))))
    Object.assign(tally, {
      contribute: (/** @type {string} */ _, /** @type {string} */ key) => write(() => (stored = key)),
      withdraw: (/** @type {string} */ _, /** @type {string} */ key) => write(() => (stored = stored === key ? undefined : stored)),
      query: async (/** @type {any[]} */ [part]) => ({ results: [resultOf(part.keys[0], stored, revision)] }),
    })
    // A digit chooses an answer, and whether the oldest write is applied before the next tap.
    const steps = [...number.toString(6).padStart(3, '0')].map(Number)
    for (const step of steps) {
      const key = answers[step % 3]
      void buttons[key].toggle()
      meant = meant === key ? undefined : key
      assert.equal(text(), textOf(meant), `${steps}`)
      if (step >= 3) writes.shift()?.()
      await new Promise(setImmediate)
      assert.equal(text(), textOf(meant), `${steps}`)
    }
    for (const apply of writes) apply()
    await new Promise(setImmediate)
    assert.deepEqual([stored, text()], [meant, textOf(meant)], `${steps}`)
  }
})

test('a refused vote brings the earlier answer back, and a stored one does not', async () => {
  const { tally, buttons, text, textOf } = await poll()
  const refused = buttons.coffee.toggle()
  tally.calls[0].reject(new Error('closed'))
  await refused
  assert.equal(text(), '1/8 0/7! 0/7')
  const operations = /** @type {any} */ ([{ op: 'contribute', group: 'poll', counters: { coffee: '1' } }])
  tally[QUEUED].publish([{ item: { operations, madeMs: 0 }, isLeftover: true }])
  assert.equal(text(), textOf('coffee'))
})

test('stored votes tell a page that has no results which answers exclude each other', async () => {
  const tally = new Client()
  const polls = [{ group: 'poll', answers: ['tea', 'coffee'] }]
  const stored = (/** @type {string} */ key) => ({ item: { operations: /** @type {any} */ ([{ op: 'contribute', group: 'poll', counters: { [key]: '1' } }]), polls, madeMs: 0 }, isLeftover: true })
  tally[QUEUED].publish([stored('likes'), stored('tea'), stored('coffee')])
  /** @type {Record<string, unknown>} */
  const shown = {}
  const [tea] = ['tea', 'coffee', 'likes'].map((key) => liveContribution(/** @type {any} */ (tally), 'poll', key, ({ value }) => (shown[key] = value)))
  await new Promise(setImmediate)
  assert.deepEqual(shown, { tea: 0, coffee: 1, likes: 1 })
  void tea.toggle()
  assert.deepEqual(shown, { tea: 1, coffee: 0, likes: 1 })
})

test('the contribution is unknown until it is loaded or set, and toggle does not guess it', async () => {
  const tally = new Client()
  /** @type {unknown[]} */
  const shown = []
  const like = liveContribution(/** @type {any} */ (tally), 'post:1', 'likes', ({ loaded, value }) => shown.push([loaded, value]))
  await like.toggle()
  assert.deepEqual([shown, tally.calls], [[[false, 0]], []])
  void like.set(5)
  assert.deepEqual([shown.at(-1), tally.calls.map(({ name }) => name)], [[true, 5], ['contribute 5']])
  like.stop()
})

test('a like that is taken back does not return with a slow stream', async (t) => {
  const { tally, click, seen } = await button(t)
  await click()
  await click()
  await tally.answer('contribute 1')
  await tally.answer('withdraw')
  await tally.answer('query', likes(3, 7, 0))
  await tally.send(likes(2, 8, 1))
  assert.deepEqual(seen, ['♡7', '♥8', '♡7'])
  await tally.send(likes(4, 8, 1)) // from another tab
  assert.equal(seen.at(-1), '♥8')
})

test('a stream that continues clears its error, also with a result from before the last click', async (t) => {
  const { tally, click, seen } = await button(t)
  await click()
  await tally.answer('contribute 1')
  await tally.answer('query', likes(2, 8, 1))
  await tally.send({ error: new Error('expired') })
  await tally.send(likes(1, 7, 0))
  assert.deepEqual(seen, ['♡7', '♥8', '♥8 expired', '♥8'])
})

test('an error rolls back, and the next click clears it', async (t) => {
  const { tally, click, seen } = await button(t)
  await click()
  await tally.send(likes(2, 8, 0))
  await tally.answer('contribute 1', new Error('refused'))
  await click()
  assert.deepEqual(seen, ['♡7', '♥8', '♥9', '♡8 refused', '♥9'])
})

test('an error shows before the read for an earlier click, and the next user does not see it', async (t) => {
  const { tally, click, seen } = await button(t)
  await click()
  await click()
  await tally.answer('contribute 1')
  await tally.answer('withdraw', new Error('refused'))
  assert.equal(seen.at(-1), '♡7 refused')
  await tally.become('bob')
  await tally.answer('query', likes(2, 8, 1))
  assert.equal(seen.at(-1), '♡')
})

test('the first like of a guest stays while the client gets its guest', async (t) => {
  const { tally, click, seen } = await button(t, Object.assign(new Client(), { user: undefined }))
  await click()
  tally.user = 'guest'
  await tally.send(likes(1, 7, 0))
  await tally.answer('contribute 1')
  await tally.answer('query', likes(2, 8, 1))
  assert.deepEqual([seen, tally.started], [['♡7', '♥8'], 1])
})

test('the next user neither sees nor sends the clicks of the last', async (t) => {
  const { tally, click, seen } = await button(t)
  for (const _ of [1, 2, 3]) await click()
  const made = tally.calls.map(({ name }) => name)
  assert.deepEqual(made, ['contribute 1', 'withdraw', 'contribute 1'])
  await tally.become('bob')
  assert.equal(seen.at(-1), '♡', 'even the counter may be private')
  for (const name of made) await tally.answer(name)
  await tally.answer('query', likes(2, 8, 0))
  assert.deepEqual([seen.at(-1), tally.calls], ['♡8', []])
})

test('the next user sees nothing of the last, also if their tokens name nobody', async (t) => {
  const { tally, click, seen } = await button(t, Object.assign(new Client(), { user: undefined }))
  const changeUser = () => act(async () => tally.emit('userChanged', { user: undefined }))
  await click()
  await tally.answer('contribute 1')
  await changeUser()
  await tally.answer('query', likes(2, 8, 1))
  assert.equal(seen.at(-1), '♡', 'the read of the last user has arrived late')

  await tally.send(likes(3, 8, 0))
  await click()
  await changeUser()
  await tally.answer('contribute 1', new Error('refused'))
  assert.equal(seen.at(-1), '♡')
})

test('the error of a click with an unknown outcome ends when the click has counted', async (t) => {
  const { tally, click, seen } = await button(t)
  await click()
  await tally.answer('contribute 1', Object.assign(new Error('unknown'), { definite: false }))
  await tally.send(likes(2, 8, 0))
  await tally.send(likes(3, 9, 1))
  assert.deepEqual(seen.slice(-3), ['♡7 unknown', '♡8 unknown', '♥9'])
})

for (const [name, result, last] of /** @type {const} */ ([['has counted', likes(2, 8, 1), '♥8'], ['is refused', likes(2, 7, 0), '♡7 unknown']])) {
  test(`a like that waits in the queue is shown until it ${name}`, async (t) => {
    const { tally, click, seen } = await button(t)
    await click()
    await tally.queue('1')
    await tally.answer('contribute 1', Object.assign(new Error('unknown'), { definite: false }))
    await tally.queue()
    await tally.answer('query', result)
    assert.deepEqual(seen, ['♡7', '♥8', '♥8 unknown', last])
  })
}

/** @type {(op: string, value: number, more?: object) => {item: {operations: object[], unsent: boolean}}} */
const amount = (op, value, more) => ({ item: { operations: [{ op, group: 'post:1', counters: { likes: String(value) }, ...more }], unsent: true } })

/**
 * Shows a counter of 7 with the queue's increases, and without them.
 *
 * @param {import('node:test').TestContext} t
 */
async function counters(t) {
  const tally = new Client()
  const Count = (/** @type {{includeQueued?: boolean}} */ options) => `${useCounter(/** @type {any} */ (tally), 'post:1', 'likes', options).value};`
  const { container } = await show(t, h('p', null, h(Count, { includeQueued: true }), h(Count)))
  await tally.send(likes(1, 7))
  t.mock.timers.enable({ apis: ['setTimeout'] })
  return { tally, container, pass: (/** @type {number} */ ms) => act(async () => t.mock.timers.tick(ms)) }
}

for (const first of ['stream', 'response']) {
  test(`an increase shows at once, and needs no read if the ${first} comes first`, async (t) => {
    const { tally, container, pass } = await counters(t)
    const clap = amount('increase', 2)
    await tally.publish(clap, amount('increase', 50, { max: '10' }), amount('increase', 50, { group: 'post:2' }))
    assert.equal(container.textContent, '9;7;')
    await tally.send(likes(2, 8)) // somebody else's
    assert.equal(container.textContent, '10;8;')
    clap.item.unsent = false
    if (first === 'response') await tally.publish()
    assert.equal(container.textContent, '10;8;')
    await tally.send(likes(3, 10))
    assert.equal(container.textContent, '10;10;')
    await tally.publish()
    await pass(1000)
    assert.deepEqual([container.textContent, tally.calls], ['10;10;', []])
  })
}

test('an increase that an earlier page has sent is not added to a value that may have it', async (t) => {
  const { tally, container } = await counters(t)
  const sent = (/** @type {number} */ value, /** @type {number} */ madeMs) => ({ item: { ...amount('increase', value).item, unsent: false, madeMs } })
  await tally.publish(sent(5, Date.now() - 60_000), sent(1, Date.now()))
  assert.equal(container.textContent, '8;7;')
})

test('a decrease that the stream does not bring ends with a read, and an unsent one at once', async (t) => {
  const { tally, container, pass } = await counters(t)
  const sent = amount('decrease', 1)
  await tally.publish(sent, amount('decrease', 2))
  assert.equal(container.textContent, '4;7;')
  sent.item.unsent = false
  await tally.publish()
  await pass(1000)
  assert.equal(container.textContent, '6;7;')
  await tally.answer('query', likes(1, 7))
  assert.equal(container.textContent, '7;7;')
})

test('the gifts of others do not hide an increase of the own contribution', async (t) => {
  const tally = new Client()
  const Gifts = () => {
    const { value, counter } = useContribution(/** @type {any} */ (tally), 'post:1', 'likes', { includeQueued: true })
    return `${value} of ${counter}`
  }
  const { container } = await show(t, h(Gifts))
  await tally.send(likes(1, 7, 1))
  const gift = amount('increase-contribution', 5)
  gift.item.unsent = false
  await tally.publish(gift)
  await tally.send(likes(2, 17, 1))
  assert.equal(container.textContent, '6 of 22')
  await tally.send(likes(3, 22, 6))
  assert.equal(container.textContent, '6 of 22')
})

test('a click that another tab has completed shows no error', async (t) => {
  const { tally, click, seen } = await button(t)
  await click()
  await tally.answer('contribute 1', Object.assign(new Error('unknown'), { definite: false, [SETTLED]: true }))
  await tally.answer('query', likes(3, 7, 0))
  assert.deepEqual(seen, ['♡7', '♥8', '♡7'])
})

test('in any order of clicks and replies, the button shows the last click', async (t) => {
  for (const seed of seedsOf(byTier(5, 20))) {
    const chance = chanceOf(seed)
    const { tally, click, seen } = await button(t)
    const wanted = ['♡7']
    /** @type {object[]} results on their way */
    const stream = []
    let [revision, mine] = [1, 0]
    for (let step = 0; step < 40 || stream.length + tally.calls.length > 0; step++) {
      const [choice, name] = [chance(), tally.calls[0]?.name]
      if (choice < 0.25 && step < 40) {
        await click()
        wanted.push(wanted.at(-1) === '♡7' ? '♥8' : '♡7')
      } else if (choice < 0.5) {
        for (const result of stream.splice(0, 1)) await tally.send(result)
      } else if (name === 'query') {
        await tally.answer(name, likes(revision, 7 + mine, mine))
      } else if (name) {
        mine = Number(name !== 'withdraw')
        stream.push(likes(++revision, 7 + mine, mine))
        if (chance() < 0.3) for (const result of stream.splice(0)) await tally.send(result)
        await tally.answer(name)
      }
    }
    assert.deepEqual([seen, mine], [wanted, Number(wanted.at(-1) === '♥8')], `TALLY_SEED=${seed}`)
  }
})

test('values beyond 2^53 stay exact', async (t) => {
  const { tally, click, seen } = await button(t)
  await tally.send(likes(2, 2n ** 62n, 0))
  await click()
  assert.equal(seen.at(-1), `♥${2n ** 62n + 1n}`)
})

test('buttons of one counter share a live query and a click, until the last is gone', async (t) => {
  const tally = new Client()
  const page = await show(t, [1, 2].map((key) => h(Like, { key, tally })))
  await tally.send(likes(1, 7, 0))
  await page.click()
  assert.deepEqual([page.container.textContent, tally.started], ['♥8♥8', 1])
  await page.update(h(Like, { tally, group: 'post:2' }))
  assert.equal(page.container.textContent, '♡')
  await tally.answer('contribute 1')
  await tally.answer('query', new Error('unreachable'))
  assert.deepEqual([...tally.streams].map(({ part }) => part.group), ['post:2'])
  await page.update(null)
  assert.deepEqual([tally.streams.size, tally.has('sdkStateReady')], [0, false])
})

test('a refusal is shown with the last value, and ends with a login', async (t) => {
  const { tally, seen } = await button(t)
  await tally.send({ error: new Error('forbidden') })
  await tally.send(likes(2, 8, 0))
  await act(async () => [...tally.streams][0].failed(new Error('expired')))
  await tally.become('ann')
  await tally.send(likes(3, 9, 0))
  assert.deepEqual(seen, ['♡7', '♡7 forbidden', '♡8', '♡8 expired', '♡9'])
})

test('a server renders the initial values and starts nothing, and the page hydrates them', async (t) => {
  const tally = /** @type {any} */ (new Client())
  const entries = [{ group: 'post:1', user: 'ann', value: 3, rank: 1 }]
  const Page = () => [
    useCounter(tally, 'post:1', 'constructor', { initial: 5 }).value,
    useRanking(tally, 'hot', { limit: 3, initial: { entries, count: 1 } }).entries?.[0].group,
    useContributors(tally, 'post:1', 'gifts').count ?? 'loading',
  ].join(' ')
  const element = h('p', null, h(Page), h(Like, { tally, initial: 7 }))
  const html = renderToString(element)
  assert.deepEqual([html, tally.started], ['<p>5 post:1 loading<button aria-busy="false">♡7</button></p>', 0])

  const page = await show(t, element, html)
  assert.deepEqual([page.container.innerHTML, page.errors], [html, []])
  assert.deepEqual([...tally.streams].map(({ part }) => part), [
    { group: 'post:1', keys: ['constructor'] }, { ranking: 'hot', limit: 3 }, { group: 'post:1', contributors: 'gifts' }, { group: 'post:1', keys: ['likes'], mine: true },
  ])
  await page.click() // the 7 may include Ann
  assert.deepEqual([page.buttons()[0].textContent, tally.calls], ['♡7', []])
  await tally.send({ ...likes(1, 7, 1), entries: [{ group: 'post:2' }], count: 4 })
  assert.equal(page.container.textContent, '0 post:2 4♥7')
})

test('mistakes are explained', () => {
  assert.throws(() => renderToString(h(Like, { tally: 'post:1' })), /the client that connect\(\) returns/)
  const Rating = () => void useContribution(/** @type {any} */ (new Client()), 'post:1', 'stars').set(/** @type {any} */ ({ type: 'click' }))
  assert.throws(() => renderToString(h(Rating)), /a contribution is an integer/)
})
