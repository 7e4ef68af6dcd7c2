import { $, format, groupLink, plural, repeat, showName, showRanks, showRows, write } from './dom.js'
import { linkRow } from './groups.js'
import { Pages, REFRESH_MS } from './pages.js'

// No link to a group begins like this, because "/" in an ID is encoded.
export const RANKING_HASH = '#/rankings/'
export const CONTRIBUTIONS_PATH = '/v1/groups/-/counters/-/contributions' // browsers and proxies change names in a path
const GROUPS_A_PAGE = 10
const CONTRIBUTORS_A_PAGE = 5

/** @type {(ranking: {prefix: string, key: string}) => string} */
const describe = ({ prefix, key }) => `${showName(prefix)}… by ${showName(key)}`

/**
 * Lists the rankings that the caller may see.
 *
 * @param {import('./nodes.js').Get} get
 * @param {AbortSignal} signal
 */
export function listRankings(get, signal) {
  $('#rankings').hidden = true
  repeat(REFRESH_MS, signal, async () => {
    const { rankings } = await get('/v1/rankings').catch(() => ({}))
    if (signal.aborted) return
    $('#rankings ul').classList.toggle('old', !rankings)
    if (!rankings) return
    $('#rankings').hidden = rankings.length === 0
    showRows($('#rankings ul'), rankings, ({ name }) => name, ({ name }) => linkRow(name, RANKING_HASH + encodeURIComponent(name)), (row, ranking) => {
      write(row.querySelector('small'), `${describe(ranking)} · ${ranking.ready ? plural(ranking.count, 'group') : 'being built'}`)
    })
  })
}

/**
 * @param {import('./nodes.js').Get} get
 * @param {string} name
 * @param {AbortSignal} signal
 */
export function showRanking(get, name, signal) {
  const form = $('#ranking form')
  const { prefix } = form.elements
  form.reset()
  form.hidden = true
  write($('#ranking-title'), showName(name))
  write($('#ranking > p'), '')
  const pages = new Pages($('#ranking .pages'), {
    className: 'ranks',
    signal,
    read: (cursor, signal) => get(`/v1/rankings/${encodeURIComponent(name)}`, { prefix: prefix.value || undefined, int64: 'string', limit: GROUPS_A_PAGE, cursor }, signal),
    explain(error) {
      write($('#ranking > p'), '')
      // Only services may list the declarations, so the refusal is what shows that there are parents.
      if (error.param === 'prefix') form.hidden = false
      return error.message
    },
    show(list, page) {
      write($('#ranking > p'), `Ranks the groups ${describe(page)}`)
      showRanks(list, page.entries.map((entry) => ({ ...entry, name: entry.group })), groupLink)
      return plural(page.count, 'group') + (page.sum === undefined ? '' : `, with a sum of ${format(page.sum)}`)
    },
  })
  form.addEventListener('input', () => pages.restart(), { signal })
  form.addEventListener('submit', (event) => event.preventDefault(), { signal })
}

/**
 * Shows the contributors of a counter, if it has any and the caller may see them.
 *
 * @param {import('./nodes.js').Get} get
 * @param {string} group
 * @param {string} key
 * @param {AbortSignal} signal
 */
export function showContributors(get, group, key, signal) {
  new Pages($('#contributors .pages'), {
    className: 'ranks',
    signal,
    read: (cursor, signal) => get(CONTRIBUTIONS_PATH, { group, key, int64: 'string', limit: CONTRIBUTORS_A_PAGE, cursor }, signal),
    show(list, { count, entries }) {
      $('#contributors').hidden = count === 0
      showRanks(list, entries.map((entry) => ({ ...entry, name: entry.user })))
      return plural(count, 'contributor')
    },
  })
}
