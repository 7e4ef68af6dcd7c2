// Gives the fetch and the WebSocket of Node.js connections that the client can abandon.
//
// By default, fetch speaks HTTP/2 to a proxy that offers it. A timeout then cancels only a stream, so
// every retry would use the same dead connection. A WebSocket waits for the answer to its close
// without a time limit, and keeps the program running. Both accept a `dispatcher`, so this file gives
// them one that turns HTTP/2 off. It forwards to undici's global dispatcher, because that is where
// programs and Node.js itself install proxies, certificates and mocks.

// How long a closed WebSocket waits for the node's answer.
const CLOSING_MS = 5000

/** @typedef {import('./platform.js').Connection} Connection */

// Earlier versions of undici, which Electron can contain, have another interface and default to HTTP/1.1.
const UNDICI_MIN = 8
// Node.js has no API for the global dispatcher. test/nodehttp.test.js fails if it uses another symbol.
const GLOBAL_DISPATCHER = Symbol.for('undici.globalDispatcher.2')
// A program can replace the global fetch by that of an earlier undici package, which uses this one.
const LEGACY_DISPATCHER = Symbol.for('undici.globalDispatcher.1')

const globalDispatcher = () => Reflect.get(globalThis, GLOBAL_DISPATCHER)

/** Returns the WebSocket of Node.js, or undefined in other runtimes, including those that imitate it. */
function builtinWebSocket() {
  const { process, Deno, Bun } = /** @type {any} */ (globalThis)
  if (Deno || Bun || !(Number.parseInt(process?.versions?.undici) >= UNDICI_MIN)) return undefined
  // The first use of the class loads undici, which then installs the global dispatcher.
  const WebSocket = process.getBuiltinModule?.('node:http').WebSocket
  return globalDispatcher() && WebSocket
}

/**
 * Adds a dispatcher to the options of a fetch in Node.js.
 *
 * @template Init
 * @param {Init} init
 * @returns {Init}
 */
export function withDispatcher(init) {
  return builtinWebSocket() ? { ...init, dispatcher: http1Dispatcher() } : init
}

/** @returns {(new (url: string) => Connection) | undefined} undefined unless the global WebSocket is that of Node.js */
export function nodeWebSocketClass() {
  const WebSocket = builtinWebSocket()
  if (!WebSocket || WebSocket !== globalThis.WebSocket) return undefined
  return /** @type {any} */ (function (/** @type {string} */ url) {
    /** @type {any} */
    let socket
    const connection = new WebSocket(url, { dispatcher: http1Dispatcher((upgraded) => (socket = upgraded)) })
    connection.close = (/** @type {unknown[]} */ ...status) => {
      WebSocket.prototype.close.apply(connection, status)
      socket?.unref().setTimeout(CLOSING_MS, () => socket.destroy())
    }
    return connection
  })
}

/**
 * Returns a dispatcher that forwards to the current global one, with HTTP/2 off, and leaves retries to the client.
 *
 * @param {(socket: unknown) => void} [upgraded] receives the socket of a WebSocket
 */
function http1Dispatcher(upgraded) {
  const target = globalDispatcher()
  const legacy = Reflect.get(globalThis, LEGACY_DISPATCHER)
  const isMockActive = target.isMockActive || legacy?.isMockActive
  return {
    isMockActive, // fetch then passes the body in a form that a mock can match
    webSocketOptions: target.webSocketOptions,
    /** @type {(options: {body?: unknown}, handler: any) => boolean} */
    dispatch(options, handler) {
      if (upgraded) {
        reportUpgrade(handler, upgraded)
        return target.dispatch({ ...options, allowH2: false }, handler)
      }
      const isLegacy = !handler.onRequestStart
      if (!isLegacy) explainDiscardedResponse(handler)
      const body = options.body ?? (isMockActive ? null : emptyBody())
      // The interceptor retry would discard a node's refusal, and in undici 7 resend even this body.
      const retryOptions = { throwOnError: false, maxRetries: 0 }
      return (isLegacy ? legacy : target).dispatch({ ...options, body, allowH2: false, retryOptions }, handler)
    },
  }
}

/**
 * Returns a body that sends nothing, but keeps undici from resending its request or merging it with
 * another. A resent DELETE could fail definitely after it was applied, and a merged GET could miss a write.
 */
async function* emptyBody() {}

// The errors by which the interceptor responseError and RetryAgent replace a response, without its body.
const DISCARDED = new Set(['UND_ERR_RESPONSE', 'UND_ERR_REQ_RETRY'])

/** @param {any} handler a DispatchHandler of undici */
function explainDiscardedResponse(handler) {
  const { onResponseError } = handler
  /** @type {(controller: unknown, error: any) => unknown} */
  handler.onResponseError = (controller, error) => onResponseError.call(handler, controller, DISCARDED.has(error?.code)
    ? new Error(`undici's global dispatcher has discarded a response with status ${error.statusCode}; give the client its own fetch with another dispatcher`, { cause: error })
    : error)
}

/**
 * @param {any} handler a DispatchHandler of undici
 * @param {(socket: unknown) => void} upgraded
 */
function reportUpgrade(handler, upgraded) {
  const { onRequestUpgrade } = handler
  /** @type {(controller: unknown, status: number, headers: unknown, socket: unknown) => unknown} */
  handler.onRequestUpgrade = (controller, status, headers, socket) => {
    upgraded(socket)
    return onRequestUpgrade.call(handler, controller, status, headers, socket)
  }
}
