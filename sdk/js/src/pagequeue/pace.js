// Keeps a page below its user's rate limit, so that a fresh click never has to wait for it.
//
// The first half of the limit is free. The second half is for fresh clicks, and is spread over
// the window. Responses say how much is left, which includes what other tabs have used. A caller
// without a limit gets no such headers, and is never slowed down.

import { monotonicMs } from '../platform.js'

// The default of --user-mutations-max.
const REQUESTS_MAX = 20
// The share of the limit that is spread over a window. A tenth remains for leaving the page.
const SPREAD = 0.4
// The longest time for which a click waits for others to join it.
const GAP_MAX_MS = 750

/** All times are by monotonicMs. */
export class Pace {
  #limit = REQUESTS_MAX
  #windowMs = 0
  #remaining = REQUESTS_MAX
  #answeredMs = -Infinity
  /** When the oldest request leaves the window. */
  #refillMs = 0
  #sentMs = -Infinity

  /** Records that a request begins. */
  sending() {
    this.#sentMs = monotonicMs()
  }

  /** @param {{get: (name: string) => string | null}} headers of the response to a change */
  answered = (headers) => {
    const policy = /"mutations";q=(\d+);w=(\d+)/.exec(headers.get('RateLimit-Policy') ?? '')
    const quota = /"mutations";r=(\d+);t=(\d+)/.exec(headers.get('RateLimit') ?? '')
    if (!policy || !quota) return
    this.#limit = Number(policy[1])
    this.#windowMs = 1000 * Number(policy[2])
    this.#remaining = Number(quota[1])
    this.#answeredMs = monotonicMs()
    this.#refillMs = this.#answeredMs + 1000 * Number(quota[2])
  }

  get #left() {
    return monotonicMs() - this.#answeredMs < this.#windowMs ? this.#remaining : this.#limit
  }

  get #isLow() {
    return this.#left <= this.#limit / 2
  }

  /** How many requests a page may make at once when it is left. The next page needs some, too. */
  get roomToLeave() {
    return Math.ceil(Math.min(this.#left, REQUESTS_MAX) / 2)
  }

  /** How long an old change must still wait. */
  get oldWaitMs() {
    return this.#isLow ? Math.max(this.#refillMs - monotonicMs(), this.freshWaitMs()) : 0
  }

  /** How long an old change must still wait if it holds up a click. It leaves a quarter of the limit. */
  get urgentWaitMs() {
    return this.#left <= this.#limit / 4 ? this.oldWaitMs : this.freshWaitMs()
  }

  /**
   * Returns how long a click must still wait.
   *
   * @param {number} [ageMs] for how long the click has waited already
   */
  freshWaitMs(ageMs = 0) {
    if (!this.#isLow) return 0
    const gapMs = Math.min(this.#windowMs / (SPREAD * this.#limit), GAP_MAX_MS)
    return gapMs - Math.max(ageMs, monotonicMs() - this.#sentMs)
  }
}
