import { ZERO, toExact } from '../int64.js'
import { LOADING, Stores } from '../optimistic.js'
import { hasOwn } from '../portable.js'

/** @typedef {import('../../types/index.d.ts').Int64} Int64 */

// Up to here a number is written out. Greater ones are rounded, so that the width stays the same.
const EXACT_MAX = 9999

// Without !important, a page's display would win over hidden. With an absolute position, .unseen
// would escape from a row that scrolls, and widen the page.
const STYLE = `
  :host { display: inline-block; font-variant-numeric: tabular-nums; white-space: nowrap }
  :host([hidden]) { display: none !important }
  .unseen { display: inline-block; width: 1px; height: 1px; margin-inline-start: -1px; overflow: hidden; clip-path: inset(50%) }`

/** @param {string} text */
const shellWord = (text) => (/^[\w:=./-]+$/.test(text) ? text : `'${text.replace(/'/g, "'\\''")}'`)

/**
 * An element that follows one counter while it is in the page. Visitors see a value or nothing.
 * The reason for nothing goes to the browser's console, for the developer.
 */
export class CounterElement extends HTMLElement {
  static observedAttributes = ['group', 'counter']
  /** @type {import('./visitor.js').Visitor | undefined} set by the class that is defined */
  visitor
  /** The key if the attribute is missing. */
  defaultKey = ''
  /** @type {number | undefined} what is shown for a counter that does not exist */
  initialValue
  /** Whether the element needs the visitor's own contribution. */
  mine = false
  /** @type {string | undefined} of the store that is followed */
  storeName
  #style
  /** @type {CSSStyleSheet | undefined} */
  #sheet
  #stop = () => {}
  /** @type {string | undefined} */
  #lastProblem

  /** @param {string} style */
  constructor(style) {
    super()
    this.#style = STYLE + style
    this.root = this.attachShadow({ mode: 'open' })
  }

  // These are no properties "group" and "counter", because frameworks would then assign to them.
  // "key" is an easy mistake for "counter", and the default would then send clicks to the wrong counter.
  get names() {
    return { group: this.getAttribute('group') ?? '', key: this.getAttribute('counter') ?? (this.hasAttribute('key') ? '' : this.defaultKey) }
  }

  get stores() {
    return Stores.of(/** @type {any} */ (this.visitor))
  }

  connectedCallback() {
    this.#adoptStyle()
    this.#follow()
  }

  disconnectedCallback() {
    this.#follow()
  }

  attributeChangedCallback() {
    this.#follow()
  }

  /**
   * A page whose policy forbids inline styles still accepts a constructed sheet. It belongs to one
   * document, and is lost when the element moves into a template or a frame.
   */
  #adoptStyle() {
    const view = this.ownerDocument.defaultView
    if (!view || (this.#sheet && this.root.adoptedStyleSheets.includes(this.#sheet))) return
    this.#sheet = new view.CSSStyleSheet()
    this.#sheet.replaceSync(this.#style)
    this.root.adoptedStyleSheets = [this.#sheet, ...this.root.adoptedStyleSheets]
  }

  #follow() {
    const { group, key } = this.names
    const named = group !== '' && key !== ''
    const name = this.isConnected && named ? JSON.stringify({ group, keys: [key], ...(this.mine && { mine: true }) }) : undefined
    if (name !== this.storeName) {
      this.#stop()
      this.storeName = name
      this.#stop = name === undefined ? () => {} : this.stores.subscribe(name, () => this.#update(), true)
    }
    this.#update()
    if (this.isConnected && !named) this.report('it needs the attributes group and counter')
  }

  #update() {
    const { key } = this.names
    const state = this.storeName === undefined ? LOADING : this.stores.state(this.storeName)
    const counters = state.result?.counters
    const value = counters && (hasOwn(counters, key) ? counters[key] : this.initialValue)
    const error = state.refusal ?? state.error
    if (error) this.report(error.message)
    else if (counters && value === undefined) this.report(`the counter does not exist; create it: tally increase ${shellWord(this.names.group)} ${shellWord(`${key}=0`)}`)
    this.show(value === undefined ? value : toExact(value) + (state.added ?? ZERO), state)
  }

  /**
   * @param {Int64 | undefined} _value undefined while it is unknown, or if the counter does not exist
   * @param {import('../optimistic.js').State} _state
   */
  show(_value, _state) {}

  /** @param {string} problem */
  report(problem) {
    if (problem !== this.#lastProblem) console.warn('tally:', this, problem)
    this.#lastProblem = problem
  }

  /**
   * Adds an element that the page can style with ::part.
   *
   * @param {Node} parent
   * @param {string} tag
   * @param {string} name
   */
  addPart(parent, tag, name) {
    const element = document.createElement(tag)
    element.setAttribute('part', name)
    return parent.appendChild(element)
  }

  /**
   * Writes a number as the page's language does.
   *
   * @param {HTMLElement} element
   * @param {Int64 | undefined} value
   */
  showNumber(element, value) {
    const rounded = value !== undefined && (value > EXACT_MAX || value < -EXACT_MAX)
    element.textContent = value === undefined ? '' : this.#format(value, rounded ? 'compact' : 'standard')
    element.title = rounded ? this.#format(value, 'standard') : ''
  }

  /**
   * @param {Int64} value
   * @param {'compact' | 'standard'} notation
   */
  #format(value, notation) {
    try {
      return value.toLocaleString(this.closest('[lang]')?.getAttribute('lang') || undefined, { notation })
    } catch {
      return value.toLocaleString(undefined, { notation }) // the page's language is misspelled
    }
  }
}
