/**
 * A list that shows both ends, and removes any value in constant time. The values have the links.
 *
 * @template {{older?: T, newer?: T}} T
 */
export class Deque {
  size = 0
  /** @type {T | undefined} */
  oldest
  /** @type {T | undefined} */
  newest

  /** @param {T} value */
  push(value) {
    value.older = this.newest
    if (this.newest) this.newest.newer = value
    this.newest = value
    this.oldest ??= value
    this.size++
  }

  /** @param {T} value need not be in the list */
  delete(value) {
    const { older, newer } = value
    if (!older && value !== this.oldest) return
    if (older) older.newer = newer
    else this.oldest = newer
    if (newer) newer.older = older
    else this.newest = older
    // Otherwise one value in the garbage collector's old generation would keep all later ones alive.
    value.older = value.newer = undefined
    this.size--
  }
}
