import { CounterElement } from './counter.js'

/** <tally-count> shows a counter. With the attribute increase, it adds 1 for each view of the page. */
export class TallyCount extends CounterElement {
  /** The counters that this page has increased. A page can show one twice, or render it again. */
  static #increased = new Set()
  #count = this.addPart(this.root, 'span', 'count')

  constructor() {
    super('')
  }

  /** @param {import('../../types/index.d.ts').Int64 | undefined} value */
  show(value) {
    this.showNumber(this.#count, value)
    queueMicrotask(() => this.#increase()) // a page may set the group and the key one after the other
  }

  #increase() {
    if (this.storeName === undefined || !this.hasAttribute('increase') || TallyCount.#increased.has(this.storeName)) return
    TallyCount.#increased.add(this.storeName)
    const { group, key } = this.names
    this.visitor?.increase(group, key).catch((error) => this.report(error.message))
  }
}
