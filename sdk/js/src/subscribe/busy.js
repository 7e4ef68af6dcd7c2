// A group is busy with more changes per second than this, over a window.
const CHANGES_PER_SECOND_MAX = 100
const WINDOW_MS = 3000

/** Finds out whether a group is busy. It uses the cluster's time, so a backlog does not look busy. */
export class BusyMeter {
  #startMs = -Infinity
  #count = 0

  /**
   * Counts a change, and reports whether it ends a busy window.
   *
   * @param {number} timeMs
   */
  count(timeMs) {
    const elapsedMs = timeMs - this.#startMs
    this.#count++
    if (elapsedMs < WINDOW_MS) return false
    const busy = (1000 * this.#count) / elapsedMs > CHANGES_PER_SECOND_MAX
    this.#startMs = timeMs
    this.#count = 0
    return busy
  }
}
