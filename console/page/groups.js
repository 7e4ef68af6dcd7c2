import { $, announce, element, format, repeat } from './dom.js'

// A copy of all groups must fit the memory of a phone.
const COPIED_MAX = 10_000
const SHOWN_MAX = 100
const ACTIVITY_SECONDS = 60
// The longest timeout of the client. The list waits until an outage is over.
const LIST_MS = 2 ** 31 - 1

/** Lists the groups with a prefix, those first that have changed most within the last minute. */
export class GroupList {
  #tally
  #history
  #copied // the prefix of all groups in #groups
  #groups // undefined until the copy is complete
  #copying = new AbortController() // ends the current copy
  #problem = ''
  #activity = new Activity()
  #rows = new Map()

  /**
   * @param {import('./history.js').History} history receives the changes of the groups that are shown
   * @param {AbortSignal} signal ends the list
   */
  constructor(tally, history, signal) {
    this.#tally = tally
    this.#history = history
    signal.addEventListener('abort', () => this.#copying.abort())
    $('#groups ul').replaceChildren() // they may be of another user
    const form = $('#groups form')
    form.reset()
    form.addEventListener('input', () => this.#search(), { signal })
    form.addEventListener('submit', (event) => {
      event.preventDefault()
      const group = this.#found()[0] ?? this.#prefix
      if (group) location.hash = encodeURIComponent(group)
    }, { signal })
    this.#copy('')
    repeat(1000, signal, () => this.#show(true))
  }

  get #prefix() {
    return $('#groups input').value
  }

  #search() {
    if (this.#groups && this.#prefix.startsWith(this.#copied)) return this.#show()
    this.#copy(this.#prefix)
  }

  /** Copies the groups with a prefix, unless there are too many. */
  async #copy(prefix) {
    this.#copying.abort()
    const { signal } = (this.#copying = new AbortController())
    this.#copied = prefix
    this.#groups = undefined
    this.#problem = ''
    const failed = (error) => {
      if (signal.aborted) return
      this.#problem = error.reason === 'forbidden' ? 'Your token does not list these groups. Enter the ID of a group to open it.' : error.message
      this.#show()
    }
    try {
      let count = 0
      for await (const _ of this.#tally.groups(prefix, { signal, timeout: LIST_MS })) {
        if (++count > COPIED_MAX) throw new Error(`There are more than ${format(COPIED_MAX)} such groups. Enter more of the ID.`)
      }
    } catch (error) {
      return failed(error)
    }
    if (signal.aborted) return
    const stop = this.#tally.watchPrefix(prefix, (groups, changes) => {
      for (const { group, key, value } of changes) {
        this.#activity.add(group)
        if (value !== undefined && this.#rows.has(group)) this.#history.add(`${group}\n${key}`, value)
      }
      if (this.#groups) return
      this.#groups = groups
      this.#show()
    }, failed)
    signal.addEventListener('abort', stop)
  }

  #found() {
    this.#activity.forget()
    const ids = [...(this.#groups?.keys() ?? [])].filter((id) => id.startsWith(this.#prefix))
    return ids.sort((a, b) => this.#activity.of(b) - this.#activity.of(a) || (a < b ? -1 : 1))
  }

  /** @param {boolean} [calmly] keep the order while the user chooses a group */
  #show(calmly) {
    const list = $('#groups ul')
    const found = this.#found()
    const none = this.#prefix ? 'There is no such group. Press Enter to create it.' : 'There are no groups yet. Enter an ID to create one.'
    announce('#groups-note', this.#problem || (!this.#groups ? 'Loading' : found.length === 0 ? none :
      `${format(found.length)} ${found.length === 1 ? 'group' : 'groups'}, most active first`))
    if (!calmly || !list.matches(':hover, :focus-within')) {
      const shown = found.slice(0, SHOWN_MAX)
      if (shown.join('\n') !== [...this.#rows.keys()].join('\n')) {
        this.#rows = new Map(shown.map((id) => [id, this.#rows.get(id) ?? row(id)]))
        list.replaceChildren(...this.#rows.values())
      }
    }
    for (const [id, { firstChild: link }] of this.#rows) {
      const counters = Object.entries(this.#groups?.get(id) ?? {})
      const activity = this.#activity.of(id)
      link.children[1].textContent = activity ? `${format(activity)}/min` : ''
      link.children[2].textContent = counters.map(([key, value]) => `${key} ${format(value)}`).join(' · ')
      link.ariaCurrent = link.hash === location.hash
    }
  }
}

function row(id) {
  return element('li', {}, element('a', { href: `#${encodeURIComponent(id)}` },
    element('b', {}, id), element('span', { className: 'number' }), element('small')))
}

/** How often each group has changed within the last minute. */
class Activity {
  #seconds = [] // {second, counts}, oldest first
  #totals = new Map()

  add(group) {
    const second = this.forget()
    if (this.#seconds.at(-1)?.second !== second) this.#seconds.push({ second, counts: new Map() })
    const { counts } = this.#seconds.at(-1)
    counts.set(group, (counts.get(group) ?? 0) + 1)
    this.#totals.set(group, this.of(group) + 1)
  }

  of(group) {
    return this.#totals.get(group) ?? 0
  }

  /** Removes what is too old, and returns the time in seconds. */
  forget() {
    const second = Math.floor(performance.now() / 1000)
    while (this.#seconds[0]?.second <= second - ACTIVITY_SECONDS) {
      for (const [group, count] of this.#seconds.shift().counts) {
        if (this.of(group) > count) this.#totals.set(group, this.of(group) - count)
        else this.#totals.delete(group)
      }
    }
    return second
  }
}
