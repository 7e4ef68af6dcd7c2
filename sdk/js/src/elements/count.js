import { CounterElement } from './counter.js'

/** <tally-count> shows a counter. With the attribute increase, it adds 1 for each visit of the page. */
export class TallyCount extends CounterElement {
  static observedAttributes = [...CounterElement.observedAttributes, 'increase']
  /** @type {import('./views.js').Views | undefined} set by the class that is defined */
  views
  #count = this.addPart(this.root, 'span', 'count')

  constructor() {
    super('')
  }

  /** @param {import('../../types/index.d.ts').Int64 | undefined} value */
  show(value) {
    this.showNumber(this.#count, value)
    // Vue and React 18 write a false value as text, instead of removing the attribute.
    const name = (this.getAttribute('increase') ?? 'false') === 'false' ? undefined : this.storeName
    this.views?.set(this, name === undefined ? undefined : { name, count: () => this.#increase() })
  }

  #increase() {
    const { group, key } = this.names
    this.visitor?.increase(group, key).catch((error) => this.report(error.message))
  }
}
