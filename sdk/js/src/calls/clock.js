import * as store from '../pagestore.js'
import { inPage } from '../platform.js'

const ITEM = 'tally-clock'

/**
 * The time in idempotency keys: the device's clock, corrected when the cluster refuses a key
 * because of its time. Pages pass the correction on, because a stored change keeps its key.
 */
export class Clock {
  #offsetMs = 0

  /** The correction, which another page may have made. */
  get offsetMs() {
    const offsetMs = inPage() ? Number(store.get(ITEM) ?? this.#offsetMs) : this.#offsetMs
    if (Date.now() + offsetMs > 0 && Number.isSafeInteger(offsetMs)) this.#offsetMs = offsetMs
    return this.#offsetMs
  }

  /** @returns {number} Unix milliseconds */
  now() {
    return Date.now() + this.offsetMs
  }

  /** @param {number} serverTimeMs the cluster's current time */
  correct(serverTimeMs) {
    this.#offsetMs = serverTimeMs - Date.now()
    if (inPage()) store.set(ITEM, String(this.#offsetMs))
  }
}
