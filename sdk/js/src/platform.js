// All that the client takes from its platform, except ES2019, timers and the console. The linter keeps
// other globals out of the other files. The build for mini programs has miniprogram/platform.js instead.
//
// Globals are looked up at each use, because programs install polyfills and fake clocks late.

import { inServerRuntime, nodeWebSocketClass } from './runtime.js'

export { currentOwner, globalFetch, inNextServer, inServerRuntime, inWorkers, mayResend, newAsyncContext, newWorkSet } from './runtime.js'

/** Reports whether the client runs in a web page. */
export function inPage() {
  return typeof document === 'object'
}

/** Reports whether the client's page is hidden. A phone may then stop it without any further event. */
export function isHidden() {
  return inPage() && document.hidden
}

/**
 * Listens to an event of the page, if there is one.
 *
 * @param {'pagehide' | 'pageshow' | 'visibilitychange' | 'online' | 'storage'} name
 * @param {(event: any) => void} listener
 * @returns {() => void} removes the listener
 */
export function onPageEvent(name, listener) {
  globalThis.addEventListener?.(name, listener)
  return () => globalThis.removeEventListener?.(name, listener)
}

/** @returns {{origin?: string, protocol?: string} | undefined} undefined unless CORS applies */
export function pageLocation() {
  // Cloudflare Workers have an origin, but no location. In a frame without a URL of its own, only the
  // global origin is the one that requests have.
  return globalThis.location && { origin: globalThis.origin ?? location.origin, protocol: location.protocol }
}

/** @returns {Pick<Storage, 'getItem' | 'setItem' | 'removeItem'>} keeps a few values across visits; throws if there is none */
export function storage() {
  // A server has no visitor of its own, and Node.js warns when its localStorage is read.
  if (!inPage() && inServerRuntime()) throw new Error('a server has no storage')
  return localStorage
}

/** Returns a storage that is fast enough to be listed at each click. It may throw. Not every platform has it. */
export const fastStorage = /** @type {(() => Storage) | undefined} */ (storage)

/** @returns {LockManager | undefined} the locks that all tabs share */
export function tabLocks() {
  return globalThis.navigator?.locks
}

/** Returns the milliseconds of a clock that never goes back. */
export function monotonicMs() {
  return performance.now()
}

/** @returns {AbortController} its signal has the reason, even in React Native and old browsers */
export function newAbortController() {
  const controller = new AbortController()
  const { signal } = controller
  if (Reflect.has(signal, 'reason')) return controller
  return {
    signal,
    abort(reason) {
      if (!signal.aborted) Object.assign(signal, { reason })
      controller.abort()
    },
  }
}

/**
 * Returns 16 bytes that differ between calls and between devices. Never make a secret of them.
 *
 * @returns {Uint8Array}
 */
export function uniqueBytes() {
  const bytes = new Uint8Array(16)
  // getRandomValues, because randomUUID is missing on pages without TLS.
  if (typeof globalThis.crypto?.getRandomValues === 'function') return crypto.getRandomValues(bytes)
  // Two devices may seed Math.random alike, but they have not started in the same microsecond.
  const uptime = monotonicMs() * 1000
  return bytes.map((_, i) => (Math.random() * 256) ^ (uptime / 256 ** (15 - i)))
}

/**
 * @param {string} text
 * @returns {Promise<ArrayBuffer> | undefined} undefined without Web Crypto
 */
export function sha256(text) {
  return globalThis.crypto?.subtle?.digest('SHA-256', new TextEncoder().encode(text))
}

/**
 * Resolves a path against the page, and normalizes a URL as far as the platform can. It may throw if
 * the text is neither.
 *
 * @param {string} text
 */
export function resolveURL(text) {
  // Only a path is relative, so that a host without a scheme stays an error.
  const base = /^\/(?![/\\])/.test(text) ? globalThis.location?.href : undefined
  // In React Native 0.79, the getters for the parts of a URL throw.
  return new URL(text, base).href ?? text
}

/** Reports whether the global fetch can return a response before its end. React Native's cannot. */
export function fetchCanStream() {
  return typeof Response !== 'function' || 'body' in Response.prototype
}

/** @returns {typeof TextDecoder | undefined} */
export function textDecoderClass() {
  return globalThis.TextDecoder
}

/**
 * What the client uses of a WebSocket.
 *
 * @typedef {object} Connection
 * @property {number} readyState
 * @property {number} OPEN
 * @property {((event?: any) => void) | null} onopen
 * @property {((event: any) => void) | null} onmessage
 * @property {((event?: any) => void) | null} onerror
 * @property {((event?: any) => void) | null} onclose
 * @property {(message: string) => void} send
 * @property {(code: number) => void} close
 */

/** @returns {(new (url: string) => Connection) | undefined} */
export function webSocketClass() {
  return nodeWebSocketClass() ?? globalThis.WebSocket
}
