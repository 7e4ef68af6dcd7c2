/**
 * @typedef {object} View what one element counts
 * @property {string} name of the counter, with its group
 * @property {() => void} count
 */

/**
 * Counts one view of each counter for each visit that a person sees. A visit begins when the page is
 * loaded or restored, or when a client-side router changes the address.
 *
 * Only an element that appears, or gets another counter, counts. A new address alone does not,
 * because routers keep showing the last post while they load the next.
 */
export class Views {
  /** @type {Map<Element, View>} the elements that are in the page now */
  #present = new Map()
  /** @type {Map<Element, View>} those that were in it at the last check */
  #seen = new Map()
  /** @type {Set<string>} the counters of this visit; a page can show one twice, or render it again */
  #counted = new Set()
  #address = currentAddress()
  #scheduled = false

  constructor() {
    const schedule = () => this.#schedule()
    document.addEventListener('visibilitychange', schedule)
    document.addEventListener('prerenderingchange', schedule)
    addEventListener('popstate', schedule)
    // Browsers without this API do not report pushState. The elements that come and go reveal it.
    Reflect.get(globalThis, 'navigation')?.addEventListener?.('currententrychange', schedule)
    addEventListener('pageshow', ({ persisted }) => {
      if (!persisted) return
      this.#seen.clear()
      this.#counted.clear()
      this.#schedule()
    })
  }

  /**
   * @param {Element} element
   * @param {View | undefined} view undefined if the element counts nothing any more
   */
  set(element, view) {
    if (view?.name === this.#present.get(element)?.name) return
    if (view) this.#present.set(element, view)
    else this.#present.delete(element)
    this.#schedule()
  }

  /** Lets a router finish first: it changes the address, elements and attributes in any order. */
  #schedule() {
    if (this.#scheduled) return
    this.#scheduled = true
    setTimeout(() => this.#check(), 0)
  }

  #check() {
    this.#scheduled = false
    if (document.hidden || Reflect.get(document, 'prerendering')) return
    this.#followAddress()
    for (const [element, { name, count }] of this.#present) {
      if (this.#seen.get(element)?.name === name || this.#counted.has(name)) continue
      this.#counted.add(name)
      count()
    }
    this.#seen = new Map(this.#present)
  }

  #followAddress() {
    const last = this.#address
    this.#address = currentAddress()
    if (this.#address.path !== last.path) {
      this.#counted.clear()
    } else if (this.#address.query !== last.query) {
      // A query may select another post, or only sort the comments of the one that is shown.
      this.#counted = new Set([...this.#seen.values()].map(({ name }) => name))
    }
  }
}

/** Routers keep a path in fragments such as #/post and #!post. Other fragments are places in the page. */
function currentAddress() {
  const [route, routeQuery = ''] = /^#[/!]/.test(location.hash) ? location.hash.split('?') : ['']
  return { path: location.pathname + route, query: location.search + routeQuery }
}
