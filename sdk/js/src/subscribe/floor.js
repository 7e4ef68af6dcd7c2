import { monotonicMs } from '../platform.js'

// After this time, the cluster itself has gone back: its data was replaced by an older copy.
const BEHIND_MAX_MS = 15_000

/** Keeps values from going back when a node or a cache is behind. */
export class Floor {
  #revision = 0
  /** @type {number | undefined} since when all replies were older, by monotonicMs */
  #behindMs

  /**
   * Reports whether a reply with this revision may be shown, and records it if so.
   *
   * @param {number} revision
   */
  admit(revision) {
    if (revision < this.#revision && monotonicMs() - (this.#behindMs ??= monotonicMs()) < BEHIND_MAX_MS) return false
    this.#revision = revision
    this.#behindMs = undefined
    return true
  }
}
