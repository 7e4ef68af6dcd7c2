import { showCallers } from './callers.js'
import { $, cell, element, format, formatBytes, groupLink, showRanks, write } from './dom.js'
import { TrafficView, formatMs } from './traffic.js'

const EVENTS_MAX = 10

/** Shows the replies of /v1/cluster and /v1/cluster/overview. */
export class ClusterView {
  #traffic
  #last
  /** @type {Map<string, {time: Date, text: string}>} by an ID, because elections are reported again */
  #events = new Map()

  /** @param {AbortSignal} signal */
  constructor(signal) {
    this.#traffic = new TrafficView(signal)
  }

  /**
   * @param {import('../../sdk/js/types/index.d.ts').Cluster} cluster
   * @param {{nodes: object, elections: object[], activity?: object, callers?: object[]}} [overview] missing if it did not arrive
   */
  show(cluster, { nodes, elections, activity, callers } = { nodes: {}, elections: [] }) {
    const reports = new Map(Object.entries(nodes))
    const committed = Math.max(...cluster.members.map(({ commitIndex }) => commitIndex))
    // After a restart, the commit index is 0 until there is a leader, and then jumps to its old value.
    this.#traffic.add(cluster.notReady ? undefined : committed, reports)
    showSummary(cluster, reports)
    $('#cluster tbody').replaceChildren(...cluster.members.map((member) => row(member, reports.get(member.id), committed, this.#traffic.latencies.get(member.id), !cluster.notReady)))
    showActivity(activity)
    showCallers(callers)

    for (const { term, leader, time } of elections) this.#events.set(`term ${term}`, { time: new Date(time), text: `${leader} was elected in term ${term}` })
    if (this.#last) for (const text of differences(this.#last, cluster)) this.#events.set(`${Date.now()} ${text}`, { time: new Date(), text })
    this.#last = cluster
    this.#events = new Map([...this.#events].sort(([, a], [, b]) => b.time - a.time).slice(0, EVENTS_MAX))
    $('#events').replaceChildren(...[...this.#events.values()].map(({ time, text }) => element('li', {}, element('time', {}, formatTime(time)), text)))
  }

  /** Leaves a gap in the charts, and stops saying which nodes are up, until the next call of show. */
  showUnknown() {
    this.#traffic.addGap()
    write($('#health b'), 'unknown')
    write($('#health small'), 'no answer')
    $('#health').classList.add('alarm')
    for (const member of $('#cluster tbody').children) {
      member.className = ''
      write(member.querySelector('.badge'), 'unknown')
    }
  }
}

/** Shows the figures of the node that is closest to each limit. */
function showSummary({ members, leader, level, levelHeld, node, archive, notReady }, reports) {
  const tile = (id, figure, note) => {
    write($(`${id} b`), figure)
    write($(`${id} small`), note)
  }
  const up = members.filter(({ reachable }) => reachable).length
  tile('#health', `${up} of ${members.length} up`, `${leader ? `${leader.id} leads` : 'no leader'}${notReady ? '' : ` · level ${level}${levelHeld ? ', held' : ''}`}`)
  if (archive) {
    $('#archive').hidden = false
    const { lagSeconds, revision } = archive
    tile('#archive', lagSeconds ? `${format(Math.ceil(lagSeconds))} s behind` : 'up to date', revision ? `up to revision ${revision}` : 'nothing to restore yet')
  } else {
    tile('#archive', '–', `not reported by ${node}`) // hiding the tile again could move the page
  }
  $('#memory meter').hidden = true
  if (!reports.has(node)) return ['#total', '#viewers', '#memory', '#disk'].forEach((id) => tile(id, '–', `not reported by ${node}`))

  const worst = (badness) => [...reports].reduce((a, b) => (badness(b[1]) > badness(a[1]) ? b : a))
  const share = ({ stateBytes, stateBytesMax }) => (stateBytesMax ? stateBytes / stateBytesMax : 0)
  const [, memory] = worst(share)
  const [fullest, disk] = worst(({ diskFreeBytes, diskReserveBytes }) => diskReserveBytes - diskFreeBytes)
  const [busiest, { viewers: most = 0 }] = worst(({ viewers = 0 }) => viewers)
  const where = reports.size < members.length ? `on ${reports.size} of ${members.length} nodes` : most ? `${format(most)} on ${busiest}` : 'on all nodes'
  tile('#viewers', format([...reports.values()].reduce((sum, { viewers = 0 }) => sum + viewers, 0)), where)
  tile('#disk', formatBytes(disk.diskFreeBytes), `on ${fullest} · reserve ${formatBytes(disk.diskReserveBytes)}`)
  // After a restart, a node applies its log only when there is a leader. Until then, it looks empty.
  if (notReady) return ['#total', '#memory'].forEach((id) => tile(id, 'Not known yet', `${node} is not ready`))
  tile('#total', format(reports.get(node).groups), 'with at least one counter')
  tile('#memory', formatBytes(memory.stateBytes), memory.stateBytesMax ? `${Math.round(100 * share(memory))}% of ${formatBytes(memory.stateBytesMax)}` : 'no limit')
  Object.assign($('#memory meter'), { value: share(memory), hidden: !memory.stateBytesMax })
}

function row({ id, url = '', role, voter, reachable, highestLevel, appliedIndex, roundTripSeconds }, report, committed, latency, current) {
  const state = !reachable ? 'does not answer' : voter ? (role ?? 'starting') : 'no vote'
  const cells = {
    Version: report?.version,
    Level: highestLevel && String(highestLevel),
    Behind: current && reachable && format(Math.max(0, committed - appliedIndex)),
    'Round trip': roundTripSeconds && formatMs(1000 * roundTripSeconds),
    Data: current && report && formatBytes(report.stateBytes),
    'Free disk': report && formatBytes(report.diskFreeBytes),
    Latency: latency && formatMs(latency),
    Failed: report && format(report.failed),
  }
  return element('tr', { className: !reachable ? 'down' : role === 'leader' ? 'leader' : '' },
    element('th', { scope: 'row', title: url }, id),
    element('td', {}, element('span', { className: 'badge' }, state)),
    ...Object.entries(cells).map(([label, text], i) => cell(label, text || '–', i === 0 ? 'version' : 'number')))
}

function showActivity({ seconds, groups } = { groups: [] }) {
  showRanks($('#active ol'), groups.map(({ group, changes }) => ({ name: group, value: Math.round((60 * changes) / seconds) })), groupLink)
}

function* differences(before, now) {
  const old = new Map(before.members.map((member) => [member.id, member]))
  for (const { id, reachable } of now.members) {
    if (!old.has(id)) yield `${id} was added`
    else if (old.get(id).reachable && !reachable) yield `${id} does not answer ${now.node}`
    else if (!old.get(id).reachable && reachable) yield `${id} answers again`
    old.delete(id)
  }
  for (const id of old.keys()) yield `${id} was removed`
  if (!now.leader && before.leader) yield 'An election has begun'
}

/** @param {Date} time */
function formatTime(time) {
  const today = time.toDateString() === new Date().toDateString()
  return today ? time.toLocaleTimeString('en-GB') : time.toLocaleString('en-GB', { day: 'numeric', month: 'short', hour: '2-digit', minute: '2-digit' })
}
