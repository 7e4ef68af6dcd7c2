// Changes in localStorage. Each has its own item, so that tabs never overwrite each other's.

/**
 * @typedef {import('./change.js').Operation} Operation
 *
 * @typedef {object} Stored
 * @property {string} id names the item
 * @property {string[]} nodes the URLs of its client
 * @property {string | null} owner the user and the subject of the token; null for the guest that the browser will get, and '' while unknown
 * @property {Operation[]} operations
 * @property {boolean} single it is sent as a single change, and not as a batch
 * @property {string} key the idempotency key with which it is sent alone
 * @property {{key: string, operations: Operation[], place: number}} [batch] the request that it may have been sent in
 * @property {number} madeMs by Date.now; it orders the changes
 * @property {number} ownedMs until when only the page that made it may send it
 * @property {boolean} [told] its call has ended with outcome_unknown
 */

const PREFIX = 'tally-change '

/** @returns {Stored[]} oldest first */
export function loadAll() {
  try {
    const names = Array.from({ length: localStorage.length }, (_, i) => localStorage.key(i) ?? '')
    return names.filter((name) => name.startsWith(PREFIX)).flatMap((name) => load(name.slice(PREFIX.length)) ?? []).sort((a, b) => a.madeMs - b.madeMs)
  } catch {
    return [] // there is no storage
  }
}

/**
 * @param {string} id
 * @returns {Stored | undefined}
 */
export function load(id) {
  try {
    const stored = JSON.parse(localStorage.getItem(PREFIX + id) ?? 'null')
    const valid = stored.id === id && Array.isArray(stored.nodes) && typeof stored.key === 'string' && Number.isFinite(stored.madeMs + stored.ownedMs)
    if (valid && stored.operations.every((/** @type {any} */ { group }) => typeof group === 'string')) return stored
  } catch {
    // The item is missing or corrupt.
  }
  remove(id)
  return undefined
}

/**
 * Stores a change, or removes it if that fails. An older state could be sent under a wrong key.
 *
 * @param {Stored} stored
 * @returns {boolean} whether it is stored
 */
export function save(stored) {
  try {
    localStorage.setItem(PREFIX + stored.id, JSON.stringify(stored))
    return true
  } catch {
    remove(stored.id)
    return false
  }
}

/** @param {string} id */
export function remove(id) {
  try {
    localStorage.removeItem(PREFIX + id)
  } catch {
    // There is no storage.
  }
}
