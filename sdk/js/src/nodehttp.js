// Gives the fetch and the WebSocket of Node.js connections that the client can abandon.
//
// By default, fetch speaks HTTP/2 to a proxy that offers it. A timeout then cancels only a stream, so
// every retry would use the same dead connection. A WebSocket waits for the answer to its close
// without a time limit, and keeps the program running. Both accept a `dispatcher`, so this file
// implements undici's interface for it on node:http, which speaks only HTTP/1.1.

// How long a closed WebSocket waits for the node's answer.
const CLOSING_MS = 5000

/** @typedef {import('./platform.js').Connection} Connection */

// Earlier versions of undici, which Electron can contain, have another interface and default to HTTP/1.1.
const UNDICI_MIN = 8

/** Returns a built-in module of Node.js, or undefined in other runtimes, including those that imitate it. */
function builtin(/** @type {string} */ name) {
  const { process, Deno, Bun } = /** @type {any} */ (globalThis)
  return !Deno && !Bun && Number.parseInt(process?.versions?.undici) >= UNDICI_MIN ? process.getBuiltinModule?.(name) : undefined
}

/**
 * Adds a dispatcher to the options of a fetch in Node.js. Without TLS, fetch speaks HTTP/1.1 anyway.
 *
 * @template Init
 * @param {string} url
 * @param {Init} init
 * @returns {Init}
 */
export function overHTTP1(url, init) {
  return url.startsWith('https:') && builtin('node:https') ? { ...init, dispatcher: { dispatch } } : init
}

/** @returns {(new (url: string) => Connection) | undefined} undefined unless the global WebSocket is that of Node.js */
export function nodeWebSocketClass() {
  const WebSocket = builtin('node:http')?.WebSocket
  if (!WebSocket || WebSocket !== globalThis.WebSocket) return undefined
  return /** @type {any} */ (function (/** @type {string} */ url) {
    /** @type {any} */
    let socket
    const dispatcher = { dispatch: (/** @type {any} */ options, /** @type {any} */ handler) => dispatch(options, handler, (upgraded) => (socket = upgraded)) }
    const connection = new WebSocket(url, { dispatcher })
    connection.close = (/** @type {unknown[]} */ ...status) => {
      WebSocket.prototype.close.apply(connection, status)
      socket?.unref().setTimeout(CLOSING_MS, () => socket.destroy())
    }
    return connection
  })
}

/**
 * Sends one request through the global agent of node:http or node:https. That agent reuses
 * connections, and follows NODE_EXTRA_CA_CERTS and NODE_USE_ENV_PROXY.
 *
 * @param {{origin: string, path: string, method: string, headers: object, body?: AsyncIterable<Uint8Array> | null, upgrade?: string}} options
 * @param {any} handler a DispatchHandler of undici
 * @param {(socket: unknown) => void} [upgraded]
 */
function dispatch({ origin, path, method, headers, body, upgrade }, handler, upgraded) {
  const request = builtin(origin.startsWith('https:') ? 'node:https' : 'node:http')
    .request(origin, { path, method, headers: { ...headers, ...(upgrade && { connection: 'upgrade', upgrade }) } })
  /** @type {any} */
  let response
  let ended = false
  const controller = {
    aborted: false,
    rawHeaders: [],
    abort(/** @type {unknown} */ reason) {
      controller.aborted = true
      fail(reason)
    },
    pause: () => response?.pause(),
    resume: () => response?.resume(),
  }
  const fail = (/** @type {unknown} */ error) => {
    if (ended) return
    ended = true
    request.destroy()
    handler.onResponseError(controller, error)
  }
  request.on('error', fail)
  request.on('response', (/** @type {any} */ started) => {
    response = started
    response.on('error', fail)
    controller.rawHeaders = response.rawHeaders
    handler.onResponseStart(controller, response.statusCode, response.headers, response.statusMessage)
    response.on('data', (/** @type {Uint8Array} */ chunk) => ended || handler.onResponseData(controller, chunk))
    response.on('end', () => {
      if (ended) return
      ended = true
      handler.onResponseEnd(controller, response.trailers)
    })
  })
  request.on('upgrade', (/** @type {any} */ answer, /** @type {any} */ socket, /** @type {Uint8Array} */ head) => {
    ended = true
    socket.on('error', () => {}) // the WebSocket listens only after it has checked the answer
    socket.unshift(head)
    upgraded?.(socket)
    controller.rawHeaders = answer.rawHeaders
    handler.onRequestUpgrade(controller, answer.statusCode, answer.headers, socket)
  })
  handler.onRequestStart(controller, null)
  writeBody(request, body).catch(fail)
  return true
}

/**
 * @param {any} request
 * @param {AsyncIterable<Uint8Array> | null} [body] is always small, so it needs no backpressure
 */
async function writeBody(request, body) {
  for await (const chunk of body ?? []) request.write(chunk)
  request.end()
}
