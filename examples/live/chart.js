// Copies each stream's highest number of viewers from the change feed into counters that pages may
// read: one for each minute, and one for the whole stream. Repeating these writes is harmless, so any
// number of backends can run this, and none needs to store a cursor.

import { MINUTE_MS, chartOf, peakOf } from './page/catalog.js'

const CHART_MINUTES = 60
const WRITE_TIMEOUT_MS = 300_000 // outlasts an outage

/** @typedef {import('../../sdk/js/types/index.d.ts').LoggedChange} Change */

/**
 * Runs until the feed fails.
 *
 * @param {import('../../sdk/js/types/index.d.ts').Chat} tally with the token of a service
 * @param {Date} since
 * @param {string} ttl of the streams
 */
export async function keepChart(tally, since, ttl) {
  /** @type {Map<string, Change>} */
  const previous = new Map()
  for await (const { changes } of tally.changes('live:', { since })) {
    const highs = highsOf(/** @type {Change[]} */ (changes), previous)
    await Promise.all([...highs].map(([group, value]) =>
      tally.set(group, 'viewers', value, { keep: 'highest', ttl: group.startsWith('chart:') ? '61m' : ttl, timeout: WRITE_TIMEOUT_MS })
        .catch((error) => console.warn(`the chart: ${error.message}`))))
  }
}

/**
 * Returns the highest number of viewers for each group of a chart or a peak.
 *
 * @param {Change[]} changes of one page
 * @param {Map<string, Change>} previous the last change of each stream's viewers; it is kept current
 */
export function highsOf(changes, previous) {
  /** @type {Map<string, number>} */
  const highs = new Map()
  const raise = (/** @type {string} */ group, /** @type {Change} */ { value = 0 }) => highs.set(group, Math.max(highs.get(group) ?? 0, Number(value)))
  // Nobody has seen the values inside a batch, so only the last one of each revision counts.
  const visible = new Map(changes.filter(({ key }) => key === 'viewers').map((change) => [`${change.revision} ${change.group}`, change]))
  for (const change of visible.values()) {
    const { group, time } = change
    // The earlier value has lasted until now, also through minutes without a change.
    const before = previous.get(group) ?? change
    const minutes = Math.floor(time.getTime() / MINUTE_MS) - Math.floor(before.time.getTime() / MINUTE_MS)
    for (let ago = 0; ago < Math.min(minutes, CHART_MINUTES); ago++) raise(chartOf(group, time.getTime() - ago * MINUTE_MS), before)
    raise(chartOf(group, time.getTime()), change)
    raise(peakOf(group), change)
    previous.set(group, change)
  }
  return highs
}
