import { $, element, format, repeat } from './dom.js'

// The events do not include expiry times or the list of holds, so these are read every two seconds.
const DETAILS_MS = 2000
const HOLDS_MAX = 100

/** Shows the counters of a group, and changes them. */
export class GroupView {
  #tally
  #group
  #history
  #may
  #signal
  #rows = new Map()
  #holdIDs // the IDs of the listed holds, one per line

  /**
   * @param {import('./history.js').History} history
   * @param {(verb: string) => boolean} may says whether the caller's token has a permission
   * @param {AbortSignal} signal ends the view
   */
  constructor(tally, group, history, may, signal) {
    this.#tally = tally
    this.#group = group
    this.#history = history
    this.#may = may
    this.#signal = signal
    $('#group-title').textContent = group
    this.#fail()
    this.#show({})
    $('#holds').hidden = true
    const form = $('#set')
    form.reset()
    form.hidden = !may('set')
    form.addEventListener('submit', (event) => {
      event.preventDefault()
      const { key, value, ttl } = form.elements
      this.#change(async () => {
        await tally.set(group, key.value, BigInt(value.value), ttl.value ? { ttl: ttl.value } : {})
        form.reset()
      })
    }, { signal })
    try {
      signal.addEventListener('abort', tally.watch(group, (counters) => this.#show(counters), (error) => this.#fail(error)))
    } catch (error) {
      return this.#fail(error) // no group can have this ID
    }
    repeat(DETAILS_MS, signal, () => this.#showDetails())
    repeat(1000, signal, () => this.#draw())
  }

  #fail(error) {
    $('#group [role=alert]').textContent = error?.message ?? ''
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
    if (keys.join('\n') !== [...this.#rows.keys()].join('\n') || keys.length === 0) {
      this.#rows = new Map(keys.map((key) => [key, this.#rows.get(key) ?? this.#row(key)]))
      const none = element('li', { className: 'quiet' }, 'No counters')
      $('#counters').replaceChildren(...(keys.length ? this.#rows.values() : [none]))
    }
    for (const [key, value] of Object.entries(counters)) {
      this.#history.add(`${this.#group}\n${key}`, value)
      this.#rows.get(key).querySelector('output').textContent = format(value)
    }
  }

  #draw() {
    for (const [key, row] of this.#rows) row.querySelector('figure').replaceChildren(this.#history.chart(`${this.#group}\n${key}`))
  }

  #row(key) {
    const button = (verb, text, title, run) => element('button', { hidden: !this.#may(verb), ariaLabel: `${title} ${key}`, title, onclick: () => this.#change(run) }, text)
    const [tally, group] = [this.#tally, this.#group]
    return element('li', {},
      element('p', {}, element('b', {}, key), element('small')),
      element('figure'),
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

  async #showDetails() {
    try {
      const { data: { expires = {} } } = await this.#tally.getGroupCounters({ groupID: this.#group })
      const holds = []
      for await (const hold of this.#tally.holds(this.#group)) if (holds.push(hold) === HOLDS_MAX) break
      if (this.#signal.aborted) return
      for (const [key, row] of this.#rows) row.querySelector('small').textContent = Object.hasOwn(expires, key) ? `expires ${remaining(expires[key])}` : ''
      this.#showHolds(holds)
    } catch {
      // The token does not allow it, or the next attempt may succeed. The counters work without
      // these details.
    }
  }

  #showHolds(holds) {
    const list = $('#holds ul')
    $('#holds').hidden = holds.length === 0
    const ids = holds.map(({ hold }) => hold).join('\n')
    if (list.matches(':focus-within') && ids === this.#holdIDs) return
    this.#holdIDs = ids
    const end = (text, hold, run) => element('button', { ariaLabel: `${text} ${hold}`, onclick: () => this.#change(run) }, text)
    list.replaceChildren(...holds.map(({ hold, key, value, expires }) => element('li', {},
      element('p', {}, element('b', {}, hold), element('small', {}, `${key} ${value > 0 ? '+' : '−'}${format(value < 0 ? -value : value)}, expires ${remaining(expires)}`)),
      element('span', { className: 'buttons', hidden: !this.#may('increase') && !this.#may('decrease') },
        end('Confirm', hold, () => this.#tally.confirmHold(this.#group, hold)),
        end('Release', hold, () => this.#tally.releaseHold(this.#group, hold))))))
  }
}

function remaining(time) {
  const seconds = Math.max(0, Math.round((new Date(time) - Date.now()) / 1000))
  const [unit, length] = [['days', 86_400], ['h', 3600], ['min', 60]].find(([, length]) => seconds >= 2 * length) ?? ['s', 1]
  return `in ${Math.floor(seconds / length)} ${unit}`
}
