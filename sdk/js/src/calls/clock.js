/**
 * The time in idempotency keys: the device's clock, corrected when the cluster refuses a key
 * because of its time.
 */
export class Clock {
  #offsetMs = 0

  /** @returns {number} Unix milliseconds */
  now() {
    return Date.now() + this.#offsetMs
  }

  /** @param {number} serverTimeMs the cluster's current time */
  correct(serverTimeMs) {
    this.#offsetMs = serverTimeMs - Date.now()
  }
}
