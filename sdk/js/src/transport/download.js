import { textDecoderClass } from '../platform.js'

/** @typedef {import('./request.js').FetchResponse} FetchResponse */

// A body of this size arrives in a few packets, and text() reads it with less work.
const SMALL_BYTES = 4096

/**
 * Returns the text of a response. Each chunk restarts the scope's time limit, so that a slow link
 * is not taken for a silent node. It does not if the response would end after its call, so that
 * time is left for another node. client/download.go has the same rule.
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
  const progress = new Progress(Number(response.headers.get('Content-Length')) || 0)
  let text = ''
  try {
    for (;;) {
      const { done, value } = await scope.wait(chunks.read())
      if (done) return text + decoder.decode()
      text += decoder.decode(value, { stream: true })
      progress.add(value.length)
      if (progress.neededMs <= call.remainingMs) {
        progress.restart()
        scope.extend(silenceMs)
      }
    }
  } catch (error) {
    chunks.cancel().catch(() => {})
    throw error
  }
}

/** Measures the recent speed of a download. The average would hide for too long that a node has become slow. */
class Progress {
  #missing
  #bytes = 0
  #sinceMs = Date.now()

  /** @param {number} length of the body; 0 if it is unknown */
  constructor(length) {
    this.#missing = length
  }

  /** @param {number} bytes */
  add(bytes) {
    this.#bytes += bytes
    this.#missing -= bytes
  }

  restart() {
    this.#bytes = 0
    this.#sinceMs = Date.now()
  }

  /** The time for the rest, at the speed since the restart; 0 if the length is unknown. */
  get neededMs() {
    return this.#missing > 0 ? (this.#missing / this.#bytes) * (Date.now() - this.#sinceMs) : 0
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
