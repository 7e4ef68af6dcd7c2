// Detects overload from the rates of calls. Latency alone cannot show it, because a network that slows
// down looks like a queue that grows.

/** @typedef {import('./limit.js').Flight} Flight */

// About how long a call counts in a rate. Rates are in calls per window.
const RATE_WINDOW_MS = 500
// Calls surge if they arrive so many times as fast as the proven rate.
const SURGE_FACTOR = 1.25
// The cluster falls behind if calls are sent so many times as fast as they are served.
const BEHIND_FACTOR = 1.1
// Without a surge, the expected latency must be so many times the time limit. It is an estimate.
const HOPELESS_FACTOR = 1.25
// This share of the calls can fail without overload, as on a network that loses packets.
const FAILED_SHARE_MAX = 0.25

export class Demand {
  arrived = new Rate()
  /** The highest rate that was served without delay, since the last overload. */
  proven = 0
  /** Shortly before the last response, calls were sent faster than they were served. */
  isBehind = false
  /** The last request has shown an overload. */
  isTooHigh = false
  /** The last served request that was not overtaken. A queue delays all requests, and jitter only some. */
  last = { number: 0, tookMs: 0 }
  #previous = this.last
  #behindMs = -Infinity
  #served = new Rate()
  #failed = new Rate()

  /** It allows for chance, which changes a count by about its square root. */
  get isSurge() {
    return this.arrived.calls > SURGE_FACTOR * this.proven + Math.sqrt(this.proven)
  }

  /** @type {(flight: Flight, tookMs: number, baseline: import('./baseline.js').Baseline) => void} */
  recordServed({ number, calls, rate, budgetMs }, tookMs, baseline) {
    if (number > this.last.number) [this.#previous, this.last] = [this.last, { number, tookMs }]
    const { calls: servedBefore, addedMs } = this.#served
    this.#served.add(calls)
    // A long silence is a pause or a jump of the latency, and no queue.
    if (Date.now() - addedMs > baseline.typicalMs) this.#served.calls = Math.min(servedBefore + calls, rate)
    const growth = rate / this.#served.calls
    const isLate = Math.min(this.last.tookMs, this.#previous.tookMs) > baseline.targetMs(budgetMs)
    const isHopeless = growth * this.last.tookMs > HOPELESS_FACTOR * budgetMs
    if (growth > BEHIND_FACTOR) this.#behindMs = Date.now()
    this.isBehind = Date.now() - this.#behindMs < RATE_WINDOW_MS // a starved node answers in waves
    this.isTooHigh = isHopeless || (isLate && this.isBehind && this.isSurge)
  }

  /** @param {Flight} flight */
  recordFailed({ calls }) {
    this.#failed.add(calls)
    this.isTooHigh ||= this.#failed.calls > FAILED_SHARE_MAX * this.arrived.calls
  }

  /** @param {Flight} flight reports whether it had less time than others have just needed */
  isHasty({ budgetMs, sentMs }) {
    return budgetMs < this.last.tookMs && sentMs - this.#served.addedMs < this.last.tookMs
  }

  /** @param {Flight} flight reports whether a queue has made it fail. Unlike an election, that delays responses first. */
  isOverrun({ budgetMs }) {
    return this.isTooHigh && (this.isBehind || this.last.tookMs > (3 / 4) * budgetMs)
  }
}

/** A moving sum of calls. */
class Rate {
  calls = 0
  addedMs = 0

  /** @param {number} calls */
  add(calls) {
    const nowMs = Date.now()
    const passedMs = Math.max(0, nowMs - this.addedMs)
    this.calls = this.calls * Math.exp(-passedMs / RATE_WINDOW_MS) + calls
    this.addedMs = nowMs
  }
}
