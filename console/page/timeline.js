import { Chart } from './chart.js'
import { $, element, format, plural, showName, write } from './dom.js'

/**
 * @typedef {Awaited<ReturnType<import('./changes.js').Client['timeline']>>} Timeline
 */

/** The periods that the user can choose, by the values of their options. */
const PERIODS = { hour: { seconds: 3600, step: '1m' }, day: { seconds: 86_400, step: '10m' } }
const CHARTS_MAX = 6
/** How many changes are listed at first, and after each click on "Show more". */
const CHANGES_LISTED = [10, 100, 1000]
// The start of a full history moves on while the page asks again.
const ATTEMPTS = 3

/**
 * Shows the past of a group: a chart and the peak of each counter, and who has made which change.
 * It reads only when the user asks, because a node scans the events of all groups for it.
 */
export class TimelineView {
  #tally
  #group
  #signal
  #filter = $('#timeline form').elements
  #moreClicks = 0
  #reading = new AbortController()
  #charts = new AbortController()
  #chartsAreCurrent = false

  /**
   * @param {import('./group.js').Access['tally']} tally
   * @param {string} group
   * @param {AbortSignal} signal ends the view
   */
  constructor(tally, group, signal) {
    this.#tally = tally
    this.#group = group
    this.#signal = signal
    signal.addEventListener('abort', () => this.#clear())
    const { period, key, types, before } = this.#filter
    key.length = 1
    types.value = before.value = ''
    $('#timeline').hidden = false
    const on = (target, type, listener) => target.addEventListener(type, listener, { signal })
    for (const select of [period, key]) on(select, 'change', () => this.refresh())
    for (const field of [types, before]) on(field, 'change', () => this.#list(0))
    on($('#timeline form'), 'submit', (event) => {
      event.preventDefault()
      this.refresh()
    })
    on($('#newest'), 'click', () => this.#listBefore(''))
    on($('#more'), 'click', () => this.#list(this.#moreClicks + 1))
    this.refresh()
  }

  /** Reads the charts and the list anew. */
  refresh() {
    this.#chartsAreCurrent = false
    this.#list(0)
  }

  /** @param {string} time as in the field; empty for now */
  #listBefore(time) {
    this.#filter.before.value = time
    this.#list(0)
  }

  /** @param {number} moreClicks */
  async #list(moreClicks) {
    if (this.#signal.aborted) return
    this.#moreClicks = Math.min(moreClicks, CHANGES_LISTED.length - 1)
    this.#reading.abort()
    this.#reading = new AbortController()
    const signal = AbortSignal.any([this.#signal, this.#reading.signal])
    const until = this.#filter.before.value ? new Date(this.#filter.before.value) : undefined
    $('#newest').ariaDisabled = !until
    $('#timeline').ariaBusy = true
    if (!this.#chartsAreCurrent) write($('#period'), 'Reading the history')
    try {
      const current = this.#chartsAreCurrent && until ? undefined : await this.#read(undefined, signal)
      if (current) this.#showCharts(current)
      this.#showChanges(until ? await this.#read(until, signal) : current)
    } catch (error) {
      if (!signal.aborted) this.#fail(error)
    }
    if (!signal.aborted) $('#timeline').ariaBusy = false
  }

  /**
   * Reads the period that ends at a time, or as much of it as the history has.
   *
   * @param {Date | undefined} until undefined is now, by the cluster's clock
   * @param {AbortSignal} signal
   * @returns {Promise<Timeline & {isCut: boolean}>}
   */
  async #read(until, signal) {
    const { period, key, types } = this.#filter
    const { seconds, step } = PERIODS[period.value]
    const query = {
      until, step, signal, changes: CHANGES_LISTED[this.#moreClicks],
      keys: key.value ? [key.value] : undefined,
      types: types.value ? types.value.split(',') : undefined,
    }
    let since = until ? new Date(until - 1000 * seconds) : `${seconds}s`
    for (let attempt = 1; ; attempt++) {
      try {
        const timeline = await this.#tally.timeline(this.#group, { ...query, since })
        signal.throwIfAborted()
        return { ...timeline, isCut: attempt > 1 }
      } catch (error) {
        if (!error.earliest || error.earliest >= until || attempt === ATTEMPTS) throw error
        since = error.earliest
      }
    }
  }

  /** @param {Error & {reason?: string, earliest?: Date}} error */
  #fail({ reason, earliest, message }) {
    const text = reason !== 'position_too_old' ? `Not known: ${message}`
      : earliest ? `The history begins only at ${formatTime(earliest)}.`
        : 'The nodes keep no history. Start them with --history to see the past of a group here.'
    $('#timeline').hidden = reason === 'forbidden'
    $('#timeline tbody').replaceChildren()
    $('#timeline table').hidden = $('#more').hidden = true
    if (this.#chartsAreCurrent) return write($('#listed'), text)
    this.#clear()
    write($('#period'), text)
  }

  #clear() {
    this.#charts.abort()
    $('#peaks').replaceChildren()
    $('#timeline tbody').replaceChildren()
    $('#past-changes').hidden = true
  }

  /** @param {Timeline & {isCut: boolean}} timeline */
  #showCharts(timeline) {
    const { counters, since, until, isCut } = timeline
    const keys = Object.keys(counters).sort()
    const { key: select } = this.#filter
    const offered = new Set([...select.options].map(({ value }) => value))
    select.append(...keys.filter((key) => !offered.has(key)).map((value) => element('option', { value }, showName(value))))

    this.#charts.abort()
    this.#charts = new AbortController()
    this.#chartsAreCurrent = true
    $('#peaks').replaceChildren(...keys.slice(0, CHARTS_MAX).map(() => element('figure')))
    keys.slice(0, CHARTS_MAX).forEach((key, i) => this.#draw($('#peaks').children[i], key, timeline))
    write($('#period'), [
      `From ${formatTime(since)}${isCut ? ', when the history begins,' : ''} to ${formatTime(until)}.`,
      keys.length > 0 ? 'Click a chart to list the changes before that time.' : select.value ? 'The counter did not exist.' : 'The group had no counters.',
      keys.length > CHARTS_MAX ? `Only ${CHARTS_MAX} of ${plural(keys.length, 'counter')} are drawn; choose another one above.` : '',
    ].join(' ').trim())
  }

  /**
   * @param {HTMLElement} figure
   * @param {string} key
   * @param {Timeline} timeline
   */
  #draw(figure, key, { counters, since, until, stepMs }) {
    const { start, peak, points } = counters[key]
    // A step that is unknown has no point. The last time closes the last step.
    const times = [...Array.from({ length: Math.ceil((until - since) / stepMs) }, (_, i) => +since + i * stepMs), +until]
    const byTime = new Map([...points.map((point) => [+point.time, point]), [+until, points.at(-1)]])
    const column = (field) => times.map((time) => byTime.get(time)?.[field] ?? null)
    const onPick = (step) => this.#listBefore(step + 2 < times.length ? toField(times[step + 1]) : '')
    new Chart(figure, { title: showName(key), series: ['value', 'highest'], format, onPick, signal: this.#charts.signal })
      .show({ columns: [times.map((time) => time / 1000), column('value'), column('high')] })

    const sum = (field) => format(points.reduce((total, point) => total + BigInt(point[field]), 0n))
    const top = points.find(({ high }) => high === peak)
    // A point does not say when in its step the peak was. The end is rounded up, because times are shown in seconds.
    const stepOf = ({ time }) => `between ${formatTime(time)} and ${formatTime(new Date(Math.min(+time + stepMs, +until) + 999))}`
    figure.append(element('p', { className: 'quiet' },
      element('span', {}, ...(top ? [`Peak ${start === null ? 'at least ' : ''}`, element('b', {}, format(peak)), ` ${stepOf(top)}`] : ['Peak unknown'])),
      element('span', {}, `${sum('added')} added · ${sum('removed')} removed`)))
  }

  /** @param {Timeline} timeline */
  #showChanges({ changes, changeCount, namesHidden, since, until }) {
    const period = `from ${formatTime(since)} to ${formatTime(until)}`
    const areAll = changes.length === changeCount
    const [one, many] = this.#filter.types.value ? ['set or delete', 'sets or deletes'] : ['change', 'changes']
    const count = `${format(changeCount)} ${changeCount === 1 ? one : many}`
    $('#past-changes').hidden = false
    $('#timeline table').hidden = changes.length === 0
    $('#timeline tbody').replaceChildren(...changes.map(row))
    $('#more').hidden = areAll || this.#moreClicks === CHANGES_LISTED.length - 1
    write($('#listed'), [
      changeCount === 0 ? `No ${many} ${period}.` : `${areAll ? '' : `The newest ${format(changes.length)} of `}${count} ${period}.`,
      namesHidden ? 'Names are hidden, because your token lacks the permission "contributors".'
        : changes.some(({ user }) => !user) ? 'Expiries and anonymous callers have no name.' : '',
    ].join(' ').trim())
  }
}

/** @param {Timeline['changes'][number]} change */
function row({ time, type, key, value, previous, delta, user, contributor, hold, expired, revision }) {
  const amount = type === 'decrease' ? -delta : delta
  const what = { set: 'set', delete: expired ? 'expired' : 'deleted' }[type] ?? (amount < 0 ? `−${format(-amount)}` : `+${format(delta < 0 ? -delta : delta)}`)
  const cause = hold ? `hold ${showName(hold)}` : contributor ? `contribution of ${showName(contributor)}` : ''
  const after = value === undefined ? '–' : format(value)
  return element('tr', {},
    element('td', { title: `Revision ${revision}` }, element('time', { dateTime: time.toISOString() }, formatTime(time))),
    element('td', {}, user ? element('b', {}, showName(user)) : '–'),
    element('td', {}, showName(key), element('small', {}, cause)),
    element('td', { className: 'number' }, what),
    element('td', { className: 'number' }, previous === undefined ? after : `${format(previous)} → ${after}`))
}

/** @type {(time: Date) => string} with its day, unless that is today */
function formatTime(time) {
  const day = time.toDateString() === new Date().toDateString() ? '' : `${time.toLocaleDateString('en-GB', { day: 'numeric', month: 'short' })} `
  return day + time.toLocaleTimeString('en-GB', { timeStyle: 'medium' })
}

/** @type {(ms: number) => string} the next whole second, as an input of the type datetime-local takes it */
const toField = (ms) => new Date(ms + 999 - 60_000 * new Date(ms).getTimezoneOffset()).toISOString().slice(0, 19)
