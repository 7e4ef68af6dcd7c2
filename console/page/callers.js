import { $, cell, element, format, showName } from './dom.js'
import { formatMs } from './traffic.js'

/**
 * @typedef {object} Caller
 * @property {string} [name]
 * @property {string} [role]
 * @property {string} [address]
 * @property {number} calls
 * @property {number} seconds
 * @property {Record<string, number>} [refusals] by error code
 */

const CALLERS_MAX = 10

/** @param {Caller[]} [callers] the busiest first; missing if the overview did not arrive */
export function showCallers(callers) {
  $('#callers').hidden = !callers
  $('#callers tbody').replaceChildren(...(callers ?? []).slice(0, CALLERS_MAX).map(row))
}

/** @param {Caller} caller */
function row({ name, role, address, calls, seconds, refusals = {} }) {
  const commonestFirst = Object.entries(refusals).sort(([, a], [, b]) => b - a)
  const refused = commonestFirst.reduce((sum, [, count]) => sum + count, 0)
  return element('tr', {},
    element('th', { scope: 'row' }, showName(name ?? address ?? '–')),
    cell('Role', role ?? '–', ''),
    cell('Calls', format(calls), 'number'),
    cell('Time', formatMs(1000 * seconds), 'number'),
    cell('Refused', format(refused), 'number'),
    cell('Commonest refusal', commonestFirst[0]?.[0] ?? '–', 'refusal'))
}
