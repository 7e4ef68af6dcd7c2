import { monotonicMs } from '../platform.js'

// A socket is clogged if a request has waited so long, behind so many characters. The wait alone shows
// only a slow node, and the characters alone only a busy group.
const WAIT_MS = 1000
const BACKLOG_LENGTH = 16_384
// It is clear again once another backlog takes longer than this to arrive.
const CLEAR_MS = 10_000

/** @typedef {{atMs: number, length: number}} Mark a moment, and how much had arrived by then */

/** Notices when responses wait behind the messages of subscriptions, as on a weak link. */
export class ClogDetector {
  #length = 0
  /** @type {Mark} the end of the last backlog */
  #backlog = { atMs: -Infinity, length: 0 }

  get isClogged() {
    return monotonicMs() - this.#backlog.atMs < CLEAR_MS
  }

  /** @returns {Mark} */
  mark() {
    return { atMs: monotonicMs(), length: this.#length }
  }

  /**
   * @param {number} length of a subscription's message
   * @param {Mark} [sent] of the oldest request that waits
   */
  received(length, sent) {
    this.#length += length
    const late = sent && monotonicMs() - sent.atMs >= WAIT_MS ? sent : undefined
    const since = this.isClogged ? this.#backlog : late
    if (since && this.#length - since.length >= BACKLOG_LENGTH) this.#backlog = this.mark()
  }
}
