// How many calls a client may have in flight. Calls beyond that wait in the client, where they cost
// the cluster nothing and can fail definitely.

import { Baseline, DELAY_MAX_MS } from './baseline.js'
import { Demand } from './demand.js'

/**
 * @typedef {object} Flight a request in progress
 * @property {number} number from 1
 * @property {number} calls
 * @property {boolean} mutates
 * @property {number} budgetMs the time limit of its attempts
 * @property {number} sentMs by Date.now
 * @property {number} inFlight how many calls were in flight when it was sent, with its own
 * @property {number} rate of arriving calls at that time
 *
 * @typedef {'served' | 'overloaded' | 'unanswered' | 'other'} Outcome 'other' says nothing about the load
 */

const CALLS_MIN = 16
const CALLS_AT_START = 1024
// Each request needs a connection. Three nodes with so many stay below 1,024 open files.
export const REQUESTS_MAX = 256
// For so many round trips, a client counts as limited after it has reached its limit.
const LIMITED_ROUNDS = 2
// At a proven rate, the limit is so many times its use. That leaves room for the calls that wait for a bulk.
const HEADROOM = 2
// Each client takes so many calls more than its share. That evens out the shares over time.
const EXTRA_CALLS = 2
// The weight of a faster response in latencyMs.
const SMOOTHING = 0.2

export class Limit {
  /** The latency to expect. It rises at once, and falls gradually. */
  latencyMs = 0
  #callsMax = CALLS_AT_START
  #calls = 0
  #requests = 0
  #begun = 0
  /** Only changes wait for disks. */
  #baselines = { change: new Baseline(), read: new Baseline() }
  /** See LIMITED_ROUNDS. */
  #limitedFor = 0
  #demand = new Demand()
  #unlimited

  /** @param {boolean} unlimited there is always room */
  constructor(unlimited) {
    this.#unlimited = unlimited
  }

