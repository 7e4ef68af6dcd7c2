import { inPage } from './runtime.js'

/**
 * Tells a client about the life of its page. Elsewhere it does nothing.
 *
 * @param {{hide: () => void, show: () => void, online: () => void, storage: () => void}} handlers show is called when the page returns from the back/forward cache
 * @returns {() => void} removes the handlers
 */
export function followPage({ hide, show, online, storage }) {
  if (!inPage() || !globalThis.addEventListener) return () => {}
  const pageshow = (/** @type {any} */ event) => event.persisted && show()
  const listeners = Object.entries({ pagehide: hide, pageshow, online, storage })
  for (const [name, listener] of listeners) globalThis.addEventListener(name, listener)
  return () => {
    for (const [name, listener] of listeners) globalThis.removeEventListener?.(name, listener)
  }
}
