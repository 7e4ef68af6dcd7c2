// Tells a slow network or disk from overload.

/**
 * @typedef {object} Sample a request that was served
 * @property {number} tookMs
 * @property {number} budgetMs
 * @property {number} used how many calls were in flight when it was sent, or are now if that is more
 * @property {number} weight the weights of one round trip add up to 1
 * @property {boolean} isSteady the cluster keeps up at a proven rate, so it has no growing queue
 */

// The load may raise the latency to a quarter of an attempt's time, or by an eighth of it, within these bounds.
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
  typicalMs = 0
  /**
   * A period of late responses, in which the limit falls. It has the calls at its start, and the highest latency.
   *
   * @type {{calls: number, latencyMs: number, rounds: number} | undefined}
   */
  #trial

  /** @param {number} budgetMs returns the latency that attempts with this time limit may have */
  targetMs(budgetMs) {
    return this.latencyMs + this.#delayMs(budgetMs)
  }

  /** @param {number} budgetMs reports whether most responses are delayed, and not just a few */
  isExceeded(budgetMs) {
    return this.typicalMs > this.latencyMs + this.#delayMs(budgetMs) / 2
  }

  /** @param {Sample} sample reports whether neither this response nor the recent ones show a queue */
  isPrompt({ tookMs }) {
    return Math.max(tookMs, this.typicalMs) <= this.latencyMs + DELAY_MIN_MS
  }

  /**
   * @param {Sample} sample
   * @param {boolean} isLimited the limit has recently held calls back
   * @returns {number} how many calls a trial has shown to be harmless, or 0
   */
  measure(sample, isLimited) {
    const { tookMs, weight } = sample
    if (this.typicalMs === 0) [this.latencyMs, this.typicalMs, this.leastMs] = [tookMs, tookMs, tookMs]
    let harmless = 0
    if (isLimited) harmless = this.#continueTrial(sample)
    else this.#drift(sample)
    this.latencyMs = Math.min(this.latencyMs, Math.max(JITTER * tookMs, this.typicalMs))
    this.leastMs = Math.min(this.leastMs, tookMs)
    this.typicalMs = towards(this.typicalMs, tookMs, weight)
    return harmless
  }

  /** Forgets every rise. */
  reset() {
    this.latencyMs = this.leastMs
    this.#trial = undefined
  }

  /** @param {number} budgetMs */
  #delayMs(budgetMs) {
    return Math.min(Math.max(budgetMs / 8, budgetMs / 4 - this.latencyMs, DELAY_MIN_MS), DELAY_MAX_MS)
  }

  /** @param {Sample} sample */
  #drift({ tookMs, budgetMs, weight, isSteady }) {
    const rounds = isSteady && this.isExceeded(budgetMs) ? 1 : DRIFT_ROUNDS
    this.#trial = undefined
    this.latencyMs = towards(this.latencyMs, tookMs, weight / rounds)
  }

  /** @param {Sample} sample blames the load for a rise of the latency, until less load has proved useless */
  #continueTrial({ tookMs, budgetMs, used, weight }) {
    const trial = this.#trial
    const typicalMs = this.typicalMs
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

/** @type {(average: number, value: number, weight: number) => number} returns the next value of a moving average */
function towards(average, value, weight) {
  return average + weight * (value - average)
}