  /** How many more calls can be sent now. */
  get room() {
    if (this.#unlimited) return Infinity
    return this.#requests < REQUESTS_MAX ? Math.floor(this.#callsMax) - this.#calls : 0
  }

  /** How much of a change's latency may be caused by load. One very late response must not count in full. */
  get queueingMs() {
    return Math.min(Math.max(0, this.latencyMs - this.#baselines.change.leastMs), DELAY_MAX_MS)
  }

  /** How many requests are in progress. */
  get requests() {
    return this.#requests
  }

  get #isLimited() {
    return this.#limitedFor > 0
  }

  /** Whether a late response lowers the limit. */
  get #blamesLoad() {
    return this.#isLimited || this.#demand.isTooHigh
  }

  /** @param {number} calls of a new attempt. At a proven rate, the limit stays ahead of its use. */
  arrive(calls) {
    this.#demand.arrived.add(calls)
    if (this.#blamesLoad || this.#demand.isSurge || this.room <= 0) return
    this.#callsMax = Math.max(this.#callsMax, HEADROOM * this.#calls)
  }

  /**
   * @param {number} calls
   * @param {boolean} mutates
   * @param {number} budgetMs
   * @returns {Flight}
   */
  begin(calls, mutates, budgetMs) {
    this.#calls += calls
    this.#requests++
    this.#begun++
    const rate = this.#demand.arrived.calls
    return { number: this.#begun, calls, mutates, budgetMs, sentMs: Date.now(), inFlight: this.#calls, rate }
  }

  /**
   * @param {Flight} flight
   * @param {Outcome} outcome
   */
  end(flight, outcome) {
    const tookMs = Math.max(1, Date.now() - flight.sentMs)
    const baseline = this.#baselines[flight.mutates ? 'change' : 'read']
    if (this.#calls >= Math.floor(this.#callsMax)) this.#limitedFor = LIMITED_ROUNDS
    if (outcome === 'served') this.#adaptToResponse(baseline, flight, tookMs)
    else if (outcome !== 'other') this.#adaptToFailure(baseline, flight, tookMs, outcome)
    if (this.#isLimited && this.#demand.isTooHigh) this.#demand.proven = 0
    this.#calls -= flight.calls
    this.#requests--
  }

  /** @type {(baseline: Baseline, flight: Flight, tookMs: number) => void} */
  #adaptToResponse(baseline, flight, tookMs) {
    const [queueingMs, previousMs] = baseline.withoutJitter(flight.number, tookMs)
    const isLate = Math.min(queueingMs, previousMs) > baseline.targetMs(flight.budgetMs)
    this.#demand.recordServed(flight, { queueingMs, isLate }, baseline.typicalMs)
    this.#measure(baseline, flight, tookMs)
    const ratio = baseline.targetMs(flight.budgetMs) / queueingMs
    const fitting = fittingCalls(flight, ratio)
    if (fitting > this.#callsMax) this.#grow(flight, fitting)
    else if (ratio < 1 && this.#blamesLoad) this.#shrink(flight, fitting, !baseline.isExceeded(flight.budgetMs))
  }

  /** @type {(baseline: Baseline, flight: Flight, tookMs: number, outcome: Outcome) => void} */
  #adaptToFailure(baseline, flight, tookMs, outcome) {
    this.#demand.recordFailed(flight)
    if (this.#isLimited) baseline.reset()
    if (outcome === 'overloaded') return this.#shrink(flight, 0, false)
    const ratio = baseline.targetMs(flight.budgetMs) / tookMs
    if (ratio >= 1 || !this.#blamesLoad) return
    const isOutlier = !baseline.isExceeded(flight.budgetMs)
    this.#shrink(flight, fittingCalls(flight, ratio), isOutlier)
    // The cluster may still be working on these calls, so others must not take their room.
    if (!isOutlier) this.#callsMax = Math.max(this.#callsMax - flight.calls, CALLS_MIN)
  }

  /** @type {(baseline: Baseline, flight: Flight, tookMs: number) => void} */
  #measure(baseline, { calls, inFlight, budgetMs, rate }, tookMs) {
    const used = Math.max(inFlight, this.#calls)
    const weight = calls / used
    const sample = { tookMs, budgetMs, used, weight }
    const harmless = baseline.measure(sample, this.#isLimited)
    if (!this.#isLimited && baseline.isPrompt(sample)) this.#demand.proven = Math.max(this.#demand.proven, rate)
    this.#callsMax = Math.max(this.#callsMax, harmless)
    this.#limitedFor -= weight
    this.latencyMs = Math.max(tookMs, this.latencyMs + SMOOTHING * (tookMs - this.latencyMs))
  }

  /** @type {(flight: Flight, fitting: number) => void} at most doubles the limit in a round trip */
  #grow({ calls, inFlight }, fitting) {
    // A limit far above its use is untested, and would let the next surge through.
    const tested = Math.max(2 * inFlight, 2 * this.#calls, CALLS_AT_START, this.#callsMax)
    this.#callsMax = Math.min(this.#callsMax + calls, fitting, tested)
  }

  /** @type {(flight: Flight, fitting: number, isOutlier: boolean) => void} at most halves the limit in a round trip */
  #shrink({ calls, inFlight }, fitting, isOutlier) {
    // Room that is not in use goes at once, unless the delay is rare, or the calls are too few to cause it.
    const used = Math.max(inFlight, this.#calls)
    const from = used > CALLS_MIN && !isOutlier ? Math.min(this.#callsMax, used) : this.#callsMax
    const to = Math.max(from * (1 - calls / Math.max(used, CALLS_MIN) / 2), fitting, CALLS_MIN)
    this.#callsMax = Math.min(this.#callsMax, to)
  }
}

/** @type {(flight: Flight, ratio: number) => number} under load, latency is proportional to the calls in flight (Little's law) */
function fittingCalls({ inFlight }, ratio) {
  return inFlight * ratio + EXTRA_CALLS
}
