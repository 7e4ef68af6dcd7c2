import { Alarm } from './alarm.js'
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
 */

// Time limits in one lane differ by less than a fifth, because a bulk ends with the first of them.
const LANES_PER_DOUBLING = 4
// Node.js frees a connection a moment after its response, so an immediate request opens another one.
// With more requests than this, their places are freed as late, or the open files would double.
const FEW_REQUESTS = 64
// The shares of its time limit for which a tentative limit holds an attempt back. The network may just
// have become slow, so the short one applies, unless a request of about the same age has been served.
const YIELD_SOON = 1 / 16
const YIELD_LATE = 1 / 2

/** The queue of all attempts of a server. It decides which are sent when, and sends nothing itself. */
export class Backlog {
  #limit
  /** @type {Map<string, Lane>} by name, in the order of their next turns */
  #firsts = new Map()
  /** @type {Map<string, Lane>} */
  #retries = new Map()
  /** How many first attempts go before the next retry, so that retries get at most half of the room. */
  #firstsOwed = 0
  #soon = new Alarm()
  #late = new Alarm()

  /** @param {boolean} [unlimited] attempts wait only to fill a bulk */
  constructor(unlimited = false) {
    this.#limit = new Limit(unlimited)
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
    const budgetMs = timeLeftMs(attempt)
    const lanes = attempt.isRetry ? this.#retries : this.#firsts
    const name = `${Math.floor(LANES_PER_DOUBLING * Math.log2(budgetMs))} ${party ?? ''}`
    const lane = lanes.get(name) ?? new Lane(party !== undefined, () => this.#advance())
    lanes.set(name, lane)
    return new Promise((resolve) => {
      const stopListening = attempt.scope.listen(() => {
        lane.drop(waiter)
        resolve(undefined)
      })
      const start = (/** @type {Turn} */ turn) => {
        stopListening()
        resolve(turn)
      }
      const waiter = { attempt, budgetMs, start }
      lane.add(waiter)
      this.#advance()
      this.#planYield(budgetMs)
    })
  }

  #advance() {
    while (this.#limit.room > 0) {
      const order = this.#firstsOwed > 0 ? [this.#firsts, this.#retries] : [this.#retries, this.#firsts]
      if (!order.some((lanes) => this.#startNext(lanes))) return
    }
  }

  /** @param {number} budgetMs of an attempt that has just begun to wait; a tentative limit must not fail it */
  #planYield(budgetMs) {
    if (this.#limit.isFirm || this.#limit.room > 0) return
    const [queuedMs, soonMs] = [Date.now(), YIELD_SOON * budgetMs]
    const lift = () => {
      this.#limit.yield()
      this.#advance()
    }
    this.#late.runWithin(YIELD_LATE * budgetMs, lift)
    this.#soon.runWithin(soonMs, () => queuedMs - this.#limit.servedMs > soonMs && lift())
  }

  /**
   * Gives a turn to the first lane that has a request, and reports whether one had.
   *
   * @param {Map<string, Lane>} lanes
   */
  #startNext(lanes) {
    for (const [name, lane] of lanes) {
      if (lane.isIdle) lanes.delete(name)
      const waiters = lane.take(this.#limit)
      if (waiters.length === 0) continue
      lanes.delete(name)
      lanes.set(name, lane)
      this.#start(lane, waiters)
      return true
    }
    return false
  }

  /** @type {(lane: Lane, waiters: Waiter[]) => void} */
  #start(lane, waiters) {
    const attempts = waiters.map(({ attempt }) => attempt)
    const [{ request, isRetry }] = attempts
    const calls = request.calls ?? attempts.length
    this.#firstsOwed = isRetry ? calls : this.#firstsOwed - calls
    const flight = this.#limit.begin(calls, waiters[0].budgetMs)
    /** @type {Turn} */
    const turn = {
      attempts,
      answered: (headers) => {
        flight.delayMs = Number(/^(\d+)ms$/.exec(headers.get('X-Tally-Delay') ?? '')?.[1] ?? 0)
      },
      end: (outcome) => {
        const abandoned = attempts.some(({ scope }) => scope.aborted)
        const free = () => {
          this.#limit.end(flight, outcome)
          lane.ended(abandoned)
          this.#advance()
          if (this.#limit.requests > 0) return
          this.#soon.stop() // a timer would keep the process alive
          this.#late.stop()
        }
        if (this.#limit.requests > FEW_REQUESTS) setTimeout(free, 0)
        else free()
      },
    }
    for (const { start } of waiters) start(turn)
  }
}
