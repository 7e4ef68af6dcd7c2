import { NoChange } from './changes.js'
import { Chart, History } from './chart.js'
import { HOLDS_PATH, consequenceOfSet, consequencesOfDelete } from './consequences.js'
import { $, element, format, repeat, showName, showRows, write } from './dom.js'
import { REFRESH_MS } from './pages.js'
import { showContributors } from './rankings.js'
import { TimelineView } from './timeline.js'

/**
 * @typedef {object} Access how the caller reaches the cluster
 * @property {Pick<import('./changes.js').Client, 'watch' | 'getGroupCounters' | 'timeline'>} tally
 * @property {import('./nodes.js').Nodes} nodes
 * @property {import('./nodes.js').Get} get
 * @property {import('./changes.js').Changes} changes
 * @property {(verb: string) => boolean} may says whether the caller's token has a permission
 */

const HOLDS_UNFOLDED = 3
const HOLDS_MAX = 100
/** The operations of the form, by the name of their call and their permission. */
const OPERATIONS = { set: ['Set', 'to'], increase: ['Increase', 'by'], decrease: ['Decrease', 'by'] }

/** Shows the counters of a group, and changes them. One of them has a chart and its contributors. */
export class GroupView {
  #tally
  #nodes
  #get
  #changes
  #group
  #may
  #signal
  /** @type {Map<string, {value: number | bigint, history: History}> | undefined} undefined until a node has sent them */
  #counters
  /** @type {Record<string, string>} by key */
  #expires = {}
  #holds = { holds: [] }
  /** @type {'answered' | 'refused' | 'failed' | undefined} the last read, which only a node with current data answers */
  #lastRead
  #reads = 0
  /** @type {{key: string, chart: Chart, end: AbortController} | undefined} */
  #chosen
  /** @type {TimelineView | undefined} */
  #timeline

