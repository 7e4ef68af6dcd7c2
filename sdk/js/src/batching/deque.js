/**
 * @template T
 * @typedef {{value: T, older?: Link<T>, newer?: Link<T>}} Link
 */

/**
 * A list that shows both ends, and removes any value in constant time.
 *
 * @template T
 */
export class Deque {
  /** @type {Map<T, Link<T>>} */
  #links = new Map()
  /** @type {Link<T> | undefined} */
  #oldest
  /** @type {Link<T> | undefined} */
  #newest

  get size() {
    return this.#links.size
  }

  get oldest() {
    return this.#oldest?.value
  }

  get newest() {
    return this.#newest?.value
  }

  /** @param {T} value */
  push(value) {
    const link = { value, older: this.#newest, newer: undefined }
    if (this.#newest) this.#newest.newer = link
    this.#newest = link
    this.#oldest ??= link
    this.#links.set(value, link)
  }

  /** @param {T} value need not be in the list */
  delete(value) {
    const link = this.#links.get(value)
    if (!link) return
    this.#links.delete(value)
    const { older, newer } = link
    if (older) older.newer = newer
    else this.#oldest = newer
    if (newer) newer.older = older
    else this.#newest = older
  }
}
