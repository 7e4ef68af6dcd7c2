// Handlers of events and watches call the client again.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, TALLY_TOKEN: token } = process.env

const tim = TIM.create({ SDKAppID: 0, endpoints: [url], token, timeout: 60_000 })
const updated = new Promise((resolve) => {
  tim.on(TIM.EVENT.GROUP_COUNTER_UPDATED, ({ data }) => resolve(tim.getGroupCounters({ groupID: data.groupID })))
})
await tim.joinGroup({ groupID: 'events' })
await tim.increaseGroupCounter({ groupID: 'events', key: 'likes', value: 2 })
assert.deepEqual((await updated).data.counters, { likes: 2 })

const seen = []
await new Promise((resolve, reject) => {
  tim.watch('chain', ({ n = 0 }) => {
    seen.push(n)
    if (n < 3) tim.increase('chain', 'n').catch(reject)
    else resolve()
  }, reject)
})
assert.deepEqual(seen, [0, 1, 2, 3])

const groups = await new Promise((resolve, reject) => tim.watchPrefix('chai', resolve, reject))
assert.equal(groups.get('chain').n, 3)
await tim.destroy()
