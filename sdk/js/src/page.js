import { inPage } from './runtime.js'

/**
 * Tells a client about the life of its page. Elsewhere it does nothing.
 *
 * @param {Record<'hide' | 'show' | 'visibility' | 'online' | 'storage', () => void>} handlers show is called when the page returns from the back/forward cache
 * @returns {() => void} removes the handlers
 */
export function followPage({ hide, show, visibility, online, storage }) {
  if (!inPage() || !globalThis.addEventListener) return () => {}
  const pageshow = (/** @type {any} */ event) => event.persisted && show()
  const listeners = Object.entries({ pagehide: hide, pageshow, visibilitychange: visibility, online, storage })
  for (const [name, listener] of listeners) globalThis.addEventListener(name, listener)
  return () => {
    for (const [name, listener] of listeners) globalThis.removeEventListener?.(name, listener)
  }
}
