import { Deque } from './deque.js'
import { CHANGES_MAX, CHARACTERS_MAX } from './sharing.js'

/**
 * @typedef {import('./limit.js').Limit} Limit
 *
 * @typedef {object} Waiter
 * @property {import('../calls/attempt.js').Attempt} attempt
 * @property {number} budgetMs the time limit of the attempt when it began to wait
 * @property {(turn: import('./backlog.js').Turn) => void} start
 */

// With so many requests in progress, changes are collected for a bulk.
const REQUESTS_AT_ONCE = 4
// They are collected this long for each request in progress, so a slower node gets fewer and larger ones.
const COLLECT_MS = 1
// If the nodes are busy, it is this share of the time that changes queue there.
const COLLECT_SHARE = 1 / 32
// That takes at most this share of the time that an attempt can spare.
const SPARE_SHARE = 1 / 4
// The latency can rise meanwhile, so it also takes at most this share of the time limit.
const BUDGET_SHARE = 1 / 20
// An attempt is sent only if it has so many times the expected latency, or half of its time limit.
const LATENCIES_WANTED = 4
// If responses take longer than that half, it needs so many times the latency, or nearly all of its time.
const LATENCIES_NEEDED = 9 / 8
const FRESH_SHARE = 15 / 16
// How long the newest attempts go first after one has waited too long.
const NEWEST_FIRST_MS = 100

/** Waiting attempts that have similar time limits. If the lane is shared, they can be in one request. */
export class Lane {
  /** @type {Deque<Waiter>} */
  #waiting = new Deque()
  /** @type {Deque<Waiter>} those with too little time; they get another chance if the latency falls */
  #late = new Deque()
  /** When an attempt last waited too long, by Date.now. */
  #lostMs = 0
  #requests = 0
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #collecting
  #shared
  #collected

  /**
   * @param {boolean} shared
   * @param {() => void} collected called when take may return more
   */
  constructor(shared, collected) {
    this.#shared = shared
    this.#collected = collected
  }

  get isIdle() {
    return this.#requests + this.#waiting.size + this.#late.size === 0
  }

  /** @param {Waiter} waiter */
  add(waiter) {
    this.#waiting.push(waiter)
  }

  /** @param {Waiter} waiter whose call has ended */
  drop(waiter) {
    this.#remove(waiter)
    if (!waiter.attempt.scope.timedOut) this.#lostMs = Date.now()
  }

  /**
   * Removes the attempts of the next request. If there are any, call ended after that request.
   *
   * @param {Limit} limit
   */
  take(limit) {
    if (this.#collecting && Math.min(limit.room, this.#waiting.size) < CHANGES_MAX) return []
    const taken = this.#fill(this.#shared ? Math.min(limit.room, CHANGES_MAX) : 1, limit)
    if (taken.length > 0) this.#began(limit, taken[0].budgetMs)
    return taken
  }

  /** @param {boolean} abandoned a caller did not wait for the response */
  ended(abandoned) {
    if (abandoned) this.#lostMs = Date.now()
    this.#requests--
    if (this.#requests < REQUESTS_AT_ONCE) this.#stopCollecting()
  }

  /** @type {(count: number, limit: Limit) => Waiter[]} */
  #fill(count, { latencyMs, requests }) {
    const taken = []
    for (let characters = 0; taken.length < count && characters < CHARACTERS_MAX;) {
      let waiter = this.#next(latencyMs)
      // Without a request, the client would never learn that the latency has fallen.
      if (requests === 0 && taken.length === 0) waiter ??= this.#late.newest
      if (!waiter) break
      this.#remove(waiter)
      taken.push(waiter)
      characters += waiter.attempt.request.inBulk?.body?.length ?? 0
    }
    return taken
  }

  /**
   * Returns the oldest attempt while the lane keeps up, so that none starves. Otherwise it returns
   * the newest, because each would be sent just before its caller gives up.
   *
   * @param {number} latencyMs
   */
  #next(latencyMs) {
    const waiting = this.#waiting
    while (waiting.oldest && !hasTime(waiting.oldest, latencyMs)) {
      this.#late.push(waiting.oldest)
      waiting.delete(waiting.oldest)
      this.#lostMs = Date.now()
    }
    const newest = waiting.newest ?? this.#late.newest
    const newestFirst = waiting.size === 0 || Math.abs(Date.now() - this.#lostMs) < NEWEST_FIRST_MS
    return newestFirst && newest && hasTime(newest, latencyMs) ? newest : waiting.oldest
  }

  /** @param {Waiter} waiter */
  #remove(waiter) {
    this.#waiting.delete(waiter)
    this.#late.delete(waiter)
  }

  /** @type {(limit: Limit, budgetMs: number) => void} */
  #began({ queueingMs, latencyMs }, budgetMs) {
    this.#requests++
    this.#stopCollecting()
    if (!this.#shared || this.#requests < REQUESTS_AT_ONCE) return
    const busyMs = Math.min(this.#requests * COLLECT_SHARE * queueingMs, SPARE_SHARE * (budgetMs - latencyMs), BUDGET_SHARE * budgetMs)
    this.#collecting = setTimeout(() => {
      this.#stopCollecting()
      this.#collected()
    }, Math.max(this.#requests * COLLECT_MS, busyMs))
  }

  #stopCollecting() {
    clearTimeout(this.#collecting)
    this.#collecting = undefined
  }
}

/**
 * An attempt in doubt is always worth sending, because its outcome stays unknown otherwise.
 *
 * @type {(waiter: Waiter, latencyMs: number) => boolean}
 */
function hasTime({ attempt, budgetMs }, latencyMs) {
  const wantedMs = Math.min(LATENCIES_WANTED * latencyMs, budgetMs / 2)
  const neededMs = Math.min(LATENCIES_NEEDED * latencyMs, FRESH_SHARE * budgetMs)
  return attempt.inDoubt || attempt.scope.remainingMs >= Math.max(wantedMs, neededMs)
}
