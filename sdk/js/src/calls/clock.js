import { inPage, storage } from '../platform.js'

const ITEM = 'tally-clock'

/**
 * The time in idempotency keys: the device's clock, corrected when the cluster refuses a key
 * because of its time. Pages pass the correction on, because a stored change keeps its key.
 */
export class Clock {
  #offsetMs = 0
  /** False if the storage lacks the last correction. */
  #saved = true

  /** The correction, which another page may have made. */
  get offsetMs() {
    try {
      const offsetMs = inPage() && this.#saved ? Number(storage().getItem(ITEM) ?? this.#offsetMs) : this.#offsetMs
      if (Date.now() + offsetMs > 0 && Number.isSafeInteger(offsetMs)) this.#offsetMs = offsetMs
    } catch {
      // There is no storage.
    }
    return this.#offsetMs
  }

  /** @returns {number} Unix milliseconds */
  now() {
    return Date.now() + this.offsetMs
  }

  /** @param {number} serverTimeMs the cluster's current time */
  correct(serverTimeMs) {
    this.#offsetMs = serverTimeMs - Date.now()
    try {
      if (inPage()) storage().setItem(ITEM, String(this.#offsetMs))
    } catch {
      this.#saved = false // the storage is missing or full
    }
  }
}
