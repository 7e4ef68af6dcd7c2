// As much of fetch as the client uses, on the host's request.

import { Scope } from '../scope.js'
import { host } from './host.js'

/**
 * @typedef {import('../../types/index.d.ts').FetchInit} FetchInit
 * @typedef {import('../../types/index.d.ts').FetchResponse} FetchResponse
 * @typedef {import('./host.js').RequestOptions} RequestOptions
 */

// WeChat allows ten requests at a time, and the program needs some of its own.
const REQUESTS_MAX = 8
// The client ends its requests itself. A shorter default in app.json would cut off long polls.
const TIMEOUT_MS = 60_000

/** @type {(() => void)[]} the start function of each request; the first REQUESTS_MAX are in flight */
const queue = []

/** @type {import('../transport/endpoints.js').Fetch} */
export async function fetch(url, init) {
  const scope = new Scope([/** @type {AbortSignal} */ (init.signal)], Infinity)
  const { turn, leave } = enqueue()
  try {
    await scope.wait(turn)
    if (scope.aborted) throw scope.signal.reason
    return responseOf(await scope.wait(request(url, init, scope)))
  } finally {
    scope.end()
    leave()
  }
}

/** @returns {{turn: Promise<void>, leave: () => void}} */
function enqueue() {
  /** @type {Promise<void>} */
  const turn = new Promise((resolve) => queue.push(resolve))
  const start = queue[queue.length - 1]
  if (queue.length <= REQUESTS_MAX) start()
  const leave = () => {
    queue.splice(queue.indexOf(start), 1)
    queue[REQUESTS_MAX - 1]?.()
  }
  return { turn, leave }
}

/**
 * @param {string} url
 * @param {FetchInit} init
 * @param {Scope} scope
 * @returns {Promise<import('./host.js').RequestResult>}
 */
function request(url, { method, headers, body }, scope) {
  return new Promise((resolve, reject) => {
    const task = host.request({
      url,
      method: /** @type {RequestOptions['method']} */ (method),
      header: { ...headers }, // uni-app adds to it
      data: body,
      dataType: 'text',
      redirect: 'manual',
      timeout: TIMEOUT_MS,
      success: resolve,
      // The texts differ between phones, so none of them proves that nothing was sent.
      fail: ({ errMsg }) => reject(new Error(errMsg)),
    })
    scope.listen(() => task.abort())
  })
}

/**
 * @param {import('./host.js').RequestResult} result
 * @returns {FetchResponse}
 */
function responseOf({ statusCode, header, data }) {
  const headers = new Map(Object.entries(header ?? {}).map(([name, value]) => [name.toLowerCase(), String(value)]))
  return {
    ok: statusCode >= 200 && statusCode < 300,
    status: statusCode,
    headers: { get: (name) => headers.get(name.toLowerCase()) ?? null },
    body: null,
    text: async () => String(data),
  }
}
