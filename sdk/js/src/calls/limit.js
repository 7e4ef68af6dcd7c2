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
  // Only changes wait for disks, and a cluster can serve far more reads.
  #changes = { baseline: new Baseline(), demand: new Demand() }
  #reads = { baseline: new Baseline(), demand: new Demand() }
  /** See LIMITED_ROUNDS. */
  #limitedFor = 0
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
    return Math.min(Math.max(0, this.latencyMs - this.#changes.baseline.leastMs), DELAY_MAX_MS)
  }

  /** How many requests are in progress. */
  get requests() {
    return this.#requests
  }

  get #isLimited() {
    return this.#limitedFor > 0
  }

  /** @param {boolean} mutates */
  #estimatesOf(mutates) {
    return mutates ? this.#changes : this.#reads
  }

  /** @param {Demand} demand reports whether a late response lowers the limit */
  #blamesLoad(demand) {
    return this.#isLimited || demand.isTooHigh
  }

  /** @type {(calls: number, mutates: boolean) => void} at a proven rate, the limit stays ahead of its use */
  arrive(calls, mutates) {
    const { demand } = this.#estimatesOf(mutates)
    demand.arrived.add(calls)
    if (this.#blamesLoad(demand) || demand.isSurge || this.room <= 0) return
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
    const rate = this.#estimatesOf(mutates).demand.arrived.calls
    return { number: this.#begun, calls, mutates, budgetMs, sentMs: Date.now(), inFlight: this.#calls, rate }
  }

  /**
   * @param {Flight} flight
   * @param {Outcome} outcome
   */
  end(flight, outcome) {
    const tookMs = Math.max(1, Date.now() - flight.sentMs)
    const { demand } = this.#estimatesOf(flight.mutates)
    if (this.#calls >= Math.floor(this.#callsMax)) this.#limitedFor = LIMITED_ROUNDS
    if (outcome === 'served') this.#adaptToResponse(flight, tookMs)
    else if (outcome !== 'other') this.#adaptToFailure(flight, tookMs, outcome)
    if (this.#isLimited && demand.isTooHigh) demand.proven = 0
    this.#calls -= flight.calls
    this.#requests--
  }

  /** @type {(flight: Flight, tookMs: number) => void} */
  #adaptToResponse(flight, tookMs) {
    const { baseline, demand } = this.#estimatesOf(flight.mutates)
    demand.recordServed(flight, tookMs, baseline)
    this.#measure(flight, tookMs)
    const ratio = baseline.targetMs(flight.budgetMs) / demand.last.tookMs
    const fitting = fittingCalls(flight, ratio)
    if (fitting > this.#callsMax) this.#grow(flight, fitting)
    else if (ratio < 1 && this.#blamesLoad(demand)) this.#shrink(flight, fitting, !baseline.isExceeded(flight.budgetMs))
  }

  /** @type {(flight: Flight, tookMs: number, outcome: Outcome) => void} */
  #adaptToFailure(flight, tookMs, outcome) {
    const { baseline, demand } = this.#estimatesOf(flight.mutates)
    if (demand.isHasty(flight)) return // hasty callers must not lower the limit for all
    demand.recordFailed(flight)
    if (this.#isLimited || demand.isOverrun(flight)) baseline.reset()
    if (outcome === 'overloaded') return this.#shrink(flight, 0, false)
    const ratio = baseline.targetMs(flight.budgetMs) / tookMs
    if (ratio >= 1 || !this.#blamesLoad(demand)) return
    const isOutlier = !baseline.isExceeded(flight.budgetMs)
    this.#shrink(flight, fittingCalls(flight, ratio), isOutlier)
    // The cluster may still be working on these calls, so others must not take their room.
    if (!isOutlier && demand.isOverrun(flight)) this.#callsMax = Math.max(this.#callsMax - flight.calls, CALLS_MIN)
  }

  /** @type {(flight: Flight, tookMs: number) => void} */
  #measure({ calls, mutates, inFlight, budgetMs, rate }, tookMs) {
    const { baseline, demand } = this.#estimatesOf(mutates)
    const used = Math.max(inFlight, this.#calls)
    const weight = calls / used
    const sample = { tookMs, budgetMs, used, weight, isSteady: !demand.isBehind && !demand.isSurge }
    const harmless = baseline.measure(sample, this.#isLimited)
    if (!this.#isLimited && baseline.isPrompt(sample)) demand.proven = Math.max(demand.proven, rate)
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
