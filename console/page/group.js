import { Chart, History } from './chart.js'
import { $, element, format, plural, repeat, showRows, write } from './dom.js'
import { REFRESH_MS } from './pages.js'
import { CONTRIBUTIONS_PATH, showContributors } from './rankings.js'

const HOLDS_UNFOLDED = 3
const HOLDS_MAX = 100

/** Shows the counters of a group, and changes them. One of them has a chart and its contributors. */
export class GroupView {
  #tally
  #get
  #group
  #may
  #signal
  /** @type {Map<string, {value: number | bigint, history: History}>} */
  #counters = new Map()
  /** @type {{key: string, chart: Chart, end: AbortController} | undefined} */
  #chosen

  /**
   * @param {import('../../sdk/js/types/index.d.ts').Chat} tally
   * @param {import('./nodes.js').Get} get
   * @param {string} group
   * @param {(verb: string) => boolean} may says whether the caller's token has a permission
   * @param {AbortSignal} signal ends the view
   */
  constructor(tally, get, group, may, signal) {
    this.#tally = tally
    this.#get = get
    this.#group = group
    this.#may = may
    this.#signal = signal
    signal.addEventListener('abort', () => this.#choose())
    write($('#group-title'), group)
    this.#fail()
    this.#show({})
    this.#showHolds({ holds: [] })
    $('#holds details').open = false
    const form = $('#set')
    form.reset()
    form.hidden = !may('set')
    form.addEventListener('submit', (event) => {
      event.preventDefault()
      const { key, value, ttl } = form.elements
      this.#change(async () => {
        const [name, number, options] = [key.value, BigInt(value.value), ttl.value ? { ttl: ttl.value } : {}]
        if (!await this.#confirmSet(name) || signal.aborted) return
        await tally.set(group, name, number, options)
        form.reset()
      })
    }, { signal })
    try {
      signal.addEventListener('abort', tally.watch(group, (counters) => this.#show(counters), (error) => this.#fail(error)))
    } catch (error) {
      return this.#fail(error) // no group can have this ID
    }
    repeat(REFRESH_MS, signal, () => this.#showDetails())
    repeat(1000, signal, () => this.#draw())
  }

  /**
   * Asks before a counter is set that has contributors.
   *
   * @param {string} key
   * @returns {Promise<boolean>}
   */
  async #confirmSet(key) {
    try {
      const { count } = await this.#get(CONTRIBUTIONS_PATH, { group: this.#group, key, limit: 1 })
      return count === 0 || confirm(`The counter ${key} has ${plural(count, 'contributor')}. Their contributions stay, and are subtracted when they are removed. Set it anyway?`)
    } catch (error) {
      if (error.reason === 'invalid_request') return true // the change gets the same answer
      return confirm(`The contributors of ${key} cannot be read. If it has any, their contributions stay. Set it anyway?`)
    }
  }

  #fail(error) {
    write($('#group [role=alert]'), error?.message ?? '')
  }

  async #change(run) {
    this.#fail()
    try {
      await run()
      await this.#showDetails()
    } catch (error) {
      if (!this.#signal.aborted) this.#fail(error)
    }
  }

  #show(counters) {
    if (this.#signal.aborted) return
    const keys = Object.keys(counters).sort()
    this.#counters = new Map(keys.map((key) => [key, { value: counters[key], history: this.#counters.get(key)?.history ?? new History() }]))
    showRows($('#counters'), keys, (key) => key, (key) => this.#row(key), (row, key) => write(row.querySelector('output'), format(counters[key])))
    if (!this.#counters.has(this.#chosen?.key)) this.#choose(keys[0])
  }

  /** @param {string} [key] */
  #choose(key) {
    this.#chosen?.end.abort()
    this.#chosen = undefined
    $('#contributors').hidden = true
    if (key === undefined) return
    for (const row of $('#counters').children) row.firstChild.ariaPressed = row.dataset.id === key
    const end = new AbortController()
    const chart = new Chart($('#counter figure'), { title: key, format: (value) => format(Math.round(value)), fromZero: false, signal: end.signal })
    this.#chosen = { key, chart, end }
    chart.show(this.#counters.get(key).history)
    showContributors(this.#get, this.#group, key, end.signal)
  }

  #draw() {
    for (const { value, history } of this.#counters.values()) history.add(Number(value))
    this.#chosen?.chart.show(this.#counters.get(this.#chosen.key).history)
  }

  #row(key) {
    const button = (verb, text, title, run) => element('button', { hidden: !this.#may(verb), ariaLabel: `${title} ${key}`, title, onclick: () => this.#change(run) }, text)
    const [tally, group] = [this.#tally, this.#group]
    return element('li', {},
      element('button', { className: 'key', ariaPressed: false, title: 'Show its chart and contributors', onclick: () => this.#choose(key) }, element('b', {}, key), element('small')),
      element('output', { className: 'number', ariaLive: 'off' }),
      element('span', { className: 'buttons' },
        button('decrease', '−', 'Decrease', () => tally.decrease(group, key)),
        button('increase', '+', 'Increase', () => tally.increase(group, key)),
        button('set', 'Set', 'Set', () => {
          $('#set').elements.key.value = key
          $('#set').elements.value.focus()
        }),
        button('delete', 'Delete', 'Delete', () => confirm(`Delete the counter ${key}?`) && tally.delete(group, key))))
  }

  /** Reads what events do not include: expiry times and the list of holds. */
  async #showDetails() {
    try {
      const { data: { expires = {} } } = await this.#tally.getGroupCounters({ groupID: this.#group })
      if (this.#signal.aborted) return
      for (const row of $('#counters').children) {
        write(row.querySelector('small'), Object.hasOwn(expires, row.dataset.id) ? `expires ${remaining(expires[row.dataset.id])}` : '')
      }
      const page = await this.#get(`/v1/groups/${encodeURIComponent(this.#group)}/holds`, { int64: 'string', limit: HOLDS_MAX })
      if (!this.#signal.aborted) this.#showHolds(page)
    } catch {
      // The token does not allow it, or the next attempt may succeed. The counters work without
      // these details.
    }
  }

  #showHolds({ holds, next }) {
    const end = (text, hold, run) => element('button', { ariaLabel: `${text} ${hold}`, onclick: () => this.#change(run) }, text)
    const create = ({ hold }) => element('li', {},
      element('p', {}, element('b', {}, hold), element('small')),
      element('span', { className: 'buttons', hidden: !this.#may('increase') && !this.#may('decrease') },
        end('Confirm', hold, () => this.#tally.confirmHold(this.#group, hold)),
        end('Release', hold, () => this.#tally.releaseHold(this.#group, hold))))
    const update = (row, { key, value, expires }) => write(row.querySelector('small'), `${key} ${value > 0 ? '+' : '−'}${format(value.replace('-', ''))}, expires ${remaining(expires)}`)
    const folded = holds.slice(HOLDS_UNFOLDED)
    showRows($('#holds > ul'), holds.slice(0, HOLDS_UNFOLDED), ({ hold }) => hold, create, update)
    showRows($('#holds details ul'), folded, ({ hold }) => hold, create, update)
    write($('#holds summary'), `${folded.length} more${next ? `, of over ${HOLDS_MAX} in all` : ''}`)
    $('#holds details').hidden = folded.length === 0
    $('#holds').hidden = holds.length === 0
  }
}

function remaining(time) {
  const seconds = Math.max(0, Math.round((new Date(time) - Date.now()) / 1000))
  const [unit, length] = [['days', 86_400], ['h', 3600], ['min', 60]].find(([, length]) => seconds >= 2 * length) ?? ['s', 1]
  return `in ${Math.floor(seconds / length)} ${unit}`
}
