// How many calls a client may have in flight. Calls beyond that wait in the client, where they cost
// the cluster nothing and can fail definitely.
//
// The limit is tentative until a node reports a long delay, refuses a request, or stays silent. Until
// then it only spreads a burst, and yields before a call would fail, because a high latency can come from
// the network.

/**
 * @typedef {object} Flight a request in progress
 * @property {number} calls
 * @property {number} budgetMs the time limit of its attempts
 * @property {number} sentMs by Date.now
 * @property {number} inFlight how many calls were in flight when it was sent, with its own
 * @property {number} delayMs the time that a busy node has needed for it; 0 if the node is not busy
 *
 * @typedef {'served' | 'overloaded' | 'timeout' | 'other'} Outcome 'other' says nothing about the load
 */

// Each request needs a connection. Three nodes with so many stay below 1,024 open files.
export const REQUESTS_MAX = 256
// More than REQUESTS_MAX requests can carry.
const UNLIMITED = 2 ** 20
// A tentative limit is this many times the calls in flight, and at least TENTATIVE_MIN.
const TENTATIVE_GROWTH = 4
const TENTATIVE_MIN = 1024
// A limit stays firm for this long after a sign of overload, or after it was reached.
const FIRM_MS = 5000
// Keeps a small service going while others make the cluster slow.
const FIRM_MIN = 16
// A firm limit doubles in a round trip. For WARY_MS after a request was too slow it grows less, because
// an overloaded node answers the newest requests quickly while the others wait.
const FIRM_GROWTH = 2
const WARY_GROWTH = 1.25
const WARY_MS = 1000
// Each client takes this many calls more than its share. That evens out the shares over time.
const EXTRA_CALLS = 2
// The share of its time limit that a call may spend in a busy node. It may wait for half of that limit
// in the client, and a cluster can suddenly slow down.
const DELAY_SHARE = 1 / 4
const DELAY_MIN_MS = 100
// More than MANY_CALLS may delay a node only by MANY_DELAY_MS, which leaves room for clients in a hurry.
const MANY_CALLS = 512
const MANY_DELAY_MS = 300
// Timeouts make a limit firm only if nothing is served for this long. An election is shorter.
const STALL_MS = 1500
// A caller that waits for less than this shows no stall.
const HASTY_MS = 400
// A caller that waits for less than this share of the latency is too hasty for the network.
const HASTY_SHARE = 3 / 4
// Callers who abort have less time than they say. After a timeout, a call counts as having this much.
const SHORT_MS = 2000
// One very late response must not make bulks wait long.
const QUEUEING_MAX_MS = 400

export class Limit {
  /** The latency to expect. It rises at once, and falls gradually. */
  latencyMs = 0
  /** When the newest of the served requests was sent. */
  servedMs = 0
  #callsMax = 0
  #firmUntilMs = 0
  #waryUntilMs = 0
  /** Whether an attempt has timed out since the limit became firm. */
  #missed = false
  /** The time of the first timeout since a request was served. */
  #stalledMs = Infinity
  /** The latency of the fastest response. */
  #leastMs = Infinity
  #calls = 0
  #requests = 0
  #unlimited

  /** @param {boolean} unlimited there is always room */
  constructor(unlimited) {
    this.#unlimited = unlimited
  }

