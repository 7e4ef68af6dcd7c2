// How many calls a client may have in flight. Calls beyond that wait in the client, where they cost
// the cluster nothing and can fail definitely.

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
// How long a call should queue in the nodes: a share of its time limit, within these bounds.
const DELAY_SHARE = 1 / 8
const DELAY_MIN_MS = 20
const DELAY_MAX_MS = 400
// The latency without load counts up to this share of the time limit. A rise of it counts less, because
// other clients may have caused it.
const BASE_SHARE = 3 / 4
const RAISED_BASE_SHARE = 1 / 4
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
  /** The latency without load. It includes the distance, and for changes the disks. */
  #baseMs = { change: Infinity, read: Infinity }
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

  /** How much of a change's latency is caused by load. One very late response must not count in full. */
  get queueingMs() {
    return Math.min(Math.max(0, this.latencyMs - this.#baseMs.change), DELAY_MAX_MS)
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
    if (outcome === 'served') this.#measure(flight, tookMs)
    // Under load, latency is proportional to the calls in flight (Little's law).
    const ratio = this.#targetMs(flight) / tookMs
    const fitting = flight.inFlight * ratio + EXTRA_CALLS
    if (outcome === 'overloaded') this.#shrink(flight, 0)
    else if (outcome === 'served' && fitting > this.#callsMax) this.#grow(flight, fitting)
    else if (outcome !== 'other' && ratio < 1) this.#shrink(flight, fitting)
    this.#calls -= flight.calls
    this.#requests--
  }

  /** @type {(flight: Flight, tookMs: number) => void} */
  #measure({ mutates, inFlight, budgetMs }, tookMs) {
    const kind = mutates ? 'change' : 'read'
    // If so few calls are slow, sending fewer does not help: the network or a disk has become slower.
    const isUnloaded = inFlight <= CALLS_MIN && this.#callsMax === CALLS_MIN
    const raisedMs = isUnloaded ? RAISED_BASE_SHARE * budgetMs : 0
    this.#baseMs[kind] = Math.min(tookMs, Math.max(this.#baseMs[kind], raisedMs))
    this.latencyMs = Math.max(tookMs, this.latencyMs + SMOOTHING * (tookMs - this.latencyMs))
  }

  /** @param {Flight} flight */
  #targetMs({ mutates, budgetMs }) {
    const baseMs = Math.min(this.#baseMs[mutates ? 'change' : 'read'], BASE_SHARE * budgetMs)
    return baseMs + Math.max(DELAY_MIN_MS, Math.min(DELAY_SHARE * budgetMs, DELAY_MAX_MS))
  }

  /** @type {(flight: Flight, fitting: number) => void} at most doubles the limit in a round trip */
  #grow({ calls, inFlight }, fitting) {
    // A limit far above its use is untested, and would let the next surge through.
    const tested = Math.max(2 * inFlight, 2 * this.#calls, CALLS_AT_START, this.#callsMax)
    this.#callsMax = Math.min(this.#callsMax + calls, fitting, tested)
  }

  /** @type {(flight: Flight, fitting: number) => void} at most halves the limit in a round trip */
  #shrink({ calls, inFlight }, fitting) {
    // Room that is not in use goes at once, unless the calls are too few to have caused the delay.
    const used = Math.max(inFlight, this.#calls)
    const from = used > CALLS_MIN ? Math.min(this.#callsMax, used) : this.#callsMax
    const to = Math.max(from * (1 - calls / Math.max(used, CALLS_MIN) / 2), fitting, CALLS_MIN)
    this.#callsMax = Math.min(this.#callsMax, to)
  }
}
