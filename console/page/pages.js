import { element, repeat, write } from './dom.js'

export const REFRESH_MS = 2000

/** A list with buttons for the previous and the next page. It reads its page again and again. */
export class Pages {
  #read
  #show
  #explain
  #signal
  /** @type {(string | undefined)[]} the cursors of all pages up to the current one */
  #cursors = [undefined]
  /** Ends the read under way. Otherwise each letter in a filter would take a connection. */
  #reading = new AbortController()
  /** @type {(string | undefined)[] | undefined} the cursors of the page in the list */
  #shown
  #list
  #note = element('small', { role: 'status' }, 'Loading')
  #previous = element('button', { ariaLabel: 'Previous page', disabled: true }, '‹')
  #next = element('button', { ariaLabel: 'Next page', disabled: true }, '›')

  /**
   * @param {HTMLElement} place
   * @param {object} options
   * @param {string} options.className of the list
   * @param {(cursor: string | undefined, signal: AbortSignal) => Promise<{next?: string}>} options.read
   * @param {(list: HTMLElement, page: any, number: number) => string} options.show returns a note
   * @param {(error: Error & {reason?: string, param?: string}) => string} [options.explain] for a refusal
   * @param {AbortSignal} options.signal
   */
  constructor(place, { className, read, show, explain = (error) => error.message, signal }) {
    this.#read = read
    this.#show = show
    this.#explain = explain
    this.#signal = signal
    this.#list = element('ol', { className })
    this.#previous.onclick = () => this.#turn(this.#cursors.slice(0, -1))
    place.replaceChildren(this.#list, element('footer', {}, this.#note, this.#previous, this.#next))
    repeat(REFRESH_MS, signal, () => this.#refresh())
  }

  /** Goes to the first page. */
  restart() {
    return this.#turn([undefined])
  }

  /** @param {(string | undefined)[]} cursors */
  #turn(cursors) {
    this.#cursors = cursors
    this.#previous.disabled = cursors.length === 1
    this.#next.onclick = null // its cursor belongs to the old page
    return this.#refresh()
  }

  async #refresh() {
    this.#reading.abort()
    this.#reading = new AbortController()
    const [cursors, signal] = [this.#cursors, AbortSignal.any([this.#signal, this.#reading.signal])]
    const [page, error] = await this.#read(cursors.at(-1), signal).then((page) => [page], (error) => [undefined, error])
    if (signal.aborted) return
    this.#list.classList.toggle('old', Boolean(error))
    if (error) {
      if (error.refused || cursors !== this.#shown) this.#list.replaceChildren()
      write(this.#note, error.refused ? this.#explain(error) : this.#list.children.length > 0 ? 'This list may be old.' : `Not known yet: ${error.message}`)
    } else {
      this.#shown = cursors
      write(this.#note, this.#show(this.#list, page, cursors.length))
      this.#next.onclick = () => this.#turn([...cursors, page.next])
    }
    this.#next.disabled = page?.next === undefined
    this.#previous.hidden = this.#next.hidden = this.#next.disabled && this.#previous.disabled
  }
}