  /** How many more calls can be sent now. */
  get room() {
    if (this.#unlimited) return Infinity
    const callsMax = this.isFirm ? this.#callsMax : Math.max(this.#callsMax, TENTATIVE_MIN)
    return this.#requests < REQUESTS_MAX ? Math.floor(callsMax) - this.#calls : 0
  }

  /** How much of the latency may be caused by load. It only sizes bulks. */
  get queueingMs() {
    return Math.min(Math.max(0, this.latencyMs - this.#leastMs), QUEUEING_MAX_MS)
  }

  /** How many requests are in progress. */
  get requests() {
    return this.#requests
  }

  get isFirm() {
    return Date.now() < this.#firmUntilMs
  }

  get #isWary() {
    return Date.now() < this.#waryUntilMs
  }

  get #isStalled() {
    return Date.now() - this.#stalledMs >= STALL_MS
  }

  /** Lifts a tentative limit until the next response. */
  yield() {
    if (!this.isFirm) this.#callsMax = UNLIMITED
  }

  /**
   * @param {number} calls
   * @param {number} budgetMs
   * @returns {Flight}
   */
  begin(calls, budgetMs) {
    this.#calls += calls
    this.#requests++
    return { calls, budgetMs, sentMs: Date.now(), inFlight: this.#calls, delayMs: 0 }
  }

  /**
   * @param {Flight} flight
   * @param {Outcome} outcome
   */
  end(flight, outcome) {
    const tookMs = Math.max(1, Date.now() - flight.sentMs)
    if (outcome === 'timeout' && tookMs >= HASTY_MS) this.#stalledMs = Math.min(this.#stalledMs, Date.now())
    const saysNothing = outcome === 'other' || (outcome === 'timeout' && flight.delayMs === 0 && !this.#suggestsQueue(flight, tookMs))
    if (!saysNothing) this.#adapt(flight, outcome, tookMs)
    this.#calls -= flight.calls
    this.#requests--
  }

  /** @type {(flight: Flight, waitedMs: number) => boolean} reports whether load is the likely cause of a timeout */
  #suggestsQueue({ sentMs }, waitedMs) {
    const isOvertaken = this.servedMs > sentMs && !this.#isWary
    const isHasty = waitedMs < HASTY_SHARE * this.latencyMs
    return !isOvertaken && !isHasty && (this.isFirm || (waitedMs >= HASTY_MS && this.#isStalled))
  }

  /** @type {(flight: Flight, outcome: Outcome, tookMs: number) => void} */
  #adapt(flight, outcome, tookMs) {
    // The weights of one round trip add up to 1. A quick request counts less, so that many stale reads
    // cannot hide slow changes.
    const weight = (flight.calls / Math.max(flight.inFlight, this.#calls)) * Math.min(1, tookMs / this.latencyMs)
    if (outcome === 'served') this.#measure(flight, tookMs, weight)
    this.#missed = outcome === 'timeout' || (this.#missed && this.isFirm)
    const fitting = outcome === 'served' ? this.#fittingCalls(flight, tookMs) : flight.inFlight / 4
    const showsOverload = fitting < 2 * flight.inFlight
    if (!this.isFirm) {
      this.#callsMax = showsOverload ? UNLIMITED : Math.min(TENTATIVE_GROWTH * flight.inFlight, fitting)
      if (!showsOverload) return
    }
    if (showsOverload || this.#calls >= Math.floor(this.#callsMax)) this.#firmUntilMs = Date.now() + FIRM_MS
    if (this.#isStalled) { // the cluster may still be working on all that has timed out
      this.#callsMax = FIRM_MIN
      return
    }
    const mayBeLost = outcome === 'timeout' && flight.delayMs === 0 // such requests must not keep the limit wary
    if (fitting < flight.inFlight && !mayBeLost) this.#waryUntilMs = Date.now() + WARY_MS
    this.#moveTowards(fitting, weight)
  }

  /** @type {(fitting: number, weight: number) => void} */
  #moveTowards(fitting, weight) {
    // Few calls prove no large limit, and room that neither fits nor is in use goes at once.
    const proven = Math.min(fitting, Math.max(TENTATIVE_GROWTH * this.#calls, TENTATIVE_MIN))
    const from = Math.min(this.#callsMax, Math.max(proven, this.#calls))
    const growth = this.#isWary ? WARY_GROWTH : FIRM_GROWTH
    this.#callsMax = Math.max(from + weight * (Math.min(proven, growth * from) - from), FIRM_MIN)
  }

  /** @type {(flight: Flight, tookMs: number, weight: number) => void} */
  #measure({ sentMs }, tookMs, weight) {
    const isAlone = this.#requests === 1
    this.latencyMs = isAlone ? tookMs : Math.max(tookMs, this.latencyMs + weight * (tookMs - this.latencyMs))
    this.#leastMs = Math.min(this.#leastMs, tookMs)
    this.servedMs = Math.min(Math.max(this.servedMs, sentMs), Date.now()) // the clock can be set back
    this.#stalledMs = Infinity
  }

  /**
   * Returns how many calls in flight a served request suggests. By Little's law, the delay in a busy node is
   * proportional to them. If each client scales its calls by target / delay, their sum fits.
   *
   * @type {(flight: Flight, tookMs: number) => number}
   */
  #fittingCalls({ inFlight, budgetMs, delayMs }, tookMs) {
    if (delayMs === 0) return UNLIMITED
    const scaled = (/** @type {number} */ targetMs) => (inFlight * targetMs) / Math.min(delayMs, tookMs) + EXTRA_CALLS
    const allowedMs = this.#missed ? Math.min(budgetMs, SHORT_MS) : budgetMs
    const targetMs = Math.max(DELAY_SHARE * allowedMs, DELAY_MIN_MS)
    return Math.min(scaled(targetMs), Math.max(scaled(MANY_DELAY_MS), MANY_CALLS))
  }
}
