import { ClusterView } from './cluster.js'
import { $, announce, repeat } from './dom.js'
import { GroupView } from './group.js'
import { GroupList } from './groups.js'
import { History } from './history.js'
import { Nodes } from './nodes.js'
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

  const cluster = new ClusterView()
  let started = false
  let allowed = true // to see the cluster
  repeat(1000, signal, async () => {
    const state = await nodes.check()
    if (signal.aborted) return
    showConnection(state)
    if (!allowed || state === 'down') return
    try {
      const reply = await tally.cluster({ timeout: 3000 })
      if (signal.aborted) return
      cluster.show(reply)
    } catch (error) {
      if (error.reason === 'unauthenticated') return refused()
      if (error.reason !== 'forbidden') return
      allowed = false
    }
    if (!started) start(tally, token, allowed, signal)
    started = true
  })
}

/** Shows the page when the nodes have accepted the caller. */
function start(tally, token, allowed, signal) {
  $('#sign-in').hidden = true
  $('main').hidden = false
  $('#sign-out').hidden = !token
  $('#cluster').hidden = !allowed
  const history = new History()
  new GroupList(tally, history, signal)

  let view = new AbortController()
  const open = () => {
    view.abort()
    view = new AbortController()
    const group = groupOf(location.hash)
    document.title = group ? `${group} – Tally` : 'Tally'
    $('#group').hidden = !group
    if (!group) return
    new GroupView(tally, group, history, permissions(token), AbortSignal.any([signal, view.signal]))
    $('#group-title').focus()
  }
  addEventListener('hashchange', open, { signal })
  open()
}

function groupOf(hash) {
  try {
    return decodeURIComponent(hash.slice(1))
  } catch {
    return hash.slice(1) // typed by hand
  }
}

function askForToken(problem = '') {
  session.abort()
  $('main').hidden = true
  $('#sign-out').hidden = true
  $('#sign-in').hidden = false
  $('#sign-in [role=alert]').textContent = problem
  $('#sign-in input').focus()
}

function showConnection(state) {
  const host = new URL(nodes.current).host
  $('#connection').className = state
  announce('#connection', { ready: `Connected to ${host}`, waiting: `${host} is not ready`, down: 'No node answers' }[state])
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
