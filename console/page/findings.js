import { $, element, showRows, write } from './dom.js'

/** @typedef {{code: string, severity: 'notice' | 'warning' | 'critical', text: string, next: string}} Finding */

/** The tile of the summary that findings are about, by the first word of their code. */
const TILES = { '#health': ['member', 'no', 'not'], '#memory': ['state'], '#disk': ['disk'], '#archive': ['archive'] }

/**
 * Shows the findings of a node in the banner. The page itself judges nothing.
 *
 * @param {Finding[]} [findings] missing if the overview did not arrive
 */
export function showFindings(findings = [{ code: 'unjudged', severity: 'notice', text: 'this node has sent no findings', next: 'run: tally status' }]) {
  $('#dashboard').classList.remove('stale')
  showBanner(findings)
  for (const [tile, topics] of Object.entries(TILES)) {
    $(tile).classList.toggle('alarm', findings.some(({ code }) => topics.includes(code.split('_')[0])))
  }
}

/**
 * Marks all figures as stale, until the next call of showFindings.
 *
 * @param {Date} since when they were last read
 */
export function showOutage(since) {
  $('#dashboard').classList.add('stale')
  const text = `the page cannot read the cluster; all figures are stale, from ${since.toLocaleTimeString('en-GB')}`
  showBanner([{ code: 'outage', severity: 'critical', text, next: 'check your connection and that the nodes run, with: tally status' }])
}

/** @param {Finding[]} findings */
function showBanner(findings) {
  $('#findings').hidden = findings.length === 0
  const create = () => element('li', {}, element('b'), element('span'), element('small'))
  showRows($('#findings ul'), findings.map((finding, i) => ({ ...finding, id: `${i} ${finding.code}` })), ({ id }) => id, create, (row, { severity, text, next }) => {
    row.className = severity
    write(row.children[0], severity[0].toUpperCase() + severity.slice(1))
    write(row.children[1], text)
    write(row.children[2], `Next: ${next}`)
  })
}
