import { CounterElement } from './counter.js'

// The button is at least 24 pixels high, for fingers. It stays inside the element, because in a list
// it would otherwise receive the taps on its neighbor.
const STYLE = `
  :host { line-height: max(24px, 1em) }
  button { display: inline-flex; align-items: baseline; gap: .3em; padding: 0; margin: 0; border: 0; background: none; color: inherit; font: inherit; cursor: pointer }
  button:disabled { display: none }
  [part~=icon] { width: 1em; height: 1em; align-self: center; fill: none; stroke: currentColor; stroke-width: 2 }
  [part~=pressed] [part~=icon] { fill: currentColor }`

const SVG = 'http://www.w3.org/2000/svg'
const HEART = 'M12 21 4 13a5.5 5.5 0 0 1 8-7.5 5.5 5.5 0 0 1 8 7.5z'

/** <tally-like> is a button with which each visitor adds 1 to a counter, or takes it back. */
export class TallyLike extends CounterElement {
  static observedAttributes = [...CounterElement.observedAttributes, 'label']
  defaultKey = 'likes'
  mine = true
  #button = /** @type {HTMLButtonElement} */ (this.addPart(this.root, 'button', 'button'))
  #count
  #status = this.addPart(this.root, 'span', 'status')
  #pressed = false
  /** Stays true for a moment after the button has lost the focus, so that it outlasts a move. */
  #focused = false

  constructor() {
    super(STYLE)
    this.#button.append(heart())
    this.#count = this.addPart(this.#button, 'span', 'count')
    this.#button.disabled = true
    this.#button.addEventListener('click', (event) => {
      event.preventDefault() // a link around the button must not be followed
      this.#toggle()
    })
    this.#button.addEventListener('focus', () => (this.#focused = true))
    this.#button.addEventListener('blur', () => this.#checkFocusSoon())
    this.#status.className = 'unseen'
    this.#status.setAttribute('role', 'status')
  }

  /**
   * Browsers drop the focus when an element moves, as in a list that is sorted by likes. A framework
   * cannot restore it, because the button is in the shadow root.
   */
  connectedCallback() {
    super.connectedCallback()
    const { activeElement, body } = this.ownerDocument
    if (this.#focused && activeElement === body) this.#button.focus({ preventScroll: true })
  }

  disconnectedCallback() {
    super.disconnectedCallback()
    this.#checkFocusSoon()
  }

  #checkFocusSoon() {
    queueMicrotask(() => (this.#focused = this.root.activeElement === this.#button))
  }

  #toggle() {
    if (this.storeName !== undefined) this.stores.contribute(this.storeName, this.#pressed ? 0 : 1)
  }

  /**
   * @param {import('../../types/index.d.ts').Int64 | undefined} value
   * @param {import('../optimistic.js').State} state
   */
  show(value, { result, wanted, refusal }) {
    // The counter and the contribution are of one revision, so the sum has the click exactly once.
    const stored = BigInt(result?.contributions?.[this.names.key]?.value ?? 0)
    const own = BigInt(wanted ?? stored)
    this.#pressed = own > 0
    this.showNumber(this.#count, value === undefined ? undefined : BigInt(value) - stored + own)

    this.#button.disabled = value === undefined
    this.#button.setAttribute('part', this.#pressed ? 'button pressed' : 'button')
    this.#button.setAttribute('aria-pressed', String(this.#pressed))
    this.#button.setAttribute('aria-label', `${this.getAttribute('label') ?? 'Like'} ${this.#count.textContent}`)
    const takenBack = refusal && (refusal.definite || wanted === undefined)
    const status = takenBack ? this.getAttribute('failed-label') ?? 'Your click was not saved.' : ''
    if (status !== this.#status.textContent) this.#status.textContent = status // or it would be read again
  }
}

function heart() {
  const icon = document.createElementNS(SVG, 'svg')
  icon.setAttribute('part', 'icon')
  icon.setAttribute('viewBox', '0 0 24 24')
  icon.setAttribute('aria-hidden', 'true')
  icon.appendChild(document.createElementNS(SVG, 'path')).setAttribute('d', HEART)
  return icon
}
