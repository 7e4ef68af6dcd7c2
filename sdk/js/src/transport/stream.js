import { TallyError } from '../errors.js'
import { monotonicMs } from '../platform.js'
import { Scope, pause } from '../scope.js'
import { isEndpointFailure, open, parseProblem } from './request.js'
import { MessageReader } from './sse.js'

/**
 * @typedef {import('./carriers.js').Channel} Channel
 * @typedef {ReturnType<NonNullable<import('../../types/index.d.ts').FetchResponse['body']>['getReader']>} Chunks
 */

/** How long a connection may be silent. Nodes send something at least every 10 s. */
export const SILENCE_MS = 12_000
// A proxy may buffer streams. After each stream without data, the client uses long polls for a
// while. Then it tries a stream again. The first whiles are short, because nodes also answer late
// when a crowd reconnects, and long polls would add to their load.
const POLLING_FIRST_MS = [1000, 15_000, 60_000]
const POLLING_MS = 250_000

/** The carrier that reads server-sent events. It notices if streams do not get through. */
export class Streams {
  #config
  #Decoder
  #stalls = 0
  /** The end of the time with long polls instead of streams, by monotonicMs. */
  #pollingEnd = 0
  #retryMs = 1000

  /**
   * @param {import('./carriers.js').CarrierConfig} config
   * @param {typeof TextDecoder} Decoder
   */
  constructor(config, Decoder) {
    this.#config = config
    this.#Decoder = Decoder
  }

  get usable() {
    return monotonicMs() >= this.#pollingEnd
  }

  /** @type {import('./carriers.js').Carrier['receive']} */
  async receive(channel, identity, signal) {
    const { endpoints, attemptMs } = this.#config
    const endpoint = endpoints.current
    const stalls = this.#stalls
    const scope = new Scope([signal], attemptMs)
    /** @type {Chunks | undefined} */
    let chunks
    try {
      const response = await open(endpoint, channel.request, { ...identity.headers, Accept: 'text/event-stream' }, scope)
      if (!response.body || !response.headers.get('Content-Type')?.startsWith('text/event-stream')) {
        this.#pollingEnd = monotonicMs() + POLLING_MS
        return
      }
      endpoint.answered()
      chunks = response.body.getReader()
      await this.#read(chunks, channel, scope)
      if (signal.aborted) return
      // The node has stopped, and all its watchers reconnect at the same time.
      endpoints.failed(endpoint)
      await pause(Math.random() * this.#retryMs, signal)
    } catch (error) {
      // Streams that stall together count once.
      if (scope.timedOut && this.#stalls <= stalls) this.#stalled()
      if (!signal.aborted && isEndpointFailure(error)) endpoints.failed(endpoint, error)
      throw error
    } finally {
      // Aborting the scope is not enough: Node's fetch loses its signal when garbage is collected,
      // and the open stream would keep the process running.
      chunks?.cancel().catch(() => {})
      scope.abort()
      scope.end()
    }
  }

  #stalled() {
    this.#pollingEnd = monotonicMs() + (POLLING_FIRST_MS[this.#stalls++] ?? POLLING_MS)
  }

  /**
   * Reads a stream until it ends.
   *
   * @param {Chunks} chunks
   * @param {Channel} channel
   * @param {Scope} scope
   */
  async #read(chunks, { request, take }, scope) {
    const decoder = new this.#Decoder()
    const reader = new MessageReader()
    for (;;) {
      let chunk
      try {
        chunk = await scope.wait(chunks.read())
      } catch (cause) {
        if (scope.timedOut) throw new TallyError('timeout', 'the stream has gone silent', { cause })
        return
      }
      if (chunk.done) return
      scope.extend(SILENCE_MS) // the first chunk must arrive within the time of an attempt
      for (const message of reader.push(decoder.decode(chunk.value, { stream: true }))) {
        const problem = ['expired', 'error'].includes(message.type) && parseProblem(message.data)
        if (problem) throw problem
        this.#retryMs = message.retryMs ?? this.#retryMs
        const reply = JSON.parse(message.data)
        if (!request.accepts(reply)) {
          if (message.type === 'progress') continue // that of a ranking or a query is empty
          throw new Error('a message that is not one of this watch')
        }
        if (scope.signal.aborted) return
        this.#stalls = 0
        take(reply)
      }
    }
  }
}
