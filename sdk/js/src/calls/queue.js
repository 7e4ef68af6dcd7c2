// The queue of a visitor's changes. All tabs see the same one, through the outbox. Its rules:
//
//  1. A like or vote is a desired state. The last click wins.
//  2. An increase is an amount. It counts at most once.
//  3. No change is applied after a later change of the same counter, unless their order does not matter.
//  4. A call that has failed definitely is never sent later, nor is any rejected call with Tencent's names.
//
// For the first and the third, a change waits until each earlier one that conflicts with it has been
// answered or cancelled. test/model.test.js checks the rules.

import { TallyError, givenUp } from '../errors.js'
import { TIMEOUT_MAX_MS } from '../parameters.js'
import { inPage } from '../runtime.js'
import { pause } from '../scope.js'
import { KEY_AGE_MAX_MS } from './caller.js'
import { canWait } from './operations.js'
import * as outbox from './outbox.js'
import { GRACE_MS, Pending, byAge, isVisitor, ownerOf } from './pending.js'
import { mintUUIDv7, timeOfUUIDv7 } from './uuidv7.js'

// How many changes the outbox keeps for sending, and how many more only for their order.
const CHANGES_MAX = 200
// The pause after a stored change could not be sent.
const RETRY_MS = 5000
// How often the changes of other clients are checked. Those that crash or share this page send no event.
const POLL_MS = 500

export class ChangeQueue {
  #session
  #sender
  /** @type {Pending[]} oldest first */
  #changes = []
  #scheduled = false
  // Calls have one request at a time. Leftovers, the changes whose calls are over, have another,
  // so that they delay no unrelated click.
  #sendingCalls = false
  /** @type {AbortController | undefined} set while leftovers are sent; ends the pause after a failure */
  #sendingLeftovers
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer

