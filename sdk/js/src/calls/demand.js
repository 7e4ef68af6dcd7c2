// Detects overload from the rates of calls. Latency alone cannot show it, because a network that slows
// down looks like a queue that grows.

/** @typedef {import('./limit.js').Flight} Flight */

// About how long a call counts in a rate. Rates are in calls per window.
const RATE_WINDOW_MS = 500
// Calls surge if they arrive so many times as fast as the proven rate.
const SURGE_FACTOR = 1.25
// In a surge, the cluster falls behind if calls are sent so many times as fast as they are served.
const BEHIND_FACTOR = 1.1
// Otherwise the expected latency must be so many times the time limit. It is only an estimate.
const HOPELESS_FACTOR = 1.25
// This share of the calls can fail without overload, as on a network that loses packets.
const FAILED_SHARE_MAX = 0.25

export class Demand {
  arrived = new Rate()
  /** The highest rate that was served without delay, since the last overload. */
  proven = 0
  /** As the last request has shown. */
  isTooHigh = false
  #served = new Rate()
  #failed = new Rate()

  /** It allows for chance, which changes a count by about its square root. */
  get isSurge() {
    return this.arrived.calls > SURGE_FACTOR * this.proven + Math.sqrt(this.proven)
  }

  /** @type {(flight: Flight, response: {queueingMs: number, isLate: boolean}, typicalMs: number) => void} */
  recordServed({ calls, rate, budgetMs }, { queueingMs, isLate }, typicalMs) {
    this.#served.add(calls, typicalMs) // a longer silence is a jump of the latency, and no queue
    const growth = rate / this.#served.calls
    const isHopeless = growth * queueingMs > HOPELESS_FACTOR * budgetMs
    this.isTooHigh = isHopeless || (isLate && this.isSurge && growth > BEHIND_FACTOR)
  }

  /** @param {Flight} flight */
  recordFailed({ calls }) {
    this.#failed.add(calls)
    this.isTooHigh ||= this.#failed.calls > FAILED_SHARE_MAX * this.arrived.calls
  }
}

/** A moving sum of calls. */
class Rate {
  calls = 0
  #addedMs = 0

  /**
   * @param {number} calls
   * @param {number} [passedMaxMs] how much of the time since the last calls counts
   */
  add(calls, passedMaxMs = Infinity) {
    const nowMs = Date.now()
    const passedMs = Math.min(Math.max(0, nowMs - this.#addedMs), passedMaxMs)
    this.calls = this.calls * Math.exp(-passedMs / RATE_WINDOW_MS) + calls
    this.#addedMs = nowMs
  }
}
