import { TIMEOUT_MAX_MS } from '../parameters.js'
import { isEndpointFailure, send } from './request.js'

// With the time for an attempt, a silent node is left after 13.5 s.
const WAIT_MS = 8000

/** The carrier that gets one reply for each request. */
export class LongPolls {
  #config

  /** @param {import('./carriers.js').CarrierConfig} config */
  constructor(config) {
    this.#config = config
  }

  /** @type {import('./carriers.js').Carrier['receive']} */
  async receive({ request, take, version, waitMs = WAIT_MS }, identity, signal) {
    const { endpoints, attemptMs } = this.#config
    const endpoint = endpoints.current
    // Polls that began together should not end together.
    const spreadMs = waitMs - Math.floor((Math.random() * waitMs) / 16)
    const path = `${request.path}${version === undefined ? '' : `&version=${encodeURIComponent(version)}`}&wait=${spreadMs}ms`
    const timeoutMs = Math.min(waitMs + attemptMs, TIMEOUT_MAX_MS)
    try {
      const headers = { ...identity.headers, ...request.headers }
      const reply = await send(endpoint, { ...request, path }, headers, { signal, remainingMs: Infinity }, timeoutMs)
      if (!signal.aborted) take(reply)
    } catch (error) {
      if (!signal.aborted && isEndpointFailure(error)) endpoints.failed(endpoint, error)
      throw error
    }
  }
}
