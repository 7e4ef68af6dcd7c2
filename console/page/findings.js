import { $, element, showRows, write } from './dom.js'

/**
 * @typedef {{code: string, severity: 'notice' | 'warning' | 'critical', text: string, next: string}} Finding
 * @typedef {{className: string, title: string, text: string, note: string}} Entry of the banner
 */

/** The tile of the summary that findings are about, by the first word of their code. */
const TILES = { '#health': ['member', 'no', 'not'], '#memory': ['state'], '#disk': ['disk'], '#archive': ['archive'] }

/**
 * Shows the findings of a node in the banner. The page itself judges nothing.
 *
 * @param {Finding[]} [findings] the most severe first; missing if the overview did not arrive
 */
export function showFindings(findings = [{ code: 'unjudged', severity: 'notice', text: 'this node has sent no findings', next: 'run: tally status' }]) {
  $('#dashboard').classList.remove('stale')
  showBanner(findings.length > 0 ? findings.map(entryOf) : [{ className: 'well', title: 'OK', text: 'no problems were found', note: '' }])
  for (const [tile, topics] of Object.entries(TILES)) {
    $(tile).classList.toggle('alarm', findings.some(({ code }) => topics.includes(code.split('_')[0])))
  }
}

/**
 * Says in the banner why a token sees no findings, and what narrows the token.
 *
 * @param {string} refusal
 * @param {string[]} limits
 */
export function showLimits(refusal, limits) {
  $('#dashboard').classList.remove('stale')
  showBanner([{ className: 'limits', title: 'Limited', text: `${refusal} `, note: limits.join(' ') }])
}

/**
 * Marks all figures as stale, until the next call of showFindings or showLimits.
 *
 * @param {Date} since when they were last read
 */
export function showOutage(since) {
  $('#dashboard').classList.add('stale')
  const text = `the page cannot read the cluster; all figures are stale, from ${since.toLocaleTimeString('en-GB')}`
  showBanner([entryOf({ code: 'outage', severity: 'critical', text, next: 'check your connection and that the nodes run, with: tally status' })])
}

/** @type {(finding: Finding) => Entry} */
const entryOf = ({ severity, text, next }) => ({ className: severity, title: severity[0].toUpperCase() + severity.slice(1), text, note: `Next: ${next}` })

/**
 * The banner always takes the same space, so that the page does not jump during an outage. It has
 * room for the first entry, and its button unfolds all of them over the page.
 *
 * @param {Entry[]} entries
 */
function showBanner(entries) {
  const create = () => element('li', {}, element('p', {}, element('b'), element('span')), element('small'))
  showRows($('#findings ul'), entries.map((entry, i) => ({ ...entry, id: String(i) })), ({ id }) => id, create, (row, { className, title, text, note }) => {
    row.className = className
    write(row.querySelector('b'), title)
    write(row.querySelector('span'), text)
    write(row.querySelector('small'), note)
  })
  const button = $('#findings button')
  button.hidden = entries[0].className === 'well'
  if (button.hidden) button.ariaExpanded = false
  button.onclick = () => (button.ariaExpanded = button.ariaExpanded !== 'true')
  write(button, entries.length > 1 ? `${entries.length - 1} more` : 'Details')
}
