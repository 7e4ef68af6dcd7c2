import { ClusterView } from './cluster.js'
import { $, repeat, write } from './dom.js'
import { showFindings, showOutage } from './findings.js'
import { GroupView } from './group.js'
import { listGroups } from './groups.js'
import { Nodes } from './nodes.js'
import { REFRESH_MS } from './pages.js'
import { RANKING_HASH, listRankings, showRanking } from './rankings.js'
import { connect } from './sdk/index.js'

const base = new URL('..', location.href).href
const members = $('meta[name=members]').content.split(' ').filter(Boolean)
const nodes = new Nodes([base, ...members])
let session = new AbortController()

/** Begins a session, which ends when another one begins. The token is only in its closures. */
function begin(token) {
  session.abort()
  session = new AbortController()
  const { signal } = session
  const tally = connect(nodes.first, { token, fetch: nodes.fetch })
  tally.setLogLevel(3) // #connection already shows warnings about the connection
  signal.addEventListener('abort', () => tally.destroy())
  const refused = () => !signal.aborted && askForToken(token && 'The nodes do not accept this token, or it has expired.')
  tally.on('kickedOut', refused)

  const get = nodes.reader(token)
  let state = 'down'
  const checked = async () => {
    state = await nodes.check()
    if (!signal.aborted) showConnection(state)
  }
  let view // of the cluster
  let allowed = true // to see the cluster
  let current = new Date() // when the figures last were
  const markStale = () => {
    if (!view || signal.aborted) return
    showOutage(current)
    view.showUnknown()
  }
  checked().then(() => {
    repeat(1000, signal, checked)
    repeat(REFRESH_MS, signal, async () => {
      if (state === 'down') return markStale()
      let replies
      try {
        // One after the other, so that a wrong token is refused only once.
        if (allowed) replies = [await tally.cluster({ timeout: 3000 }), await get('/v1/cluster/overview').catch(() => undefined)]
      } catch (error) {
        if (error.reason === 'unauthenticated') return refused()
        if (error.reason !== 'forbidden') return markStale()
        allowed = false
      }
      if (signal.aborted) return
      if (!view) start(tally, get, token, signal)
      $('#dashboard').classList.toggle('limited', !allowed)
      view ??= new ClusterView(signal)
      current = new Date()
      showFindings(allowed ? replies[1]?.findings : [])
      if (allowed) view.show(...replies)
    })
  })
}

/** Shows the page when the nodes have accepted the caller. */
function start(tally, get, token, signal) {
  $('#entrance').hidden = true
  $('#dashboard').hidden = false
  $('#sign-out').hidden = !token
  listGroups(get, signal)
  listRankings(get, signal)

  let view = new AbortController()
  signal.addEventListener('abort', () => view.abort())
  const open = () => {
    view.abort()
    view = new AbortController()
    const isRanking = location.hash.startsWith(RANKING_HASH)
    const name = decode(location.hash.slice(isRanking ? RANKING_HASH.length : 1))
    document.title = name ? `${name} – Tally` : 'Tally'
    $('#group').hidden = !name || isRanking
    $('#ranking').hidden = !name || !isRanking
    for (const link of document.querySelectorAll('.links a')) link.ariaCurrent = link.hash === location.hash
    if (!name) return
    if (isRanking) showRanking(get, name, view.signal)
    else new GroupView(tally, get, name, permissions(token), view.signal)
    $('.opened:not([hidden]) h2').focus()
  }
  addEventListener('hashchange', open, { signal })
  open()
}

function decode(name) {
  try {
    return decodeURIComponent(name)
  } catch {
    return name // typed by hand
  }
}

function askForToken(problem = '') {
  session.abort()
  $('#dashboard').hidden = true
  $('#sign-out').hidden = true
  $('#entrance').hidden = false
  $('#sign-in [role=alert]').textContent = problem
  $('#sign-in input').focus()
}

function showConnection(state) {
  const host = new URL(nodes.current).host
  $('#connection').className = state
  write($('#connection'), { ready: `Connected to ${host}`, waiting: `${host} is not ready`, down: 'No node answers' }[state])
}

/**
 * Returns whether a token has a permission. Buttons without effect are hidden; the nodes check each
 * call.
 */
function permissions(token) {
  let may
  try {
    may = JSON.parse(atob(token.split('.')[1].replaceAll('-', '+').replaceAll('_', '/'))).may
  } catch {} // there is no token, or only the nodes can read it
  return (verb) => !Array.isArray(may) || may.includes(verb)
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
begin()
