// A server's queue decides when attempts are sent, and which of them share a request. Its load is the
// number of its calls in flight. A request is sent when all of this holds:
//
// - The requests in flight are below the cap (cap.js).
// - The load is below the limit (limit.js), or the limit is soft and has held the request long enough.
// - It is full, has lingered for more calls, or its lane has little in flight (lane.js).
// - The callers of the last bulk have run.
//
// Lanes take turns. In each, the oldest attempt goes first, and the newest while calls are timing out.
// An attempt is dropped if it has too little time left for the delay that a busy node reports.
//
// docs/decisions/0019-shared-requests.md says what fails without each rule.

import { timeLeftMs } from '../calls/attempt.js'
import { Lane } from './lane.js'
import { Limit } from './limit.js'

/**
 * @typedef {import('../calls/attempt.js').Attempt} Attempt
 * @typedef {import('./lane.js').Waiter} Waiter
 *
 * @typedef {object} Turn the permission for one request
 * @property {Attempt[]} attempts
 * @property {import('../transport/request.js').Request['answered']} answered reads the headers of the response
 * @property {(outcome: import('./limit.js').Outcome) => void} end must be called once
 * @property {Promise<import('./sharing.js').Results>} [bulk] set by the first of several attempts, which sends them all
 */

// Time limits in one lane differ by less than a fifth, because a bulk ends with the first of them.
const LANES_PER_DOUBLING = 4

export class Backlog {
  #cap
  #limit = new Limit()
  /** @type {Map<string, Lane>} by name, in the order of their next turns */
  #lanes = new Map()
  #load = 0
  #requests = 0
  /** A bulk has been served, and the next calls of its callers have not been collected yet. */
  #waking = false
  #advancing = false

  /** @param {import('./cap.js').Cap} [cap] without one there is no limit either, and attempts only linger */
  constructor(cap) {
    this.#cap = cap
  }

  /**
   * Waits until an attempt may be sent.
   *
   * @param {Attempt} attempt
   * @param {string} [party] attempts of one party can get a turn together
   * @returns {Promise<Turn | undefined>} undefined if the call has ended first
   */
  wait(attempt, party) {
    if (attempt.scope.aborted) return Promise.resolve(undefined)
    const timeoutMs = Math.max(1, attempt.scope.remainingMs)
    const name = `${Math.floor(LANES_PER_DOUBLING * Math.log2(timeoutMs))} ${party ?? ''}`
    const lane = this.#lanes.get(name) ?? new Lane(party !== undefined, () => this.#advance())
    this.#lanes.set(name, lane)
    return new Promise((resolve) => {
      const stopListening = attempt.scope.listen(() => {
        lane.drop(waiter)
        resolve(undefined)
      })
      const start = (/** @type {Turn} */ turn) => {
        stopListening()
        resolve(turn)
      }
      const waiter = { attempt, queuedMs: Date.now(), timeoutMs, attemptMs: timeLeftMs(attempt), start, older: undefined, newer: undefined }
      lane.add(waiter)
      if (party !== undefined && this.#waking) this.#advanceSoon()
      else this.#advance()
    })
  }

  /**
   * The callers that one response has woken make their next calls in consecutive microtasks. Without
   * this wait, the first few of them would each get a request of their own.
   */
  #advanceSoon() {
    if (this.#advancing) return
    this.#advancing = true
    void Promise.resolve().then(() => {
      this.#advancing = false
      this.#waking = false
      this.#advance()
    })
  }

  /** Starts requests while there is room. A lane that has had its turn moves to the end, and is visited again. */
  #advance() {
    for (const [name, lane] of this.#lanes) {
      if (this.#cap && !this.#cap.allows(this.#requests)) return
      if (lane.isIdle) this.#lanes.delete(name)
      const waiters = lane.take(this.#limit, this.#cap ? this.#load : 0)
      if (waiters.length === 0) continue
      this.#lanes.delete(name)
      this.#lanes.set(name, lane)
      this.#start(lane, waiters)
    }
  }

  /** @type {(lane: Lane, waiters: Waiter[]) => void} */
  #start(lane, waiters) {
    const attempts = waiters.map(({ attempt }) => attempt)
    const calls = attempts[0].request.calls ?? attempts.length
    this.#load += calls
    this.#requests++
    this.#cap?.begin()
    const sample = { calls, load: this.#load, attemptMs: waiters[0].attemptMs, delayMs: 0 }
    /** @type {Turn} */
    const turn = {
      attempts,
      answered: (headers) => {
        sample.delayMs = Number(/^(\d+)ms$/.exec(headers.get('X-Tally-Delay') ?? '')?.[1] ?? 0)
      },
      end: (outcome) => {
        if (outcome === 'timedOut' || attempts.some(({ scope }) => scope.aborted)) lane.preferNewest(waiters[0])
        if (this.#cap) this.#limit.record({ ...sample, outcome }, this.#load)
        this.#waking ||= outcome === 'served' && attempts.length > 1
        this.#release(lane, calls, attempts.length)
      },
    }
    for (const { start } of waiters) start(turn)
  }

  /** @type {(lane: Lane, calls: number, attempts: number) => void} */
  #release(lane, calls, attempts) {
    this.#load -= calls
    this.#requests--
    this.#cap?.end(() => this.#advance())
    lane.ended(attempts)
    this.#advance()
  }
}
