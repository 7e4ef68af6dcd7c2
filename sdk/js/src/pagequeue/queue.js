// The queue of a visitor's changes. All tabs see the same one, through the outbox. Its rules:
//
//  1. A like or vote is a desired state. The last click wins.
//  2. An increase is an amount. It counts at most once.
//  3. No change is applied after a later change of the same counter, unless their order does not matter.
//  4. A call that has failed definitely is never sent later, nor is any rejected call with Tencent's names.
//  5. A change that would succeed alone is not lost or refused because it was combined with others.
//  6. On a healthy network, a fresh click is sent within a second, or when the page is left.
//  7. The page shows the cluster's value together with what the queue will still send.
//
// For the first and the third, a change waits until each earlier one that conflicts with it has been
// answered or cancelled. sender.js keeps the fifth, pace.js the sixth, and ../optimistic.js the seventh.
// test/model.test.js checks the rules.

import { TallyError, givenUp } from '../errors.js'
import { TIMEOUT_MAX_MS } from '../parameters.js'
import { inPage, isHidden, newAbortController } from '../platform.js'
import { pause } from '../scope.js'
import { KEY_AGE_MAX_MS } from '../calls/caller.js'
import { canWait } from './operations.js'
import * as outbox from './outbox.js'
import { isHeldUp, lastRequests, nextRequest, sentWith } from './packing.js'
import { GRACE_MS, Pending, byAge, isVisitor, ownerOf } from './pending.js'
import { Receipts } from './receipts.js'
import { mintUUIDv7, timeOfUUIDv7 } from '../calls/uuidv7.js'

// How many changes the outbox keeps for sending, and how many more only for their order.
const CHANGES_MAX = 200
// The pause after a stored change could not be sent.
const RETRY_MS = 5000
// How often the changes of other clients are checked. Those that crash or share this page send no event.
const POLL_MS = 500
// A call with less time than this does not wait for others to join it. Nor does one with a signal,
// which may be a time limit, or one whose program has awaited the last call.
const HURRY_MS = 3000

