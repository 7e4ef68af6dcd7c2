import { textDecoderClass } from '../platform.js'
import { TimeOver } from '../scope.js'

/** @typedef {import('./request.js').FetchResponse} FetchResponse */

// A body of this size arrives in a few packets, and text() reads it with less work.
const SMALL_BYTES = 4096
// How much faster a download may still become, as when a pause or other downloads on its link end.
const SPEEDUP_MAX = 3

/**
 * Returns the text of a response. Each chunk restarts the scope's time limit, so that a slow link
 * is not taken for a silent node. After the first limit, a response that will be too late for its
 * call is given up, so that time is left for another node. client/download.go has the same rule.
 *
 * @param {FetchResponse} response
 * @param {import('../scope.js').Scope} scope
 * @param {number} silenceMs how long to wait for the next chunk
 * @param {{remainingMs: number}} call
 */
export async function download(response, scope, silenceMs, call) {
  const Decoder = textDecoderClass()
  const chunks = Decoder && chunksOf(response)
  if (!chunks) return scope.wait(response.text())
  const decoder = new Decoder()
  const length = lengthOf(response)
  const beganMs = Date.now()
  const firstLimitMs = scope.remainingMs
  let received = 0
  let text = ''
  try {
    for (;;) {
      const { done, value } = await scope.wait(chunks.read())
      if (done) return text + decoder.decode()
      text += decoder.decode(value, { stream: true })
      received += value.length
      const elapsedMs = Date.now() - beganMs
      const neededMs = (elapsedMs * (length - received)) / received
      if (elapsedMs >= firstLimitMs && neededMs > SPEEDUP_MAX * call.remainingMs) {
        scope.abort(new TimeOver('the response arrives too slowly'))
      }
      scope.extend(silenceMs)
    }
  } catch (error) {
    chunks.cancel().catch(() => {})
    throw error
  }
}

/**
 * Returns the length of a body, or 0 if it is unknown. A proxy that compresses changes Content-Length.
 *
 * @param {FetchResponse} response
 */
function lengthOf({ headers }) {
  return Number(headers.get('X-Tally-Length') ?? headers.get('Content-Length')) || 0
}

/**
 * Returns the reader of a body, or undefined if text() must be used.
 *
 * @param {FetchResponse} response
 */
function chunksOf(response) {
  if (Number(response.headers.get('Content-Length') ?? Infinity) <= SMALL_BYTES) return undefined
  // A custom fetch can return its own object, or replace text().
  if (Reflect.get(response, Symbol.toStringTag) !== 'Response') return undefined
  if (Object.keys(response).includes('text')) return undefined
  // The body of node-fetch has no reader.
  return response.body?.getReader?.()
}
