import { $, cell, element, format, formatBytes, groupLink, plural, showName, write } from './dom.js'

// No link to a group begins like this, because "/" in an ID is encoded.
export const USAGE_HASH = '#/usage/'
const PARTS_MAX = 20
const COUNTS = { Groups: 'groups', Counters: 'counters', Contributions: 'contributions', Holds: 'holds' }

/**
 * Shows which prefixes fill the memory, as "tally usage" does. It measures only once, because the
 * node must visit every group.
 *
 * @param {import('./nodes.js').Get} get
 * @param {string} prefix
 * @param {AbortSignal} signal
 */
export async function showUsage(get, prefix, signal) {
  write($('#usage-title'), prefix ? `Data size of ${showName(prefix)}*` : 'Data size by prefix')
  write($('#usage > p'), 'Measuring')
  $('#usage tbody').replaceChildren()
  try {
    const { parts, total, state } = await measure(get, prefix, signal)
    const largest = parts.sort((a, b) => b.bytes - a.bytes).slice(0, PARTS_MAX)
    const rest = {
      '(others)': largest.reduce((left, { bytes }) => left - bytes, total.bytes),
      ...(prefix ? {} : { '(deduplication IDs)': state.deduplicationIds.bytes, '(rankings)': state.rankingsBytes }),
    }
    const link = (name) => element('a', { href: name !== prefix && /[:/]$/.test(name) ? USAGE_HASH + encodeURIComponent(name) : groupLink(name) }, showName(name))
    $('#usage tbody').replaceChildren(
      ...largest.map((part) => row(link(part.prefix), part)),
      ...Object.entries(rest).filter(([, bytes]) => bytes > 0).map(([name, bytes]) => row(name, { bytes })))
    write($('#usage > p'), `${formatBytes(total.bytes)} in ${plural(total.groups, 'group')}, measured at ${new Date().toLocaleTimeString('en-GB')}`)
  } catch (error) {
    if (!signal.aborted) write($('#usage > p'), `Not known: ${error.message}`)
  }
}

/**
 * Adds up all pages. A part can continue on the next page.
 *
 * @param {import('./nodes.js').Get} get
 * @param {string} prefix
 * @param {AbortSignal} signal
 */
async function measure(get, prefix, signal) {
  const add = (a, b) => ({ ...b, ...Object.fromEntries([...Object.values(COUNTS), 'bytes'].map((field) => [field, (a?.[field] ?? 0) + b[field]])) })
  const parts = new Map()
  let page, total
  do {
    page = await get('/v1/cluster/usage', { prefix, limit: PARTS_MAX, cursor: page?.next }, signal)
    for (const part of page.parts) parts.set(part.prefix, add(parts.get(part.prefix), part))
    total = add(total, page.total)
  } while (page.next)
  return { parts: [...parts.values()], total, state: page.state }
}

/** @type {(name: Node | string, size: Record<string, number>) => HTMLElement} */
const row = (name, size) => element('tr', {},
  element('th', { scope: 'row' }, name),
  ...Object.entries(COUNTS).map(([label, field]) => cell(label, field in size ? format(size[field]) : '–', 'number')),
  cell('Size', formatBytes(size.bytes), 'number'))
