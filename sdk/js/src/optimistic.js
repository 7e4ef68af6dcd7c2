// What the hooks and the elements display. Those that show the same part share one store, and the
// client combines the live queries of all stores.

import { ZERO, toExact } from './int64.js'
import { QUEUED, SETTLED, amountOf } from './pagequeue/queued.js'
import { CLICK, WARN } from './names.js'
import { monotonicMs } from './platform.js'
import { hasOwn } from './portable.js'
import { Unseen } from './unseen.js'

/**
 * @typedef {import('../types/index.d.ts').Chat} Chat
 * @typedef {import('../types/index.d.ts').Int64} Int64
 * @typedef {import('../types/index.d.ts').TallyError} TallyError
 * @typedef {import('../types/index.d.ts').Part} Part its JSON is the name of its store
 *
 * @typedef {object} State never changed, so that React can compare it
 * @property {any} [result] the newest result of the part
 * @property {TallyError} [error] why the part has no newer result
 * @property {Int64} [wanted] the user's contribution, until `result` is known to have it
 * @property {bigint} [added] the user's increases of the counter that `result` lacks
 * @property {bigint} [ownAdded] those of them that raise the user's contribution
 * @property {TallyError} [refusal] why the last change has failed
 */

/** @type {State} */
export const LOADING = Object.freeze({})

// A logout ends all live queries, and a login may allow one that was refused.
const LOGIN_EVENTS = /** @type {const} */ (['sdkStateReady', 'sdkStateNotReady'])
// How long the stream may be behind the read after a click. Later, the cluster itself has gone back.
const FLOOR_MS = 15_000

/** The stores of one client. Each exists while a component shows it, or a change is under way. */
export class Stores {
  /** @type {WeakMap<Chat, Stores>} */
  static #all = new WeakMap()
  #tally
  /** @type {Map<string, {store: Store, holders: number}>} */
  #open = new Map()

  /** @param {Chat} tally */
  static of(tally) {
    const stores = Stores.#all.get(tally) ?? new Stores(tally)
    Stores.#all.set(tally, stores)
    return stores
  }

  /** @param {Chat} tally */
  constructor(tally) {
    this.#tally = tally
  }

  /** @param {string} name */
  state(name) {
    return this.#open.get(name)?.store.state ?? LOADING
  }

  /**
   * @param {string} name
   * @param {() => void} listener
   * @param {boolean} [withIncreases] the state needs `added`, which can cost reads
   */
  subscribe(name, listener, withIncreases) {
    const { store, release } = this.#hold(name)
    store.listeners.add(listener)
    if (withIncreases) store.showIncreases()
    return () => {
      store.listeners.delete(listener)
      release()
    }
  }

  /**
   * Shows the value at once, and passes it to the client, whose queue keeps the order. It never rejects.
   *
   * @param {string} name
   * @param {Int64} value
   */
  contribute(name, value) {
    if (typeof value !== 'bigint' && !Number.isSafeInteger(value)) throw new TypeError('a contribution is an integer; for a click, use toggle or () => set(5)')
    const { store, release } = this.#hold(name)
    const { group, keys: [key] } = JSON.parse(name)
    /** @type {{}} */
    const options = { [CLICK]: true }
    const change = value ? this.#tally.contribute(group, key, { ...options, value }) : this.#tally.withdraw(group, key, options)
    if (value) for (const { store: other } of this.#open.values()) other.yieldTo(group, key, change)
    return store.show(value || 0, change).finally(release)
  }

  /** @param {string} name */
  #hold(name) {
    const entry = this.#open.get(name) ?? { store: new Store(this.#tally, JSON.parse(name)), holders: 0 }
    this.#open.set(name, entry)
    entry.holders++
    // Strict mode, and a component that moves, subscribe again at once. They keep the store.
    const release = () => void Promise.resolve().then(() => {
      if (--entry.holders > 0) return
      this.#open.delete(name)
      entry.store.close()
    })
    return { store: entry.store, release }
  }
}

/** One part of a live query, and the user's changes to it. */
class Store {
  state = LOADING
  /** @type {Set<() => void>} */
  listeners = new Set()
  #tally
  /** @type {import('./pagequeue/queued.js').Queued} */
  #queue
  #part
  /** The user that the state belongs to. */
  #user
  /** How often the state was dropped for another user. Tokens need not name their user. */
  #term = 0
  #stop = () => {}
  /** The revision of the read after the user's last change. The stream may still bring older results. */
  #floor = 0
  #floorEndMs = 0
  #clicks = 0
  /** Resolved when the last click has its outcome. */
  #settled = Promise.resolve()
  /** True if a click has succeeded since the last read. */
  #behind = false
  /** @type {Int64 | undefined} the value of the last click if its outcome is unknown; a page sends it later */
  #doubted
  /** True while the call of the last click runs. */
  #calling = false
  /** @type {Int64 | undefined} the contribution that the queue will still send */
  #queued
  /** @type {string[] | undefined} of the poll that the counter belongs to; the nodes know them from their rules */
  #answers
  /** @type {(() => void) | undefined} */
  #leaveQueue
  /** @type {{plain: Unseen, own: Unseen, stop: () => void} | undefined} own is for the user's contribution */
  #increases

