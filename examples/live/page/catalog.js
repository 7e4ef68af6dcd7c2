// The streams, and the names of their counters. The page and the backend share this file.

/** @type {Map<string, string>} titles by group ID */
export const STREAMS = new Map([
  ['live:sunset', 'Sunset over the ridge'],
  ['live:aurora', 'Waiting for the northern lights'],
  ['live:dunes', 'Dawn in the dunes'],
  ['live:fjord', 'A slow boat through the fjord'],
  ['live:night', 'Counting stars'],
])

/** @type {Map<string, string>} the answers of the poll, by key */
export const ANSWERS = new Map([['lake', 'The lake'], ['summit', 'The summit'], ['forest', 'The forest']])

/** @type {Map<string, number>} coins by gift */
export const GIFTS = new Map([['Star', 10], ['Gem', 50], ['Crown', 200]])

/** @param {string} user */
export const walletOf = (user) => `wallet:${user}`

/** @param {string} stream */
export const peakOf = (stream) => `peak:${stream}`

export const MINUTE_MS = 60_000

/**
 * Returns the group with the highest number of viewers that a stream had in one minute.
 *
 * @param {string} stream
 * @param {number} time in Unix milliseconds
 */
export const chartOf = (stream, time) => `chart:${stream}:${new Date(time).toISOString().slice(0, 16)}`