export class ChangeQueue {
  #session
  #sender
  /** @type {Pending[]} oldest first */
  #changes = []
  #receipts = new Receipts()
  #scheduled = false
  /** True while a program that has awaited a call continues. */
  #continuing = false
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
    session.changes.on('hide', () => this.#leave())
    session.changes.on('user', ({ data }) => {
      if (data.another) for (const change of this.#changes) change.signOut()
      this.#publish()
    })
    for (const name of ['user', 'wake', 'end']) session.changes.on(name, () => this.#wake())
    session.changes.on('storage', ({ data }) => this.#receipts.receive(data, this.#changes))
    for (const name of ['storage', 'identified']) session.changes.on(name, this.#schedule)
    this.#load()
    this.#schedule()
  }

  /**
   * Gives the change of a call its place, and saves it. Call `turn` next, and then `end` or `fail`.
   *
   * @param {import('../requests/change.js').Operation[]} operations
   * @param {boolean} single
   * @param {Omit<import('./pending.js').Call, 'clockOffsetMs'>} call
   */
  add(operations, single, call) {
    const { credentials, endpoints, clock, suspended, queued } = this.#session
    const saved = this.#load()
    const key = mintUUIDv7(clock.now())
    const guest = credentials.isGuest
    const caller = guest && credentials.mayBeNobody ? null : ownerOf(credentials.current)
    const orderOnly = call.key !== undefined || !operations.every(canWait)
    const change = new Pending({
      id: key, nodes: endpoints.urls, guest, operations, single, key, orderOnly, unsent: true,
      polls: queued.pollsOf(operations),
      owner: credentials.isKnown ? caller : '',
      madeMs: Math.max(Date.now(), (this.#changes.slice(-1)[0]?.item.madeMs ?? 0) + 1),
      ownedMs: suspended ? 0 : Date.now() + call.scope.remainingMs + GRACE_MS,
    }, { ...call, hurried: call.hurried || this.#continuing, clockOffsetMs: clock.offsetMs })

    // An outbox that is full of views still takes likes, or an older like in it would win.
    const room = change.isDesiredState ? 2 * CHANGES_MAX : CHANGES_MAX
    if (saved.filter((item) => Boolean(item.orderOnly) === orderOnly).length >= room) change.overflow()
    else if (guest || (credentials.isKnown && isVisitor(credentials.current))) change.save()
    this.#changes.push(change)
    call.scope.signal.addEventListener('abort', this.#schedule)
    this.#publish() // the call may wait for a token first
    return change
  }

  /**
   * Sends a change in its turn, and returns the reply. A call with a key only waits for its turn.
   *
   * @param {Pending} change
   * @returns {Promise<any>}
   */
  turn(change) {
    this.#wake()
    return change.awaitTurn()
  }

  /** @param {Pending} change whose call has succeeded */
  end(change) {
    change.finish()
    if (inPage() && !this.#continuing) {
      this.#continuing = true
      setTimeout(() => (this.#continuing = false), 0)
    }
    this.#schedule()
  }

  /**
   * @param {Pending} change whose call has failed
   * @param {unknown} cause
   */
  fail(change, cause) {
    const error = change.callFailed(cause)
    this.#publish() // before a hook learns of the error
    this.#schedule()
    return error
  }

  /** Takes over what other pages have done, and returns the items of all clusters. */
  #load() {
    const saved = inPage() ? outbox.loadAll() : []
    const { urls } = this.#session.endpoints
    const ofCluster = saved.filter(({ nodes }) => nodes.some((url) => urls.includes(url)))
    const items = new Map(ofCluster.map((item) => [item.id, item]))
    const known = new Set(this.#changes.map(({ item }) => item.id))
    for (const item of items.values()) {
      if (!known.has(item.id) && !outbox.isPrivate(item)) this.#changes.push(new Pending(item))
    }
    for (const change of this.#changes) change.reload(items.get(change.item.id))
    this.#changes.sort((a, b) => byAge(a.item, b.item))
    for (const change of this.#changes.filter((change) => this.#isObsolete(change))) change.discard()
    this.#prolongBehind(this.#in('done').filter(({ isOld, item }) => isOld && !item.unsent))
    this.#receipts.send(this.#changes)
    this.#changes = this.#changes.filter(({ state }) => state !== 'done')
    return saved
  }

  /**
   * The rate limit can make old changes take longer than a call may. The calls behind them must not
   * time out while the queue advances.
   *
   * @param {Pending[]} settled
   */
  #prolongBehind(settled) {
    const ahead = [...settled]
    for (const later of this.#in('waiting')) {
      if (!ahead.some((change) => change.holdsUp(later))) continue
      later.prolong()
      ahead.push(later)
    }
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
    if (this.#session.suspended) this.#flush()
    const active = this.#session.ready && !this.#session.suspended
    const waitMs = Math.min(
      this.#startCalls(),
      active ? this.#startLeftover() : Infinity,
      active && this.#in('foreign').length > 0 ? POLL_MS : Infinity,
    )
    clearTimeout(this.#timer)
    if (waitMs < Infinity) this.#timer = setTimeout(this.#schedule, Math.min(waitMs, TIMEOUT_MAX_MS))
    this.#publish()
  }

  /** Sends what it can, and leaves the rest to other pages. A hidden page may never run again. */
  #leave() {
    this.#load()
    for (const change of this.#in('waiting')) this.#advanceCall(change)
    this.#flush() // first, because shared changes can no longer be combined
    for (const change of this.#changes) change.handOver()
    this.#schedule()
  }

  #flush() {
    const { batchSize, pace, restMs } = this.#sender
    // Over the rate limit, a request only serves to store its batch for the next page.
    const fresh = this.#patient().filter((change) => !change.isOld && (restMs <= 0 || (change.durable && !change.shared)))
    for (const changes of lastRequests(this.#changes, fresh, batchSize, pace.roomToLeave)) {
      void this.#sender.sendCalls(changes).then(this.#schedule)
    }
  }

  #publish() {
    const { credentials, queued } = this.#session
    queued.publish(credentials.isKnown ? this.#ofUser(this.#changes.filter(({ isShown }) => isShown)) : [])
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
    if (patient || isHeldUp(this.#changes, change)) return
    change.beginRequest()
    if (key === undefined) void this.#sender.sendCalls([change]).then(this.#schedule)
    else resolve?.(undefined)
  }

  /** @returns {number} when to try again, or Infinity if an event will tell */
  #startCalls() {
    const { restMs, batchSize } = this.#sender
    const waiting = this.#patient()
    if (this.#sendingCalls || waiting.length === 0) return Infinity
    if (restMs > 0) return restMs
    const urgent = this.#urgent()
    const first = nextRequest(this.#changes, waiting.filter((change) => urgent.has(change)), batchSize)
    const changes = first.length > 0 ? first : nextRequest(this.#changes, waiting, batchSize)
    if (changes.length === 0) return Infinity
    const waitMs = this.#waitMs(changes, urgent)
    if (waitMs > 0) return waitMs
    void this.#sendCalls(changes)
    return Infinity
  }

  /** @returns {number} as #startCalls */
  #startLeftover() {
    const change = !this.#sendingLeftovers && this.#nextLeftover()
    if (!change) return Infinity
    const waitMs = Math.max(this.#sender.restMs, this.#waitMs([change], this.#urgent()))
    if (waitMs > 0) return waitMs
    void this.#sendLeftover()
    return Infinity
  }

  /**
   * Returns how long a request must still wait to spare the rate limit.
   *
   * @param {Pending[]} changes
   * @param {Set<Pending>} urgent
   */
  #waitMs(changes, urgent) {
    const { pace } = this.#sender
    if (!changes.some((change) => urgent.has(change))) return pace.oldWaitMs
    if (changes.every(({ isOld }) => isOld)) return pace.urgentWaitMs
    // Waiting saves requests only if later clicks can join this one.
    const isOpen = changes.every(({ canJoin }) => canJoin) && changes.length < this.#sender.batchSize
    const fresh = this.#in('waiting').filter(({ isOld }) => !isOld)
    const isLast = fresh.every((change) => changes.includes(change) || isHeldUp(this.#changes, change, changes))
    const hasTime = !isHidden() && fresh.every(({ call }) => call && !call.hurried && call.scope.remainingMs > HURRY_MS)
    return isOpen && isLast && hasTime ? pace.freshWaitMs(changes[0].ageMs) : 0
  }

  /** Returns the fresh clicks that wait, and the old changes that they wait for. */
  #urgent() {
    const urgent = new Set(this.#in('waiting').filter(({ isOld }) => !isOld))
    const old = this.#changes.filter(({ isOld }) => isOld)
    for (const later of urgent) {
      for (const change of old) if (change.holdsUp(later)) urgent.add(change)
    }
    return urgent
  }

  /** @param {Pending[]} changes */
  async #sendCalls(changes) {
    this.#sendingCalls = true
    await this.#sender.sendCalls(changes)
    this.#sendingCalls = false
    this.#schedule()
  }

  /** Returns the next change without a call that this page can settle. Those that hold up a call come first. */
  #nextLeftover() {
    const leftovers = this.#in('stored', 'abandoned')
    const mine = this.#session.credentials.isKnown ? this.#ofUser(leftovers) : leftovers
    const isDue = (/** @type {Pending} */ change) => {
      const ready = change.state === 'stored' ? !isHeldUp(this.#changes, change) : this.#firstBehind(change)
      return ready && sentWith(this.#changes, change).every((other) => mine.includes(other))
    }
    const urgent = this.#urgent()
    return mine.find((change) => urgent.has(change) && isDue(change)) ?? mine.find(isDue)
  }

  async #sendLeftover() {
    const session = this.#session
    const { credentials } = session
    this.#sendingLeftovers = newAbortController()
    try {
      await session.within(undefined, (scope) => credentials.use({ needsUser: credentials.isKnown, scope }, async (identity) => {
        this.#load() // time has passed, and the user may have changed
        const change = this.#nextLeftover()
        if (!change || identity !== session.credentials.current || (credentials.isGuest && credentials.mayBeNobody)) return
        if (change.item.owner === null) change.bind(identity, true)
        await this.#sender.sendLeftovers(sentWith(this.#changes, change), identity, scope, this.#firstBehind(change))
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

  /** Returns the waiting changes that may share requests. */
  #patient() {
    return this.#in('waiting').filter(({ call }) => call?.patient)
  }

  /** @param {Pending[]} changes returns those of the current user */
  #ofUser(changes) {
    const { isGuest, current } = this.#session.credentials
    const me = ownerOf(current)
    return changes.filter(({ item: { owner } }) => (owner === null ? isGuest : owner === me))
  }

  /** @param {Pending} change returns the first change that it holds up */
  #firstBehind(change) {
    return this.#in('waiting', 'stored').find((later) => change.holdsUp(later))
  }
}