  /**
   * @param {Chat} tally
   * @param {Part} part
   */
  constructor(tally, part) {
    this.#tally = tally
    this.#queue = Reflect.get(tally, QUEUED)
    this.#part = part
    this.#user = tally.user
    for (const event of LOGIN_EVENTS) tally.on(event, this.#restart)
    tally.on('userChanged', this.#userChanged)
    this.#restart()
    this.#followQueue()
  }

  close() {
    for (const event of LOGIN_EVENTS) this.#tally.off(event, this.#restart)
    this.#tally.off('userChanged', this.#userChanged)
    this.#stop()
    this.#leaveQueue?.()
    this.#increases?.stop()
  }

  /** Follows the queue's increases from now on. */
  showIncreases() {
    if (this.#increases) return
    const { group, keys: [key], mine } = /** @type {{group: string, keys: string[], mine?: boolean}} */ (this.#part)
    const track = (/** @type {string[]} */ kinds) => new Unseen((change) => amountOf(change, kinds, group, key), () => this.#catchUp(), () => this.#update({}))
    const plain = track(mine ? ['increase', 'decrease'] : ['increase', 'decrease', 'increase-contribution'])
    const own = track(mine ? ['increase-contribution'] : [])
    const leave = this.#queue.subscribe((changes) => {
      plain.takeQueue(changes)
      own.takeQueue(changes)
    })
    const stop = () => {
      leave()
      plain.close()
      own.close()
    }
    this.#increases = { plain, own, stop }
    this.#update({ result: this.state.result })
  }

  /**
   * Shows the user's contribution as withdrawn, if a vote for another answer of its poll withdraws it.
   *
   * @param {string} group
   * @param {string} key
   * @param {Promise<unknown>} vote
   */
  yieldTo(group, key, vote) {
    const part = /** @type {{group?: string, keys: string[], mine?: boolean}} */ (this.#part)
    if (!part.mine || part.group !== group || part.keys[0] === key) return
    if (!this.#queue.pollOf(group, part.keys[0])?.answers.includes(key)) return
    const { wanted, result } = this.state
    if (wanted !== undefined || result?.contributions?.[part.keys[0]]?.value) void this.show(0, vote, false)
  }

  /**
   * Shows the contribution that a change leaves, until a result has its outcome.
   *
   * @param {Int64} value
   * @param {Promise<unknown>} change
   * @param {boolean} [showsRefusal]
   */
  show(value, change, showsRefusal = true) {
    this.#settled = this.#showOutcome(change, showsRefusal)
    this.#doubted = undefined
    this.#update({ wanted: value, refusal: undefined })
    return this.#settled
  }

  /** @type {(change: Promise<unknown>, showsRefusal?: boolean) => Promise<void>} only the last click decides what is shown */
  async #showOutcome(change, showsRefusal = true) {
    const click = ++this.#clicks
    const term = this.#term
    this.#calling = true
    const refusal = await change.then(() => undefined, (error) => (error?.[SETTLED] ? undefined : error))
    this.#behind ||= !refusal
    if (click !== this.#clicks) return this.#settled
    this.#calling = false
    // The next user must not see the error. It shows before the read, during which the page may be left.
    if (refusal && showsRefusal && term === this.#term) {
      this.#doubted = refusal.definite === false ? this.state.wanted : undefined
      this.#update({ refusal })
    }
    if (this.#behind) await this.#catchUp()
    if (click !== this.#clicks) return this.#settled
    this.#behind = false
    this.#update({ wanted: this.#queued, refusal: this.#refusalAt(this.state.result) })
  }

  #followQueue() {
    const { group, keys, mine } = /** @type {{group: string, keys: string[], mine?: boolean}} */ (this.#part)
    this.#leaveQueue?.()
    this.#queued = undefined
    if (mine) this.#leaveQueue = this.#queue.follow(group, keys[0], (value, refusal) => this.#showQueued(value, refusal), this.#answers)
  }

  /**
   * @param {Int64 | undefined} value stays until a read has its outcome, as that of a click does
   * @param {unknown} [refusal] of the stored click that has just left the queue
   */
  #showQueued(value, refusal) {
    this.#queued = value
    this.#behind ||= value === undefined
    if (this.#calling) return
    if (value === undefined) this.#settled = this.#showOutcome(refusal ? Promise.reject(refusal) : Promise.resolve())
    else this.#update({ wanted: value, refusal: undefined })
  }

  /**
   * Reads a result that has the user's changes. The stream cannot tell when it has them: after a
   * like and its withdrawal, the result from before both looks right, and the like may still arrive.
   */
  async #catchUp() {
    const { user } = this.#tally
    const term = this.#term
    /** @type {any} If the read fails, the stream brings the change when the nodes answer again. */
    const result = await this.#tally.query([this.#part]).then(({ results }) => results[0], (error) => ({ error }))
    if (result.error || term !== this.#term || user !== this.#tally.user || result.revision < this.state.result?.revision) return
    this.#floor = result.revision
    this.#floorEndMs = monotonicMs() + FLOOR_MS
    this.#update({ result })
  }

  #restart = () => {
    if (!this.#followUser()) this.#connect()
  }

  // If the name stays the same, only the event tells that this is another user.
  #userChanged = () => {
    if (this.#user === this.#tally.user) this.#forget()
    else this.#followUser()
  }

  #connect() {
    this.#stop()
    try {
      this.#stop = this.#tally.live([this.#part], ([result]) => this.#take(result), { failed: (error) => this.#take({ error }) })
    } catch (error) {
      this.#take({ error })
    }
  }

  /** @param {any} result */
  #take(result) {
    if (result.error) return this.#update({ error: result.error })
    if (result.revision < this.#floor && monotonicMs() < this.#floorEndMs) return this.#update({ error: undefined })
    this.#floor = 0
    // The poll comes first, because a queued vote may withdraw the contribution in the result.
    if (JSON.stringify(result.exclusive) !== JSON.stringify(this.#answers)) {
      this.#answers = result.exclusive
      this.#followQueue()
    }
    this.#update({ result, error: undefined, refusal: this.#refusalAt(result) })
  }

  /** @param {any} result ends the error of a click with an unknown outcome, if it has that click */
  #refusalAt(result) {
    const { refusal } = this.state
    if (this.#doubted === undefined || this.#queued !== undefined || !result) return refusal
    const { keys: [key] } = /** @type {{group: string, keys: string[]}} */ (this.#part)
    return toExact(result.contributions?.[key]?.value ?? 0) === toExact(this.#doubted) ? undefined : refusal
  }

  /**
   * Makes sure that nothing of one user is shown to the next. Even a counter may be private.
   *
   * @returns {boolean} whether it has started again
   */
  #followUser() {
    const last = this.#user
    this.#user = this.#tally.user
    if (last === undefined || last === this.#user) return false // a new guest keeps its clicks
    this.#forget()
    return true
  }

  #forget() {
    this.#term++
    this.#calling = false
    this.#doubted = undefined
    this.#floor = 0
    const increases = this.#increases
    increases?.stop()
    this.#increases = undefined
    this.#update({ result: undefined, error: undefined, wanted: undefined, refusal: undefined })
    this.#connect()
    this.#followQueue()
    if (increases) this.showIncreases()
  }

  /** @param {State} change */
  #update(change) {
    if (change.result) this.#creditIncreases(change.result)
    const next = { ...this.state, ...change }
    this.#warn(next.error, this.state.error)
    this.#warn(next.refusal, this.state.refusal)
    // A contribution that is being set may replace the increases of it.
    const ownAdded = next.wanted === undefined ? this.#increases?.own.sum ?? ZERO : ZERO
    this.state = { ...next, ownAdded, added: ownAdded + (this.#increases?.plain.sum ?? ZERO) }
    for (const listener of this.listeners) listener()
  }

  /**
   * Logs each new problem, because few components show their error. The elements have their own log.
   *
   * @param {TallyError | undefined} problem
   * @param {TallyError | undefined} earlier
   */
  #warn(problem, earlier) {
    if (problem && problem.message !== earlier?.message) Reflect.get(this.#tally, WARN)?.call(this.#tally, `${JSON.stringify(this.#part)}: ${problem.message}`)
  }

  /** @param {any} result */
  #creditIncreases({ counters, contributions }) {
    if (!this.#increases) return
    const { keys: [key] } = /** @type {{group: string, keys: string[]}} */ (this.#part)
    const own = toExact(contributions?.[key]?.value ?? 0)
    this.#increases.own.takeValue(own)
    this.#increases.plain.takeValue(toExact(hasOwn(counters, key) ? counters[key] : 0) - own)
  }
}
