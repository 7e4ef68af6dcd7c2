// One change in the queue.
//
//   preparing   its call waits for a token or a watch
//   waiting     its call waits for its turn
//   sending     a request with it is under way
//   foreign     its call runs in another page
//   stored      it has no call, and any page of its user sends it
//   abandoned   it is never sent again, but a request with it may still arrive
//   done        it has left the queue
//
// At first only its own page sends a change, under any key and in any batch. It becomes *shared* when
// that page is left or its call is over. Then pages use only the saved key, so they need no lock.

import { TallyError } from '../errors.js'
import { isPrivileged } from '../identity/token.js'
import { inPage } from '../runtime.js'
import { isRefused } from '../transport/request.js'
import { conflict, isDesiredState, replaces } from './operations.js'
import * as outbox from './outbox.js'

/**
 * @typedef {import('../identity/credentials.js').Identity} Identity
 * @typedef {import('./outbox.js').Item} Item
 *
 * @typedef {object} Call
 * @property {import('../scope.js').Scope} scope
 * @property {boolean} patient it waits for the rate limit and joins batches; false with Tencent's names
 * @property {number} clockOffsetMs when it began
 * @property {string} [key] of the request that the program repeats with this call
 * @property {boolean} [signedOut] its user has signed out, and would not see a failure
 * @property {TallyError} [failure] why it still waits
 * @property {Identity} [identity]
 * @property {(reply: any) => void} [resolve]
 * @property {(error: unknown) => void} [reject]
 */

/** How long a change stays with its page after the time of its call. Timers of hidden tabs are late. */
export const GRACE_MS = 2000

/** @type {(identity: Identity) => string} */
export const ownerOf = ({ user, subject }) => JSON.stringify([user, subject])

/** @type {(identity: Identity) => boolean} the changes of other callers are not saved */
export const isVisitor = ({ user, headers }) => user !== undefined && !isPrivileged(headers.Authorization)

export class Pending {
  /** @type {'preparing' | 'waiting' | 'sending' | 'foreign' | 'stored' | 'abandoned' | 'done'} */
  state = 'preparing'
  /** True if its item was removed while it was shared: it has been completed, replaced or cancelled. */
  gone = false
  /** False if the outbox was full. */
  fits = true
  renewals = 0
  #saved
  #shared = false

  /**
   * @param {Item} item
   * @param {Call} [call] missing if the item was loaded
   */
  constructor(item, call) {
    this.item = item
    this.call = call
    this.#saved = !call
  }

  get shared() {
    // Its page stops treating it as its own well before another page may act on it.
    return (this.#shared ||= this.#saved && Date.now() >= this.item.ownedMs - (this.call ? GRACE_MS / 2 : 0))
  }

  /** True if it outlasts its page. */
  get durable() {
    return this.#saved && !this.item.orderOnly
  }

  /** True if it may have been applied, so that it must keep its key and its batch. */
  get inDoubt() {
    return !this.item.unsent || (this.durable && this.shared)
  }

  get isDesiredState() {
    return this.item.operations.every(isDesiredState)
  }

  get requestKey() {
    return this.item.batch?.key ?? this.item.key
  }

  /** The idempotencyKey in its errors. */
  get publicKey() {
    const { batch, key } = this.item
    return batch ? `batch:${batch.key}:${batch.place}` : key
  }

  /** @param {Pending} other */
  #isBefore({ item: other }) {
    const { item } = this
    const sameOwner = item.owner === other.owner || (item.owner === null && other.guest) || (other.owner === null && item.guest)
    return (sameOwner || item.owner === '') && byAge(item, other) < 0
  }

  /** @param {Pending} later must wait until this change has left the queue */
  holdsUp(later) {
    if (!this.#isBefore(later) || this.requestKey === (later.call?.key ?? later.requestKey)) return false
    const { operations } = this.item.batch ?? this.item
    return operations.some((a) => later.item.operations.some((b) => conflict(a, b)))
  }

  /** @param {Pending} later */
  isReplacedBy(later) {
    return later.durable && this.#isBefore(later) && this.item.operations.every((a) => later.item.operations.some((b) => replaces(b, a)))
  }

  /** Learns what other pages have done with it. */
  reload(item = this.#saved ? outbox.load(this.item.id) : undefined) {
    if (this.state === 'done') return
    if (item) this.item = item
    else if (this.#saved && (this.shared || !this.call)) this.gone = true
    if (!this.call && this.state !== 'sending') this.rest()
  }

  /** Sets the state that it has between requests. */
  rest() {
    if (this.call) this.state = 'waiting'
    else if (this.gone) this.state = 'done'
    else if (this.#saved && !this.shared) this.state = 'foreign'
    else this.state = this.durable ? 'stored' : 'abandoned'
  }

  /** @param {Partial<Item>} fields */
  update(fields, save = this.#saved) {
    Object.assign(this.item, fields)
    if (this.gone || this.state === 'done' || !this.fits || !inPage()) return
    if (!save && this.#saved) outbox.remove(this.item.id)
    this.#saved = save && (outbox.save(this.item) || this.shared)
  }

  /**
   * @param {Identity} identity that sends the change
   * @param {boolean} guest
   */
  bind(identity, guest) {
    this.reload()
    const owner = ownerOf(identity)
    const same = this.item.owner === null ? guest : this.item.owner === owner
    if (this.inDoubt && !same) throw new TallyError('aborted', 'the user has changed')
    this.update({ owner, guest }, isVisitor(identity))
    if (this.call) Object.assign(this.call, { identity, signedOut: false })
  }

  /** Records that a request with its saved key begins. */
  markSent() {
    if (this.item.unsent) this.update({ unsent: false })
  }

  /** @param {unknown} error ends the wait of its call, which may return with a new guest */
  reject(error) {
    this.state = 'preparing'
    this.call?.reject?.(error)
  }

  /** @param {unknown} [error] for its call */
  finish(error) {
    if (error) this.reject(error)
    if (this.#saved) outbox.remove(this.item.id)
    this.state = 'done'
  }

  /**
   * Decides what becomes of the change after its call has failed, and returns the call's error.
   *
   * @param {unknown} cause
   */
  callFailed(cause) {
    this.reload()
    const { scope, patient, signedOut } = /** @type {Call} */ (this.call)
    if (this.state === 'done' || !(cause instanceof TallyError)) {
      this.finish()
      return cause
    }
    const { inDoubt } = this
    const givenUp = scope.signal.aborted && !scope.timedOut
    const userChanged = signedOut || cause.reason === 'aborted'
    const wanted = inDoubt || userChanged || (this.isDesiredState && (scope.timedOut || isOutage(cause)))
    const sendLater = this.durable && patient && wanted && !givenUp
    this.call = undefined
    if (sendLater) this.update({ ownedMs: 0, told: true })
    else if (inDoubt && inPage()) this.update({ ownedMs: 0, orderOnly: true, unsent: false })
    else this.finish()
    this.reload()
    return sendLater || inDoubt ? Object.assign(TallyError.outcomeUnknown(cause, this.publicKey), { name: cause.name }) : cause
  }
}

/** @type {(a: Item, b: Item) => number} the same order in every page */
export const byAge = (a, b) => a.madeMs - b.madeMs || Number(a.id > b.id) - Number(a.id < b.id)

/** @param {TallyError} error */
function isOutage(error) {
  return !isRefused(error) && (error.reason === 'unreachable' || error.reason === 'timeout' || (error.status ?? 0) >= 500)
}
