// How many calls a client may have in flight. Calls beyond that wait in the client, where they cost
// the cluster nothing and can fail definitely.

import { Baseline, DELAY_MAX_MS } from './baseline.js'

/**
 * @typedef {object} Flight a request in progress
 * @property {number} calls
 * @property {boolean} mutates
 * @property {number} budgetMs the time limit of its attempts
 * @property {number} sentMs by Date.now
 * @property {number} inFlight how many calls were in flight when it was sent, with its own
 *
 * @typedef {'served' | 'overloaded' | 'unanswered' | 'other'} Outcome 'other' says nothing about the load
 */

const CALLS_MIN = 16
const CALLS_AT_START = 1024
// Each request needs a connection. Three nodes with so many stay below 1,024 open files.
export const REQUESTS_MAX = 256
// For so many round trips, a client counts as limited after it has reached its limit.
const LIMITED_ROUNDS = 2
// Calls surge if they arrive so many times as fast as they were served in about this time.
const SURGE_FACTOR = 1.5
const RATE_WINDOW_MS = 4000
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
  /** Only changes wait for disks. */
  #baselines = { change: new Baseline(), read: new Baseline() }
  /** See LIMITED_ROUNDS. */
  #limitedFor = 0
  #served = new Rate()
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

  /**
   * @param {number} calls
   * @param {boolean} mutates
   * @param {number} budgetMs
   * @returns {Flight}
   */
  begin(calls, mutates, budgetMs) {
    this.#calls += calls
    this.#requests++
    return { calls, mutates, budgetMs, sentMs: Date.now(), inFlight: this.#calls }
  }

  /**
   * @param {Flight} flight
   * @param {Outcome} outcome
   */
  end(flight, outcome) {
    const tookMs = Math.max(1, Date.now() - flight.sentMs)
    const baseline = this.#baselines[flight.mutates ? 'change' : 'read']
    if (this.#calls >= Math.floor(this.#callsMax)) this.#limitedFor = LIMITED_ROUNDS
    if (outcome === 'served') this.#measure(baseline, flight, tookMs)
    else if (outcome !== 'other' && this.#limitedFor > 0) baseline.reset()
    // Under load, latency is proportional to the calls in flight (Little's law).
    const ratio = baseline.targetMs(flight.budgetMs) / tookMs
    const fitting = flight.inFlight * ratio + EXTRA_CALLS
    const isOutlier = !baseline.isExceeded(flight.budgetMs)
    if (outcome === 'overloaded') this.#shrink(flight, 0, false)
    else if (outcome === 'served' && fitting > this.#callsMax) this.#grow(flight, fitting)
    else if (outcome !== 'other' && ratio < 1) this.#shrink(flight, fitting, isOutlier)
    this.#calls -= flight.calls
    this.#requests--
  }

  /** @type {(baseline: Baseline, flight: Flight, tookMs: number) => void} */
  #measure(baseline, { calls, inFlight, budgetMs }, tookMs) {
    const used = Math.max(inFlight, this.#calls)
    const weight = calls / used
    const isSurge = this.#calls > SURGE_FACTOR * this.#served.perMs * tookMs + CALLS_MIN
    this.#served.add(calls)
    const harmless = baseline.measure({ tookMs, budgetMs, inFlight, used, weight, isSurge }, this.#limitedFor > 0)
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

/** A moving average of calls per millisecond. */
class Rate {
  #calls = 0
  #ms = 1
  #addedMs = Infinity

  get perMs() {
    return this.#calls / this.#ms
  }

  /** @param {number} calls */
  add(calls) {
    const nowMs = Date.now()
    const passedMs = Math.max(0, nowMs - this.#addedMs)
    const decay = Math.exp(-passedMs / RATE_WINDOW_MS)
    this.#calls = decay * this.#calls + calls
    this.#ms = decay * this.#ms + passedMs
    this.#addedMs = nowMs
  }
}