  /**
   * @param {import('../session.js').Session} session
   * @param {import('./sender.js').Sender} sender
   */
  constructor(session, sender) {
    this.#session = session
    this.#sender = sender
    if (!inPage()) return
    session.changes.on('hide', () => {
      this.#load()
      for (const change of this.#changes) if (change.call) change.update({ ownedMs: 0 })
    })
    session.changes.on('user', ({ data }) => {
      for (const { call } of this.#changes) if (call && data.another) call.signedOut = true
    })
    for (const name of ['user', 'wake', 'end']) session.changes.on(name, () => this.#wake())
    session.changes.on('storage', this.#schedule)
    this.#load()
    this.#schedule()
  }

  /**
   * Gives the change of a call its place, and saves it. Call `turn` next, and then `end` or `fail`.
   *
   * @param {import('./change.js').Operation[]} operations
   * @param {boolean} single
   * @param {Omit<import('./pending.js').Call, 'clockOffsetMs'>} call
   */
  add(operations, single, call) {
    const { credentials, endpoints, clock, suspended } = this.#session
    const saved = this.#load()
    const key = mintUUIDv7(clock.now())
    const guest = credentials.isGuest
    const caller = guest && credentials.mayBeNobody ? null : ownerOf(credentials.current)
    const orderOnly = call.key !== undefined || !operations.every(canWait)
    const change = new Pending({
      id: key, nodes: endpoints.urls, guest, operations, single, key, orderOnly, unsent: true,
      owner: credentials.isKnown ? caller : '',
      madeMs: Math.max(Date.now(), (this.#changes.at(-1)?.item.madeMs ?? 0) + 1),
      ownedMs: suspended ? 0 : Date.now() + call.scope.remainingMs + GRACE_MS,
    }, { ...call, clockOffsetMs: clock.offsetMs })

    // An outbox that is full of views still takes likes, or an older like in it would win.
    const room = change.isDesiredState ? 2 * CHANGES_MAX : CHANGES_MAX
    change.fits = saved.filter((item) => Boolean(item.orderOnly) === orderOnly).length < room
    change.update({}, guest || (credentials.isKnown && isVisitor(credentials.current)))
    this.#changes.push(change)
    call.scope.signal.addEventListener('abort', this.#schedule)
    return change
  }

  /**
   * Sends a change in its turn, and returns the reply. A call with a key only waits for its turn.
   *
   * @param {Pending} change
   * @returns {Promise<any>}
   */
  turn(change) {
    change.rest()
    this.#wake()
    return new Promise((resolve, reject) => Object.assign(change.call ?? {}, { resolve, reject }))
  }

  /** @param {Pending} change whose call has succeeded */
  end(change) {
    change.finish()
    this.#schedule()
  }

  /**
   * @param {Pending} change whose call has failed
   * @param {unknown} cause
   */
  fail(change, cause) {
    this.#schedule()
    return change.callFailed(cause)
  }

  /** Takes over what other pages have done, and returns the items of all clusters. */
  #load() {
    const saved = inPage() ? outbox.loadAll() : []
    const { urls } = this.#session.endpoints
    const ofCluster = saved.filter(({ nodes }) => nodes.some((url) => urls.includes(url)))
    const items = new Map(ofCluster.map((item) => [item.id, item]))
    const known = new Set(this.#changes.map(({ item }) => item.id))
    for (const item of items.values()) {
      if (!known.has(item.id)) this.#changes.push(new Pending(item))
    }
    for (const change of this.#changes) change.reload(items.get(change.item.id))
    this.#changes.sort((a, b) => byAge(a.item, b.item))
    for (const change of this.#changes.filter((change) => this.#isObsolete(change))) {
      change.gone = true
      change.finish()
    }
    this.#changes = this.#changes.filter(({ state }) => state !== 'done')
    return saved
  }

  /** @param {Pending} change */
  #isObsolete(change) {
    const { state, item } = change
    if (state === 'stored') return item.told && item.unsent && this.#changes.some((later) => change.isReplacedBy(later))
    if (state !== 'abandoned') return false
    const expired = this.#session.clock.now() - timeOfUUIDv7(change.requestKey) > KEY_AGE_MAX_MS
    return expired || (item.unsent && this.#firstBehind(change))
  }

  #wake() {
    this.#sendingLeftovers?.abort()
    this.#schedule()
  }

  /** Advances when the other changes of this moment have joined. */
  #schedule = async () => {
    if (this.#scheduled) return
    this.#scheduled = true
    await undefined
    this.#scheduled = false
    this.#advance()
  }

  /** Starts every request that can start now. */
  #advance() {
    this.#load()
    for (const change of this.#in('waiting')) this.#advanceCall(change)
    const { restMs } = this.#sender
    if (!this.#sendingCalls && restMs <= 0) void this.#sendCalls()
    const active = this.#session.ready && !this.#session.suspended
    if (active && !this.#sendingLeftovers && this.#nextLeftover()) void this.#sendLeftover()

    clearTimeout(this.#timer)
    if (restMs > 0 && this.#in('waiting').length > 0) {
      this.#timer = setTimeout(this.#schedule, Math.min(restMs, TIMEOUT_MAX_MS))
    } else if (active && this.#in('foreign').length > 0) {
      this.#timer = setTimeout(this.#schedule, POLL_MS)
    }
  }

  /** @param {Pending} change is rejected if its call is over, or starts if it joins no batch */
  #advanceCall(change) {
    const { scope, patient, key, failure, resolve } = /** @type {import('./pending.js').Call} */ (change.call)
    if (scope.timedOut) {
      const reason = failure ?? this.#sender.obstacle
      return change.reject(reason?.at(undefined) ?? new TallyError('timeout', 'the time was over while earlier changes waited for the nodes'))
    }
    if (scope.signal.aborted) return change.reject(givenUp(scope.signal.reason))
    const overtaken = this.#sender.overtaken(change)
    if (overtaken) return change.finish(overtaken)
    if (patient || this.#isHeldUp(change)) return
    change.state = 'sending'
    if (key === undefined) void this.#sender.sendCalls([change]).then(this.#schedule)
    else resolve?.(undefined)
  }

  async #sendCalls() {
    const changes = this.#combine()
    if (changes.length === 0) return
    this.#sendingCalls = true
    await this.#sender.sendCalls(changes)
    this.#sendingCalls = false
    this.#schedule()
  }

  /** Returns the changes of the next request, in the order of their calls. */
  #combine() {
    /** @type {Pending[]} */
    const batch = []
    for (const change of this.#in('waiting')) {
      if (!change.call?.patient || this.#isHeldUp(change, batch)) continue
      const [first = change] = batch
      const joins = !change.inDoubt && change.item.operations.length === 1 && change.call.identity === first.call?.identity
      if (!joins) return batch.length > 0 ? batch : this.#sentWith(change)
      batch.push(change)
      if (batch.length >= this.#sender.batchSize) break
    }
    return batch
  }

  /** Returns the next change without a call that this page can settle. Those that hold up a call come first. */
  #nextLeftover() {
    const { isKnown, isGuest, current } = this.#session.credentials
    const me = ownerOf(current)
    const mine = this.#in('stored', 'abandoned').filter(({ item: { owner } }) => !isKnown || (owner === null ? isGuest : owner === me))
    const isDue = (/** @type {Pending} */ change) => {
      const ready = change.state === 'stored' ? !this.#isHeldUp(change) : this.#firstBehind(change)
      return ready && this.#sentWith(change).every((other) => mine.includes(other))
    }
    const calls = this.#in('waiting')
    const urgent = mine.filter((change) => calls.some((later) => change.holdsUp(later)))
    return urgent.find(isDue) ?? mine.find(isDue)
  }

  async #sendLeftover() {
    const session = this.#session
    const { credentials } = session
    this.#sendingLeftovers = new AbortController()
    try {
      await session.within(undefined, (scope) => credentials.use({ needsUser: credentials.isKnown, scope }, async (identity) => {
        this.#load() // time has passed, and the user may have changed
        const change = this.#nextLeftover()
        if (!change || identity !== session.credentials.current || (credentials.isGuest && credentials.mayBeNobody)) return
        if (change.item.owner === null) change.bind(identity, true)
        await this.#sender.sendLeftovers(this.#sentWith(change), identity, scope, this.#firstBehind(change))
      }))
    } catch {
      await pause(RETRY_MS, this.#sendingLeftovers.signal)
    }
    this.#sendingLeftovers = undefined
    this.#schedule()
  }

  /** @type {(...states: Pending['state'][]) => Pending[]} */
  #in(...states) {
    return this.#changes.filter(({ state }) => states.includes(state))
  }

  /** @param {Pending} change */
  #sentWith(change) {
    return this.#changes.filter(({ state, requestKey }) => state !== 'done' && requestKey === change.requestKey)
  }

  /** @type {(change: Pending, batch?: Pending[]) => boolean} a batch keeps the order of its own changes */
  #isHeldUp(change, batch = []) {
    return this.#changes.some((earlier) => earlier.state !== 'done' && earlier.holdsUp(change) && !batch.includes(earlier))
  }

  /** @param {Pending} change returns the first change that it holds up */
  #firstBehind(change) {
    return this.#in('waiting', 'stored').find((later) => change.holdsUp(later))
  }
}
