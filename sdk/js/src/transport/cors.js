import { pageLocation } from '../platform.js'

/**
 * Returns the end of an error's sentence if a browser may have hidden the node's response.
 *
 * @param {import('./endpoints.js').Endpoint} endpoint
 */
export function corsAdvice(endpoint) {
  const { origin, protocol } = pageLocation() ?? {}
  if (origin === undefined || `${endpoint}/`.startsWith(`${origin}/`)) return ''
  if (protocol === 'file:') {
    return ', or does not allow pages that are opened as files (run "python3 -m http.server --bind 127.0.0.1" in the folder, and open http://127.0.0.1:8000)'
  }
  if (origin === 'null') return ', or does not allow pages without an origin (load the page from a web server; a sandboxed frame needs allow-same-origin)'
  return `, or does not allow pages from ${origin} (start the nodes with --cors-origin ${origin})`
}
