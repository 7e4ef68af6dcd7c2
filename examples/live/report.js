// The host's report, which needs one call: the nodes compute it from their history.

import { MINUTE_MS, STREAMS } from './page/catalog.js'

/** @type {(value: number | bigint) => string} */
const format = (value) => value.toLocaleString('en')
/** @type {(...cells: string[]) => string} */
const row = (...cells) => cells.map((cell) => cell.padStart(9)).join('')

/**
 * Returns a stream's peak audience, and its viewers, hearts and gifts for each minute, as text.
 * It fails if the history does not reach back to the opening, because a part would give a wrong peak.
 *
 * @param {import('../../sdk/js/types/index.d.ts').Chat} tally with the token of a service
 * @param {string} stream
 * @param {Date} opened a time before its counters were created
 */
export async function reportOf(tally, stream, opened) {
  const since = new Date(MINUTE_MS * Math.floor(opened.getTime() / MINUTE_MS))
  const { counters: { viewers, hearts, gifts } } = await tally.timeline(stream, { since, step: '1m', keys: ['viewers', 'hearts', 'gifts'] })
  return [
    `${STREAMS.get(stream)}: the peak audience was ${format(viewers.peak ?? 0)}`,
    row('minute', 'viewers', 'hearts', 'removed', 'coins'),
    ...viewers.points.map(({ time, high }, i) =>
      row(time.toTimeString().slice(0, 5), ...[high, hearts.points[i].added, hearts.points[i].removed, gifts.points[i].added].map(format))),
  ].join('\n')
}
