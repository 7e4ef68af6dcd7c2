// The part of the queue's increases that a shown value does not have yet.
//
// A value does not say which increases it has, and can arrive before their responses. So each rise
// is credited to the increases that were sent. If it was somebody else's, the sum is too low until
// the user's own rise arrives. That is better than showing a click twice.

import { ZERO } from './int64.js'

/** @typedef {import('./pagequeue/queued.js').Change} Change */

// How long the stream gets to bring an increase that has left the queue. Then a read decides.
const STREAM_MS = 1000

export class Unseen {
  /** @type {Map<Change, bigint>} what the value lacks of each change */
  #rests = new Map()
  /** @type {Change[]} */
  #queued = []
  /** @type {bigint | undefined} */
  #value
  /** When the value first arrived, by Date.now. */
  #valueMs = -Infinity
  #amountOf
  #read
  #changed

  /**
   * @param {(change: Change) => bigint} amountOf
   * @param {() => Promise<void>} read passes a current value to takeValue, if it can
   * @param {() => void} changed called when the sum has changed, except by takeValue
   */
  constructor(amountOf, read, changed) {
    this.#amountOf = amountOf
    this.#read = read
    this.#changed = changed
  }

  get sum() {
    return [...this.#rests.values()].reduce((sum, rest) => sum + rest, ZERO)
  }

  /** @param {Change[]} changes all that the queue has now */
  takeQueue(changes) {
    const { sum } = this
    const current = new Set(changes)
    const left = this.#queued.filter((change) => !current.has(change))
    this.#revokeCredits()
    this.#queued = changes.filter(this.#amountOf)
    for (const change of this.#queued) {
      const { unsent, madeMs } = change.item
      if (!unsent && this.#rests.has(change)) continue
      // The value can arrive before the page knows its user, and have what an earlier page has sent.
      const mayBeIncluded = !unsent && madeMs < this.#valueMs
      this.#rests.set(change, mayBeIncluded ? ZERO : this.#amountOf(change))
    }
    this.#drop(left.filter((change) => change.item.unsent || !this.#lacks(change)))
    if (left.some(this.#lacks)) setTimeout(() => this.#settle(left), STREAM_MS)
    if (this.sum !== sum) this.#changed()
  }

  /** @param {bigint} value if it is the first, it is taken to have all increases that were sent */
  takeValue(value) {
    if (this.#value !== undefined) this.#credit(value - this.#value)
    else for (const change of this.#rests.keys()) if (!change.item.unsent) this.#rests.set(change, ZERO)
    if (value !== this.#value) this.#valueMs = Date.now()
    this.#value = value
  }

  /** @param {bigint} rise */
  #credit(rise) {
    for (const [change, rest] of this.#rests) {
      if (change.item.unsent) continue
      const credit = overlap(rest, rise)
      this.#rests.set(change, rest - credit)
      rise -= credit
    }
  }

  /** A change whose request was refused has not caused its rise. Another one that was sent may have. */
  #revokeCredits() {
    for (const [change, rest] of this.#rests) {
      if (!change.item.unsent) continue
      const amount = this.#amountOf(change)
      this.#rests.set(change, amount)
      if (rest !== amount) this.#credit(amount - rest)
    }
  }

  /** Makes no more reads. */
  close() {
    this.#rests.clear()
  }

  #lacks = (/** @type {Change} */ change) => this.#value !== undefined && Boolean(this.#rests.get(change))

  /** @param {Change[]} changes may have been refused, or be hidden by the changes of others */
  async #settle(changes) {
    if (changes.some(this.#lacks)) await this.#read()
    const { sum } = this
    const applied = changes.filter((change) => change.succeeded)
    const rises = applied.map((change) => this.#rests.get(change) ?? ZERO)
    this.#drop(changes)
    for (const rise of rises) this.#takeBack(rise)
    if (this.sum !== sum) this.#changed()
  }

  /** @param {bigint} rise of an applied change, which was credited to the changes that it has overtaken */
  #takeBack(rise) {
    // The newest were credited last. The value may have had the older ones before this rise.
    for (const [change, rest] of [...this.#rests].reverse()) {
      const credit = overlap(this.#amountOf(change) - rest, rise)
      this.#rests.set(change, rest + credit)
      rise -= credit
    }
  }

  /** @param {Change[]} changes one that has not succeeded passes its credit on to those that stay */
  #drop(changes) {
    const failed = changes.filter((change) => !change.succeeded && this.#rests.has(change))
    const credits = failed.map((change) => this.#amountOf(change) - (this.#rests.get(change) ?? ZERO))
    for (const change of changes) this.#rests.delete(change)
    for (const credit of credits) this.#credit(credit)
  }
}

/** @type {(a: bigint, b: bigint) => bigint} returns the one that is nearer to 0, or 0 if their signs differ */
function overlap(a, b) {
  if (a * b <= 0) return ZERO
  return a * a < b * b ? a : b
}
