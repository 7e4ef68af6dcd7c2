import { $, element, format, groupLink, showName, showRows, write } from './dom.js'
import { Pages } from './pages.js'

const PAGE_SIZE = 10

/**
 * Lists the groups with the prefix that the user enters, page by page.
 *
 * @param {import('./nodes.js').Get} get
 * @param {AbortSignal} signal
 */
export function listGroups(get, signal) {
  const form = $('#groups form')
  const { prefix } = form.elements
  form.reset()
  const pages = new Pages($('#groups .pages'), {
    className: 'links',
    signal,
    read: (cursor, signal) => get('/v1/groups', { prefix: prefix.value, counters: true, int64: 'string', limit: PAGE_SIZE, cursor }, signal),
    explain: (error) => (error.reason === 'forbidden' ? `Your token does not list these groups: ${error.message}. Enter the ID of a group to open it.` : error.message),
    show(list, { groups }, number) {
      showRows(list, groups, ({ group }) => group, ({ group }) => linkRow(group, groupLink(group)), (row, { counters }) => {
        write(row.querySelector('small'), Object.entries(counters).map(([key, value]) => `${showName(key)} ${format(value)}`).join(' · '))
      })
      const before = (number - 1) * PAGE_SIZE
      if (groups.length > 0) return `Groups ${format(before + 1)} to ${format(before + groups.length)}`
      if (number > 1) return 'There are no more groups.'
      return prefix.value ? 'There is no such group. Press Enter to create it.' : 'There are no groups yet. Enter an ID to create one.'
    },
  })
  form.addEventListener('input', () => pages.restart(), { signal })
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    if (prefix.value) location.hash = groupLink(prefix.value)
  }, { signal })
}

/**
 * @param {string} name
 * @param {string} href
 */
export function linkRow(name, href) {
  const link = element('a', { href }, element('b', {}, showName(name)), element('small'))
  link.ariaCurrent = link.hash === location.hash
  return element('li', {}, link)
}
