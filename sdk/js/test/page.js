// The globals of a web page or an app, for tests in Node.js.

/**
 * Makes the process an app, which has one visitor, but no document.
 *
 * @param {import('node:test').TestContext} t
 */
export function inApp(t) {
  process.versions.electron = '30.0.0'
  t.after(() => delete process.versions.electron)
}

/** Returns the options of a guest in an app that has a storage of its own. */
export function asAppGuest() {
  const items = new Map()
  return { guest: true, storage: { getItem: items.get.bind(items), setItem: items.set.bind(items), removeItem: items.delete.bind(items) } }
}

/**
 * Gives the process a document, a localStorage and the events of a page.
 *
 * @param {import('node:test').TestContext} t
 */
export function inPages(t) {
  /** @type {Map<string, string>} */
  const items = new Map()
  let events = new EventTarget()
  const globals = {
    document: {},
    navigator: {}, // as without HTTPS; the locks of Node.js run in real time, and outlast a closed tab
    localStorage: {
      get length() {
        return items.size
      },
      key: (/** @type {number} */ i) => [...items.keys()][i],
      getItem: (/** @type {string} */ name) => items.get(name) ?? null,
      setItem: items.set.bind(items),
      removeItem: items.delete.bind(items),
    },
    addEventListener: (/** @type {string} */ name, /** @type {() => void} */ listener) => events.addEventListener(name, listener),
    removeEventListener: (/** @type {string} */ name, /** @type {() => void} */ listener) => events.removeEventListener(name, listener),
  }
  for (const [name, value] of Object.entries(globals)) {
    const original = Object.getOwnPropertyDescriptor(globalThis, name)
    Object.defineProperty(globalThis, name, { value, configurable: true })
    t.after(() => (original ? Object.defineProperty(globalThis, name, original) : Reflect.deleteProperty(globalThis, name)))
  }
  return {
    items,
    /** Begins another page, and returns the function that sends it an event. */
    open() {
      const own = (events = new EventTarget())
      return (/** @type {string} */ name) => own.dispatchEvent(Object.assign(new Event(name), { persisted: true }))
    },
  }
}
