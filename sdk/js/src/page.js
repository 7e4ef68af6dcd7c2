import { inPage, onPageEvent } from './platform.js'

/**
 * Tells a client about the life of its page. Elsewhere it does nothing.
 *
 * @param {Record<'hide' | 'show' | 'visibility' | 'online' | 'storage', (event?: any) => void>} handlers show is called when the page returns from the back/forward cache
 * @returns {() => void} removes the handlers
 */
export function followPage({ hide, show, visibility, online, storage }) {
  if (!inPage()) return () => {}
  const removals = [
    onPageEvent('pagehide', hide),
    onPageEvent('pageshow', (event) => event.persisted && show()),
    onPageEvent('visibilitychange', visibility),
    onPageEvent('online', online),
    onPageEvent('storage', storage),
  ]
  return () => removals.forEach((remove) => remove())
}
