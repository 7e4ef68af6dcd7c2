// The part of platform.js for servers: Node.js, Deno, Bun, Next.js and Cloudflare Workers.

import { withDispatcher } from './nodehttp.js'
import { inWorkers } from './workers.js'

export { nodeWebSocketClass } from './nodehttp.js'
export { currentOwner, inWorkers, newWorkSet } from './workers.js'

/** Reports whether the runtime is one for servers. Electron contains Node.js, but runs an app. */
export function inServerRuntime() {
  const { process, Deno, EdgeRuntime } = /** @type {any} */ (globalThis)
  return Boolean(Deno || EdgeRuntime || inWorkers() || (process?.versions?.node && !process.versions.electron))
}

/** Reports whether fetch may send a change again by itself, as browsers, phones and a busy Bun do. */
export function mayResend() {
  return !inServerRuntime() || 'Bun' in globalThis
}

/** Reports whether Next.js has replaced the global fetch by one that caches replies. */
export function inNextServer() {
  return Symbol.for('next-patch') in globalThis || '__nextPatched' in (globalThis.fetch ?? {})
}

/** @typedef {import('./transport/endpoints.js').Fetch} Fetch */

/**
 * Returns the global fetch, which reports a refused connection as Node.js does.
 *
 * If a reused connection breaks, Deno and Bun send the request again by themselves. A refusal would
 * then hide that the node has received a change. So it counts only if they cannot have done that.
 *
 * @returns {Fetch}
 */
export function globalFetch() {
  const forChanges = 'Deno' in globalThis ? denoFetch : 'Bun' in globalThis ? newBunFetch() : undefined
  return (url, init) => (forChanges && init.body !== undefined && ('Idempotency-Key' in init.headers || url.includes('/v1/bulk')) ? forChanges : globalThis.fetch)(url, withDispatcher(init))
}

// Deno's errors have only a text.
const DENO_NOT_CONNECTED = /^error sending request for url \(\S+\): client error \(Connect\)/

/** @type {Fetch} sends the body as a stream, which Deno cannot repeat */
function denoFetch(url, init) {
  const body = new ReadableStream({
    pull(controller) {
      controller.enqueue(new TextEncoder().encode(init.body))
      controller.close()
    },
  })
  return globalThis.fetch(url, /** @type {RequestInit} */ ({ ...init, body, duplex: 'half' })).catch((error) => {
    throw DENO_NOT_CONNECTED.test(error?.message) ? refusedConnection(error) : error
  })
}

// With more changes per second, a connection for each would use up the ports.
const BUN_CONNECTIONS_MAX = 20

/** @returns {Fetch} makes a new connection for each change, unless there are many */
function newBunFetch() {
  let second = 0
  let connections = 0
  return async (url, init) => {
    const now = Math.floor(performance.now() / 1000)
    if (now !== second) [second, connections] = [now, 0]
    if (connections >= BUN_CONNECTIONS_MAX) return globalThis.fetch(url, init)
    const response = await globalThis.fetch(url, { ...init, keepalive: false }).catch((error) => {
      throw error?.code === 'ConnectionRefused' ? refusedConnection(error) : error
    })
    connections++
    return response
  }
}

/** @param {Error} error */
function refusedConnection({ message }) {
  return new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED', message } })
}

/** Returns an AsyncLocalStorage, or undefined if the runtime has none. */
export function newAsyncContext() {
  const hooks = /** @type {any} */ (globalThis).process?.getBuiltinModule?.('node:async_hooks')
  return hooks && new hooks.AsyncLocalStorage()
}
