// client/internal/flow/limit.go has the same rules and constants. Both replay its testdata/limit.json.

/**
 * @typedef {'served' | 'refused' | 'timedOut' | 'failed'} Outcome 'refused' means that a node has answered overloaded
 *
 * @typedef {object} Sample a request that has ended
 * @property {Outcome} outcome
 * @property {number} delayMs the value of X-Tally-Delay, or 0
 * @property {number} calls
 * @property {number} load when it was sent, with its own calls
 * @property {number} attemptMs how long its attempts wait for a response
 */

// A soft limit is SOFT_GROWTH times the load that was last served, and at least SOFT_MIN.
const SOFT_MIN = 1024
const SOFT_GROWTH = 4
// A soft limit holds a call for HOLD_SHARE of the time that its attempt does not need, and for at
// least HOLD_SHARE_MIN of its timeout.
const HOLD_SHARE = 3 / 4
const HOLD_SHARE_MIN = 1 / 16

// How long the limit is hard after a node has said that it is busy.
const BUSY_MS = 2000
// An attempt should have time for so many times the delay, which varies.
const DELAYS_PER_ATTEMPT = 3
// The bounds of the target delay. Even an idle cluster may need the lower one.
const TARGET_MIN_MS = 100
const TARGET_MAX_MS = 300
// Up to so many calls hardly cause a delay, so TARGET_MAX_MS does not apply to them.
const SMALL_LOAD = 512
// Their higher target leaves so much of an attempt, or a brief stall would make outcomes unknown.
const SPARE_MS = 1000
// This share of the load fits after a refusal.
const REFUSED_SHARE = 1 / 4
// These matter most to a small limit, so the clients of a cluster approach equal shares.
const EXTRA_CALLS = 8
// The most that a hard limit grows in a round trip.
const HARD_GROWTH = 1.25

/**
 * Bounds the load, which is the number of calls in flight. It is hard while nodes say that they are busy.
 * Otherwise it is soft: it only spreads a burst, so that a node can say so before it has all of the calls.
 */
export class Limit {
  #value = 0
  /** When a node last said that it is busy, by Date.now. */
  #busyAtMs = -Infinity
  /** The delay that the node reported then. */
  #delayMs = 0

  get #quietMs() {
    return Math.abs(Date.now() - this.#busyAtMs) // the clock can be set back
  }

  get isHard() {
    return this.#quietMs < BUSY_MS
  }

  /** How much longer a hard limit stays so. */
  get hardLeftMs() {
    return BUSY_MS - this.#quietMs
  }

  get calls() {
    return this.isHard ? this.#value : Math.max(this.#value, SOFT_MIN)
  }

  /** @type {(timeoutMs: number) => number} the time that a call must have left to be sent; a new call always has it */
  neededMs(timeoutMs) {
    return this.isHard ? Math.min(DELAYS_PER_ATTEMPT * this.#delayMs, timeoutMs / 2) : 0
  }

  /**
   * @param {Sample} sample
   * @param {number} load the current one, which still includes the request
   */
  record(sample, load) {
    const { outcome, delayMs } = sample
    // Twice the load still fits after a short delay, and after any response to a few calls.
    const saysBusy = outcome !== 'failed' && fittingLoad(sample) < 2 * sample.load
    if (!saysBusy && outcome !== 'served') return // silence says nothing
    if (saysBusy) {
      this.#value = this.calls
      this.#busyAtMs = Date.now()
      this.#delayMs = delayMs
      this.#approach(sample, load)
    } else if (!this.isHard) {
      this.#value = fittingLoad(sample)
    } else if (this.#quietMs >= Math.min(this.#delayMs, TARGET_MAX_MS)) { // or quick reads would hide slow changes
      this.#approach(sample, load)
    }
  }

  /**
   * Moves the limit towards the load that fits. The weights of a round trip add up to 1.
   *
   * @type {(sample: Sample, load: number) => void}
   */
  #approach(sample, load) {
    const fits = fittingLoad(sample)
    const from = Math.min(this.#value, Math.max(fits, load)) // room that neither fits nor is in use goes at once
    const weight = sample.calls / Math.max(sample.load, load)
    this.#value = from + weight * (Math.min(fits, HARD_GROWTH * from) - from)
  }
}

/** @type {(timeoutMs: number, attemptMs: number) => number} how long a soft limit may delay a call */
export function holdMs(timeoutMs, attemptMs) {
  return Math.max(HOLD_SHARE * (timeoutMs - attemptMs), HOLD_SHARE_MIN * timeoutMs)
}

/**
 * Returns the load that a response suggests. By Little's law, the delay in a busy node is proportional to
 * its load. If each client scales its load by target / delay, their sum fits.
 *
 * @param {Sample} sample
 */
function fittingLoad({ outcome, delayMs, load, attemptMs }) {
  if (outcome === 'refused') return load * REFUSED_SHARE + EXTRA_CALLS
  if (delayMs === 0) return Math.max(load * SOFT_GROWTH, SOFT_MIN)
  const targetMs = Math.max(attemptMs / DELAYS_PER_ATTEMPT, TARGET_MIN_MS)
  const small = Math.min((load * Math.min(targetMs, attemptMs - SPARE_MS)) / delayMs, SMALL_LOAD)
  const large = (load * Math.min(targetMs, TARGET_MAX_MS)) / delayMs
  return Math.max(small, large) + EXTRA_CALLS
}
