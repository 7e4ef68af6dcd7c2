// A simulated audience, so that the page has something to show.

import { setTimeout as sleep } from 'node:timers/promises'
import { ANSWERS, GIFTS, STREAMS, minuteOf } from './page/catalog.js'

/** @typedef {import('../../sdk/js/types/index.d.ts').BatchOperation} Operation */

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
 * @param {string} groupID
 * @param {number} size about so many watch
 * @param {number} seconds
 * @param {number} ago in seconds
 * @returns {Operation[]}
 */
function act(groupID, size, seconds, ago) {
  const time = Date.now() - 1000 * ago
  const mood = 1 + 0.55 * Math.sin(time / 420_000) + 0.3 * Math.sin(time / 110_000)
  const guest = () => `guest-${guests++}`
  return [
    ...about(ago < STAY_SECONDS ? (size * seconds) / STAY_SECONDS : 0, () => [
      { op: 'contribute', groupID, existing: true, user: guest(), counters: { viewers: 1 }, ttl: `${STAY_SECONDS - ago}s` },
    ]),
    ...about((size * seconds * mood) / 2000, () => /** @type {Operation[]} */ ([
      { op: 'contribute', groupID, existing: true, user: guest(), counters: { likes: 1 } },
      // The backend counts only the likes that come while it runs.
      { op: 'increase', groupID: minuteOf(groupID, time), counters: { likes: 1 }, ttlIfNone: `${3600 - ago}s` },
    ]).slice(0, ago > 0 ? 2 : 1)),
    ...about((size * seconds) / 6000, () => [{ op: 'contribute', groupID, existing: true, user: guest(), counters: { [pick([...ANSWERS.keys()])]: 1 } }]),
    ...about((size * seconds) / 80_000, () => [{ op: 'increase-contribution', groupID, existing: true, user: pick(GIVERS), counters: { gifts: pick([...GIFTS.values()]) } }]),
  ]
}

/**
 * Makes up the last hour, and then continues until the streams end.
 *
 * @param {import('../../sdk/js/types/index.d.ts').Chat} tally with the token of a service
 */
export async function simulate(tally) {
  const all = (/** @type {number} */ seconds, /** @type {number} */ ago) => [...STREAMS.keys()].flatMap((id, i) => act(id, 1300 * 0.6 ** i, seconds, ago))
  const past = Array.from({ length: 3540 }, (_, i) => all(1, i + 1)).reverse().flat()
  while (past.length > 0) await tally.batchGroupCounters({ operations: past.splice(0, BATCH_MAX) })
  void (async () => {
    for (;;) {
      await sleep(500)
      try {
        await tally.batchGroupCounters({ operations: all(0.5, 0) })
      } catch (/** @type {any} */ error) {
        if (error.reason === 'counter_not_found') return
        console.warn(`the audience: ${error.message}`)
      }
    }
  })()
}
