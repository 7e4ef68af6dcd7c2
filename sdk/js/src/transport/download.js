import { textDecoderClass } from '../platform.js'

/** @typedef {import('./request.js').FetchResponse} FetchResponse */

// A body of this size arrives in a few packets, and text() reads it with less work.
const SMALL_BYTES = 4096

/**
 * Returns the text of a response. Each chunk restarts the scope's time limit, so that a slow link
 * is not taken for a silent node.
 *
 * @param {FetchResponse} response
 * @param {import('../scope.js').Scope} scope
 * @param {number} silenceMs how long to wait for the next chunk
 */
export async function download(response, scope, silenceMs) {
  const Decoder = textDecoderClass()
  const chunks = Decoder && chunksOf(response)
  if (!chunks) return scope.wait(response.text())
  const decoder = new Decoder()
  let text = ''
  try {
    for (;;) {
      const { done, value } = await scope.wait(chunks.read())
      if (done) return text + decoder.decode()
      text += decoder.decode(value, { stream: true })
      scope.extend(silenceMs)
    }
  } catch (error) {
    chunks.cancel().catch(() => {})
    throw error
  }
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
