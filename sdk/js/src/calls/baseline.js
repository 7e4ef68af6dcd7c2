// Tells a slow network or disk from overload.

/**
 * @typedef {object} Sample a request that was served
 * @property {number} tookMs
 * @property {number} budgetMs
 * @property {number} inFlight how many calls were in flight when it was sent
 * @property {number} used the same, or how many are in flight now if that is more
 * @property {number} weight the weights of one round trip add up to 1
 * @property {boolean} isSurge more calls are in flight than the latency alone explains
 */

// How long a call should queue in the nodes: a share of its time limit, within these bounds.
const DELAY_SHARE = 1 / 8
const DELAY_MIN_MS = 20
export const DELAY_MAX_MS = 400
// A response that is so many times faster than the baseline lowers it, because the rise was a hiccup.
const JITTER = 1.5
// How many round trips the baseline lags behind a rising latency. A surge is faster.
const DRIFT_ROUNDS = 8
// A trial shows that load is not the cause, if so many round trips of cuts leave this share of the latency.
// The other clients need that long to cut their load, too.
const TRIAL_ROUNDS = 4
const TRIAL_SHARE = 0.9

export class Baseline {
  /** The latency that less load would not remove. */
  latencyMs = 0
  /** The latency of the fastest response. */
  leastMs = 0
  /** The smoothed latency of responses. */
  #typicalMs = 0
  /** @type {Sample | undefined} */
  #last
  /**
   * A period of late responses, in which the limit falls. It has the calls at its start, and the highest latency.
   *
   * @type {{calls: number, latencyMs: number, rounds: number} | undefined}
   */
  #trial

  /** @param {number} budgetMs returns the latency that attempts with this time limit may have */
  targetMs(budgetMs) {
    return this.latencyMs + delayMs(budgetMs)
  }

  /** @param {number} budgetMs reports whether most responses are delayed, and not just a few */
  isExceeded(budgetMs) {
    return this.#typicalMs > this.latencyMs + delayMs(budgetMs) / 2
  }

  /**
   * @param {Sample} sample
   * @param {boolean} isLimited the limit has recently held calls back
   * @returns {number} how many calls a trial has shown to be harmless, or 0
   */
  measure(sample, isLimited) {
    const { tookMs, weight } = sample
    if (!this.#last) [this.latencyMs, this.#typicalMs, this.leastMs] = [tookMs, tookMs, tookMs]
    let harmless = 0
    if (isLimited) harmless = this.#continueTrial(sample)
    else this.#follow(sample, this.#last ?? sample)
    this.latencyMs = Math.min(this.latencyMs, Math.max(JITTER * tookMs, this.#typicalMs))
    this.leastMs = Math.min(this.leastMs, tookMs)
    this.#typicalMs = towards(this.#typicalMs, tookMs, weight)
    this.#last = sample
    return harmless
  }

  /** Forgets every rise. */
  reset() {
    this.latencyMs = this.leastMs
    this.#trial = undefined
  }

  /**
   * Accepts the changes of latency that a surge cannot have caused. A queue grows gradually, and in
   * proportion to the load.
   *
   * @type {(sample: Sample, last: Sample) => void}
   */
  #follow({ tookMs, budgetMs, inFlight, weight, isSurge }, last) {
    this.#trial = undefined
    const explainedMs = last.tookMs * Math.max(1, inFlight / last.inFlight)
    const isJump = tookMs > Math.max(explainedMs + delayMs(budgetMs), 2 * this.#typicalMs)
    if (isJump && !isSurge) this.latencyMs = Math.max(this.latencyMs, tookMs)
    else this.latencyMs = towards(this.latencyMs, tookMs, weight / DRIFT_ROUNDS)
  }

  /** @param {Sample} sample blames the load for a rise of the latency, until less load has proved useless */
  #continueTrial({ tookMs, budgetMs, used, weight }) {
    const trial = this.#trial
    const typicalMs = this.#typicalMs
    const targetMs = this.targetMs(budgetMs)
    if (!this.isExceeded(budgetMs)) {
      this.#trial = undefined
    } else if (!trial || typicalMs <= Math.max(targetMs, TRIAL_SHARE * trial.latencyMs)) {
      this.latencyMs = this.leastMs
      this.#trial = { calls: used, latencyMs: typicalMs, rounds: 0 }
    } else if (trial.rounds < TRIAL_ROUNDS || tookMs < TRIAL_SHARE * trial.latencyMs) {
      trial.rounds += weight
      trial.latencyMs = Math.max(trial.latencyMs, typicalMs)
    } else {
      this.latencyMs = typicalMs
      this.#trial = undefined
      return trial.calls
    }
    return 0
  }
}

/** @param {number} budgetMs */
function delayMs(budgetMs) {
  return Math.max(DELAY_MIN_MS, Math.min(DELAY_SHARE * budgetMs, DELAY_MAX_MS))
}

/** @type {(average: number, value: number, weight: number) => number} returns the next value of a moving average */
function towards(average, value, weight) {
  return average + weight * (value - average)
}
