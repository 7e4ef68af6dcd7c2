/** @returns {AbortController} with only the members that the client uses */
export function newAbortController() {
  /** @type {Set<() => void>} */
  const listeners = new Set()
  const signal = {
    aborted: false,
    reason: /** @type {unknown} */ (undefined),
    addEventListener: (/** @type {'abort'} */ _, /** @type {() => void} */ listener) => listeners.add(listener),
    removeEventListener: (/** @type {'abort'} */ _, /** @type {() => void} */ listener) => listeners.delete(listener),
  }
  return {
    signal: /** @type {any} */ (signal),
    abort(reason) {
      if (signal.aborted) return
      signal.aborted = true
      signal.reason = reason
      // As with an EventTarget, a listener that is added or removed meanwhile is not called.
      for (const listener of [...listeners]) {
        if (listeners.has(listener)) listener()
      }
    },
  }
}
