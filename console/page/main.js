import { Changes } from './changes.js'
import { ClusterView } from './cluster.js'
import { $, element, plural, recoverFocus, repeat, showName, write } from './dom.js'
import { showFindings, showLimits, showOutage } from './findings.js'
import { GroupView } from './group.js'
import { listGroups } from './groups.js'
import { Nodes } from './nodes.js'
import { REFRESH_MS } from './pages.js'
import { RANKING_HASH, listRankings, showRanking } from './rankings.js'
import { connect } from './sdk/index.js'
import { Claims } from './token.js'
import { USAGE_HASH, showUsage } from './usage.js'

const base = new URL('..', location.href).href
const nodes = new Nodes(base)
const emptyDashboard = $('#dashboard').cloneNode(true)
let session = new AbortController()
/** @type {Changes | undefined} of the session */
let changes
/** @type {number | undefined} marks the entries that a session with a token adds to the browser's history, once it shows data */
let visit

/** Begins a session, which ends when another one begins. The token is only in its closures. */
function begin(token) {
  session.abort()
  session = new AbortController()
  const { signal } = session
  const tally = connect(nodes.first, { token, fetch: nodes.fetch })
  tally.setLogLevel(3) // #connection already shows warnings about the connection
  signal.addEventListener('abort', () => tally.destroy())
  const get = nodes.reader(token, (why) => !signal.aborted && askForToken(token && `The nodes do not accept this token: ${why}`))
  const claims = new Claims(token)
  changes = new Changes(tally, signal)
  const reads = Object.fromEntries(['watch', 'getGroupCounters', 'timeline'].map((name) => [name, tally[name].bind(tally)]))

  const checked = async () => {
    await nodes.check()
    if (!signal.aborted) showConnection()
  }
  let view // of the cluster
  let refusal // why the caller may not see the cluster
  let current = new Date() // when the figures last were
  const markStale = () => {
    if (!view || signal.aborted) return
    showOutage(current)
    view.showUnknown()
  }
  checked().then(() => {
    repeat(1000, signal, checked)
    repeat(REFRESH_MS, signal, async () => {
      if (nodes.state !== 'ready' && nodes.state !== 'waiting') return markStale()
      let replies
      try {
        // One after the other, so that a wrong token is refused only once.
        if (!refusal) replies = [await get('/v1/cluster'), await get('/v1/cluster/overview').catch(() => undefined)]
      } catch (error) {
        if (error.reason !== 'forbidden') return markStale()
        refusal = `This token does not show the cluster: ${error.message}.`
      }
      if (signal.aborted) return
      if (token) visit ??= Date.now()
      if (!view) start({ tally: reads, nodes, get, changes, may: claims.may }, signal)
      $('#sign-out').hidden = !token
      write($('#holder'), claims.holder)
      $('#dashboard').classList.toggle('limited', Boolean(refusal))
      view ??= new ClusterView(signal)
      current = new Date()
      if (refusal) return showLimits(refusal, claims.limits)
      showFindings(replies[1]?.findings)
      view.show(...replies)
    })
  })
}

/**
 * Shows the page when the nodes have accepted the caller.
 *
 * @param {import('./group.js').Access} access
 * @param {AbortSignal} signal
 */
function start(access, signal) {
  const { get } = access
  const hasSignedIn = !$('#entrance').hidden
  $('#entrance').hidden = true
  $('#dashboard').hidden = false
  listGroups(get, signal)
  listRankings(get, signal)

  let view = new AbortController()
  signal.addEventListener('abort', () => view.abort())
  const open = () => {
    view.abort()
    view = new AbortController()
    history.replaceState(visit, '')
    const [section, hash] = [['usage', USAGE_HASH], ['ranking', RANKING_HASH]].find(([, hash]) => location.hash.startsWith(hash)) ?? ['group', '#']
    const name = decode(location.hash.slice(hash.length))
    const isOpen = name !== '' || section === 'usage'
    document.title = name ? `${showName(name)} – Tally` : 'Tally'
    for (const opened of document.querySelectorAll('.opened')) opened.hidden = !isOpen || opened.id !== section
    for (const link of document.querySelectorAll('.links a')) link.ariaCurrent = link.hash === location.hash
    if (!isOpen) return
    if (section === 'usage') showUsage(get, name, view.signal)
    else if (section === 'ranking') showRanking(get, name, view.signal)
    else new GroupView(access, name, view.signal)
    $('.opened:not([hidden]) h2').focus()
  }
  addEventListener('hashchange', () => {
    const closedLink = $('.links a[aria-current=true]')
    open()
    recoverFocus(closedLink ?? $('#groups-title'))
  }, { signal })
  open()
  if (hasSignedIn) recoverFocus($('#groups-title'))
}

function decode(name) {
  try {
    return decodeURIComponent(name)
  } catch {
    return name // typed by hand
  }
}

/** Ends the session, and removes all that it has shown, because the next token may see less. */
function askForToken(problem = '') {
  const unsettled = changes?.unsettled
  const warning = unsettled ? `The outcome of ${plural(unsettled, 'change')} is unknown. Check the counters before you try again.` : ''
  session.abort()
  if (visit) clearAddress() // otherwise it is a link that the user wants to follow
  visit = undefined
  $('#dashboard').replaceWith(emptyDashboard.cloneNode(true))
  document.title = 'Tally'
  $('#sign-out').hidden = true
  write($('#holder'), '')
  $('#entrance').hidden = false
  $('#sign-in [role=alert]').textContent = [warning, problem].filter(Boolean).join(' ')
  $('#sign-in input').focus()
}

/** The address names the open group. */
const clearAddress = () => history.replaceState(null, '', location.pathname)

function showConnection() {
  const { current, state } = nodes
  const { host } = new URL(current)
  const text = {
    ready: `Connected to ${host}`,
    waiting: `${host} is not ready`,
    foreign: `${host} answers, but not to this page. `,
    unlisted: `${host} may still answer, but this page cannot call it. `,
    down: 'No node answers',
  }[state]
  const link = state === 'foreign' || state === 'unlisted' ? element('a', { href: `${current}/console/` }, 'Open its console') : undefined
  $('#connection').className = state
  if ($('#connection').firstChild.textContent !== text) $('#connection').replaceChildren(text, link ?? '')
}

$('#sign-in').addEventListener('submit', (event) => {
  event.preventDefault()
  const { token } = event.target.elements
  const text = token.value.trim()
  token.value = ''
  try {
    begin(text)
  } catch (error) {
    askForToken(error.message)
  }
})
$('#sign-out').addEventListener('click', () => askForToken())
// The button Back must not bring up the groups of a session that has ended.
addEventListener('popstate', ({ state }) => state && state !== visit && clearAddress())
begin()