  /**
   * @param {Access} access
   * @param {string} group
   * @param {AbortSignal} signal ends the view
   */
  constructor({ tally, nodes, get, changes, may }, group, signal) {
    this.#tally = tally
    this.#nodes = nodes
    this.#get = get
    this.#changes = changes
    this.#group = group
    this.#may = may
    this.#signal = signal
    signal.addEventListener('abort', () => this.#choose())
    write($('#group-title'), showName(group))
    for (const list of document.querySelectorAll('#group ul')) list.replaceChildren()
    $('#holds details').open = false
    const form = $('#edit')
    const allowed = Object.entries(OPERATIONS).filter(([verb]) => may(verb))
    form.elements.operation.replaceChildren(...allowed.map(([value, words]) => element('option', { value }, words.join(' '))))
    form.reset()
    form.hidden = allowed.length === 0
    form.addEventListener('input', () => this.#show(), { signal })
    form.addEventListener('submit', (event) => {
      event.preventDefault()
      this.#submit(form)
    }, { signal })
    this.#fail()
    $('#timeline').hidden = true
    try {
      signal.addEventListener('abort', tally.watch(group, (counters) => this.#take(counters), (error) => this.#fail(error)))
    } catch (error) {
      return this.#fail(error) // no group can have this ID
    }
    this.#timeline = new TimelineView(tally, group, signal)
    repeat(REFRESH_MS, signal, () => this.#read())
    repeat(1000, signal, () => this.#draw())
  }

  /** A watch shows what its node has, however far that node is behind. */
  get #mayBeOld() {
    return this.#nodes.state !== 'ready' || this.#lastRead === 'failed'
  }

  /** @param {HTMLFormElement} form */
  async #submit(form) {
    const { elements } = form
    const [verb, key, value, ttl] = ['operation', 'key', 'value', 'ttl'].map((name) => elements[name].value)
    const applied = await this.#changeValue(verb, key, value, ttl)
    const untouched = elements.key.value === key && elements.value.value === value
    // The operation stays, so that the next amount of an increase is not set by mistake.
    if (applied && untouched && !this.#signal.aborted) for (const input of form.querySelectorAll('input')) input.value = ''
  }

  /** @param {Error} [error] why the group cannot be shown */
  #fail(error) {
    write($('#group [role=alert]'), error?.message ?? '')
    this.#show()
  }

  /**
   * @param {keyof typeof OPERATIONS} operation
   * @param {string} key
   * @param {string} value
   * @param {string} [ttl]
   */
  #changeValue(operation, key, value, ttl) {
    const [group, expiry, [verb, preposition]] = [this.#group, ttl ? { ttl } : {}, OPERATIONS[operation]]
    return this.#change(['counter', key], verb, `${showName(key)} ${preposition} ${format(value)}`, {
      consequences: [operation === 'set' ? consequenceOfSet(this.#get, group, key) : '', ttl ? `The counter then expires after ${ttl}.` : ''],
      send: (tally, options) => (operation === 'set'
        ? tally.set(group, key, BigInt(value), { ...options, ...expiry })
        : tally[operation](group, key, { ...options, ...expiry, value: BigInt(value) })),
    })
  }

  /**
   * @param {['counter' | 'hold', string]} target
   * @param {string} verb
   * @param {string} object of the verb, without the group
   * @param {Pick<import('./changes.js').Change, 'consequences' | 'send'>} change
   */
  async #change(target, verb, object, change) {
    const applied = await this.#changes.make({ ...change, verb, subject: JSON.stringify([this.#group, ...target]), action: `${verb} ${object} in ${showName(this.#group)}` })
    if (applied && target[0] === 'hold') this.#holds = { ...this.#holds, holds: this.#holds.holds.filter(({ hold }) => hold !== target[1]) }
    this.#show()
    this.#read()
    if (applied) this.#timeline?.refresh()
    return applied
  }

  /** @param {Record<string, number | bigint>} counters */
  #take(counters) {
    this.#counters = new Map(Object.keys(counters).sort().map((key) => [key, { value: counters[key], history: this.#counters?.get(key)?.history ?? new History() }]))
    this.#show()
  }

  #show() {
    if (this.#signal.aborted) return
    const keys = [...this.#counters?.keys() ?? []]
    showRows($('#counters'), keys, (key) => key, (key) => this.#row(key), (row, key) => {
      write(row.querySelector('output'), format(this.#counters.get(key).value))
      write(row.querySelector('small'), Object.hasOwn(this.#expires, key) ? `expires ${remaining(this.#expires[key])}` : '')
      row.firstChild.ariaPressed = key === this.#chosen?.key
    })
    const form = $('#edit')
    write(form.querySelector('button'), OPERATIONS[form.elements.operation.value]?.[0] ?? '')
    this.#showHolds()

    const isKnown = this.#counters && this.#lastRead && !this.#mayBeOld
    write($('#no-counters'), keys.length > 0 || $('#group [role=alert]').textContent ? '' : isKnown ? 'No counters' : 'Not known yet')
    const isOld = keys.length > 0 && this.#mayBeOld
    write($('#old'), isOld ? 'These values may be old.' : '')
    $('#group').classList.toggle('old', isOld)
    if (!this.#counters?.has(this.#chosen?.key)) this.#choose(keys[0])
  }

  /** @param {string} [key] */
  #choose(key) {
    this.#chosen?.end.abort()
    this.#chosen = undefined
    $('#contributors').hidden = true
    if (!this.#counters?.has(key)) return
    for (const row of $('#counters').children) row.firstChild.ariaPressed = row.dataset.id === key
    const end = new AbortController()
    const chart = new Chart($('#counter figure'), { title: showName(key), format: (value) => format(typeof value === 'bigint' ? value : Math.round(value)), fromZero: false, signal: end.signal })
    this.#chosen = { key, chart, end }
    chart.show(this.#counters.get(key).history)
    showContributors(this.#get, this.#group, key, end.signal)
  }

  #draw() {
    this.#show()
    for (const { value, history } of this.#counters?.values() ?? []) history.add(this.#mayBeOld ? null : value)
    this.#chosen?.chart.show(this.#counters.get(this.#chosen.key).history)
  }

  #row(key) {
    const [group, name] = [this.#group, showName(key)]
    const button = (operation, text, title, onclick) => element('button', { hidden: !this.#may(operation), ariaLabel: `${title} ${name}`, title, onclick }, text)
    const step = (operation, text) => button(operation, text, OPERATIONS[operation][0], () => this.#changeValue(operation, key, '1'))
    const remove = () => this.#change(['counter', key], 'Delete', `the counter ${name}`, {
      consequences: consequencesOfDelete(this.#get, group, key),
      send: (tally, options) => tally.delete(group, key, options),
    })
    return element('li', {},
      element('button', { className: 'key', title: 'Show its chart and contributors', onclick: () => this.#choose(key) }, element('b', {}, name), element('small')),
      element('output', { className: 'number', ariaLive: 'off' }),
      element('span', { className: 'buttons' },
        step('decrease', '−'),
        step('increase', '+'),
        element('button', { hidden: $('#edit').hidden, ariaLabel: `Edit ${name}`, title: 'Set it, or change it by any amount', onclick: () => this.#edit(key) }, 'Edit'),
        button('delete', 'Delete', 'Delete', remove)))
  }

  /** @param {string} key */
  #edit(key) {
    const { elements } = $('#edit')
    elements.key.value = key
    elements.value.focus()
  }

  /** Confirms the values, and reads what events do not include: expiry times and the list of holds. */
  async #read() {
    if (this.#signal.aborted) return
    const [read, before] = [++this.#reads, this.#counters]
    const { data, error } = await this.#tally.getGroupCounters({ groupID: this.#group, signal: this.#nodes.limitRead(this.#signal) }).catch((error) => ({ error }))
    if (read !== this.#reads) return
    this.#lastRead = data ? 'answered' : error.reason === 'forbidden' ? 'refused' : 'failed'
    if (!data) return this.#show()
    this.#expires = data.expires ?? {}
    // After an outage, the watch may return later than reads do.
    if (this.#counters === before) this.#take(data.counters)
    const holds = await this.#get(HOLDS_PATH, { group: this.#group, int64: 'string', limit: HOLDS_MAX }, this.#signal).catch(() => undefined)
    if (holds && read === this.#reads) this.#holds = holds
    this.#show()
  }

  #showHolds() {
    const [group, { holds, next }] = [this.#group, this.#holds]
    const release = async (tally, hold, options) => {
      const existed = await tally.releaseHold(group, hold, options)
      if (!existed) throw new NoChange('the hold had already been confirmed or released, or had expired')
    }
    const end = (verb, hold, effect, send) => {
      const consequences = () => [`This ${effect}: ${this.#holds.holds.filter((part) => part.hold === hold).map(describeHold).join(', ')}.`]
      const onclick = () => this.#change(['hold', hold], verb, `the hold ${showName(hold)}`, { consequences: consequences(), send })
      return element('button', { ariaLabel: `${verb} ${showName(hold)}`, onclick }, verb)
    }
    const create = ({ hold }) => element('li', {},
      element('p', {}, element('b', {}, showName(hold)), element('small')),
      element('span', { className: 'buttons', hidden: !this.#may('increase') && !this.#may('decrease') },
        end('Confirm', hold, 'keeps its change for good', (tally, options) => tally.confirmHold(group, hold, options)),
        end('Release', hold, 'undoes its change', (tally, options) => release(tally, hold, options))))
    const update = (row, part) => write(row.querySelector('small'), `${describeHold(part)}, expires ${remaining(part.expires)}`)
    const idOf = ({ hold, key }) => JSON.stringify([hold, key]) // a hold can cover several counters
    const show = (list, some) => showRows(list, some, idOf, create, update)
    show($('#holds > ul'), holds.slice(0, HOLDS_UNFOLDED))
    show($('#holds details ul'), holds.slice(HOLDS_UNFOLDED))
    write($('#holds summary'), `${$('#holds details ul').children.length} more${next ? `, of over ${HOLDS_MAX} in all` : ''}`)
    $('#holds details').hidden = !$('#holds details li')
    $('#holds').hidden = !$('#holds li')
  }
}

/** @type {(part: {key: string, value: string}) => string} what a hold has done to one counter */
const describeHold = ({ key, value }) => `${showName(key)} ${value > 0 ? '+' : '−'}${format(value.replace('-', ''))}`

function remaining(time) {
  const seconds = Math.max(0, Math.round((new Date(time) - Date.now()) / 1000))
  const [unit, length] = [['days', 86_400], ['h', 3600], ['min', 60]].find(([, length]) => seconds >= 2 * length) ?? ['s', 1]
  return `in ${Math.floor(seconds / length)} ${unit}`
}
