// A large room shows only the newest values. It relies on events that never go back, and that end
// with the last value.

import assert from 'node:assert/strict'

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, SERVICE_TOKEN: token } = process.env
const LIKES = 200

const crowd = TIM.connect(url, { token, timeout: 60_000 })
const viewer = TIM.connect(url, { token, timeout: 60_000, conflate: true })
/** @type {{value: number, contributor?: unknown}[]} */
const events = []
const complete = new Promise((resolve) => {
  viewer.on(TIM.EVENT.GROUP_COUNTER_UPDATED, ({ data }) => {
    events.push(data)
    if (data.value === LIKES) resolve(undefined)
  })
})
await viewer.joinGroup({ groupID: 'conflated' })
await Promise.all(Array.from({ length: LIKES }, (_, i) => crowd.contribute('conflated', 'likes', { user: `fan${i}` })))
await complete

const values = events.map(({ value }) => value)
assert.deepEqual(values, [...new Set(values)].sort((a, b) => a - b))
assert.ok(events.every(({ contributor }) => contributor === undefined), 'the events are not conflated')
await Promise.all([crowd.destroy(), viewer.destroy()])
