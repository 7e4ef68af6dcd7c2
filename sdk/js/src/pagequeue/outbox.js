// Saves and loads the queue of a page. Each change has its own item in localStorage, so that tabs
// never overwrite each other's.

import { outboxStorage } from '../platform.js'

/**
 * @typedef {import('../requests/change.js').Operation} Operation
 *
 * @typedef {object} Item
 * @property {string} id
 * @property {string[]} nodes the URLs of its client
 * @property {string | null} owner the user and the subject of the token; null for the guest that the browser will get, and '' while unknown
 * @property {boolean} [guest] the owner is a guest
 * @property {Operation[]} operations
 * @property {boolean} single it is sent as a single change, and not as a batch
 * @property {string} key the idempotency key with which it is sent alone
 * @property {{key: string, operations: Operation[], place: number}} [batch] the request that it may have been sent in
 * @property {number} madeMs by Date.now; it orders the changes
 * @property {number} ownedMs until when only the page that made it may act on it
 * @property {boolean} [told] its call has ended with outcome_unknown
 * @property {boolean} [unsent] no request with it can have been applied; items of 0.12.0 never say so
 * @property {boolean} [orderOnly] only its call may send it; the item keeps later changes behind it
 */

// Pages of 0.12.0 send every item with the first prefix.
const CHANGE = 'tally-change '
const ORDER = 'tally-order '
const AGE_MAX_MS = 86_400_000

/** @returns {Item[]} */
export function loadAll() {
  try {
    const names = Array.from({ length: outboxStorage().length }, (_, i) => outboxStorage().key(i) ?? '')
    const ours = names.filter((name) => name.startsWith(CHANGE) || name.startsWith(ORDER))
    return ours.flatMap((name) => load(name.slice(name.indexOf(' ') + 1)) ?? [])
  } catch {
    return [] // there is no storage
  }
}

/**
 * Returns an item. It removes one that is corrupt or too old.
 *
 * @param {string} id
 * @returns {Item | undefined}
 */
export function load(id) {
  try {
    const text = outboxStorage().getItem(CHANGE + id) ?? outboxStorage().getItem(ORDER + id)
    if (text === null) return undefined
    const item = JSON.parse(text)
    if (item.id === id && isValid(item) && Math.abs(Date.now() - item.madeMs) <= AGE_MAX_MS) return item
  } catch {
    // The item is corrupt, or there is no storage.
  }
  remove(id)
  return undefined
}

/** @param {Item} item */
function isValid({ nodes, key, madeMs, ownedMs, operations, batch }) {
  const named = [...operations, ...(batch ? batch.operations : [])].every(({ group }) => typeof group === 'string')
  return named && Array.isArray(nodes) && typeof key === 'string' && Number.isFinite(madeMs + ownedMs)
}

/**
 * Saves an item, or removes it if that fails. An older state could be sent under a wrong key.
 *
 * @param {Item} item
 * @returns {boolean} whether it is saved
 */
export function save(item) {
  try {
    outboxStorage().setItem((item.orderOnly ? ORDER : CHANGE) + item.id, JSON.stringify(item))
    if (item.orderOnly) outboxStorage().removeItem(CHANGE + item.id)
    return true
  } catch {
    remove(item.id)
    return false
  }
}

/** @param {string} id */
export function remove(id) {
  try {
    outboxStorage().removeItem(CHANGE + id)
    outboxStorage().removeItem(ORDER + id)
  } catch {
    // There is no storage.
  }
}
