// A simulated audience, so that the page has something to show.

import { setTimeout as sleep } from 'node:timers/promises'
import { ANSWERS, GIFTS, MINUTE_MS, STREAMS, chartOf } from './page/catalog.js'

/** @typedef {import('../../sdk/js/types/index.d.ts').Operation} Operation */

const GIVERS = ['Mia', 'Noah', 'Yuki', 'Omar', 'Lena', 'Ravi', 'Sofia', 'Tom', 'Ines', 'Kofi']
const STAY_SECONDS = 60
const BATCH_MAX = 1000

/** @type {<T>(list: T[]) => T} prefers the first ones */
const pick = (list) => list[Math.floor(list.length * Math.random() ** 1.6)]
/** @type {(mean: number, make: () => Operation[]) => Operation[]} */
const about = (mean, make) => Array.from({ length: Math.floor(mean + Math.random()) }, () => make()).flat()
let guests = 0

/**
 * Returns what the audience of a stream does within some seconds.
 *
 * @param {string} group
 * @param {number} size about so many watch
 * @param {number} seconds
 * @param {number} ago in seconds
 * @returns {Operation[]}
 */
function act(group, size, seconds, ago) {
  const time = Date.now() - 1000 * ago
  const mood = 1 + 0.55 * Math.sin(time / 420_000) + 0.3 * Math.sin(time / 110_000)
  const guest = () => `guest-${guests++}`
  return [
    ...about(ago < STAY_SECONDS ? (size * seconds) / STAY_SECONDS : 0, () => [
      { op: 'contribute', group, key: 'viewers', user: guest(), ttl: `${STAY_SECONDS - ago}s` },
    ]),
    ...about((size * seconds * mood) / 2000, () => [{ op: 'contribute', group, key: 'likes', user: guest() }]),
    ...about(ago < STAY_SECONDS ? (size * seconds * mood) / 200 : 0, () => [{ op: 'increaseContribution', group, key: 'hearts', user: pick(GIVERS), value: pick([1, 2, 5, 9]) }]),
    ...about((size * seconds) / 6000, () => [{ op: 'contribute', group, key: pick([...ANSWERS.keys()]), user: guest() }]),
    ...about((size * seconds) / 80_000, () => [{ op: 'increaseContribution', group, key: 'gifts', user: pick(GIVERS), value: pick([...GIFTS.values()]) }]),
  ]
}

/**
 * Makes up the last hour, which the report counts in its first minute, and then
 * continues in each stream while it is open.
 *
 * @param {import('../../sdk/js/types/index.d.ts').Chat} tally with the token of a service
 */
export async function simulate(tally) {
  await Promise.all([...STREAMS.keys()].map(async (group, i) => {
    const size = 1300 * 0.6 ** i
    /** @param {Operation[]} operations rules do not apply to a service, so it adds the condition itself */
    const send = (operations) => tally.batch([{ op: 'require', group, key: 'open', min: 1 }, ...operations]).catch((error) => {
      if (error.reason !== 'condition_failed') console.warn(`the audience: ${error.message}`)
    })
    const past = Array.from({ length: 3540 }, (_, ago) => act(group, size, 1, ago + 1)).reverse().flat()
    for (let ago = 1; ago < 60; ago++) {
      const value = Math.round(size * (0.9 - ago / 80 + 0.08 * Math.sin(ago / 3)))
      past.push({ op: 'set', group: chartOf(group, Date.now() - ago * MINUTE_MS), key: 'viewers', value, ttl: `${61 - ago}m` })
    }
    while (past.length > 0) await send(past.splice(0, BATCH_MAX - 1))
    void (async () => {
      for (;;) {
        await sleep(500)
        await send(act(group, size, 0.5, 0))
      }
    })()
  }))
}
