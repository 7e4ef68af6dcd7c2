// Saves and loads the queue of a page. Each change has its own item, so that tabs never
// overwrite each other's.

import * as store from '../pagestore.js'

/**
 * @typedef {import('../requests/change.js').Operation} Operation
 *
 * @typedef {object} Item
 * @property {string} id
 * @property {string[]} nodes the URLs of its client
 * @property {string | null} owner the user and the subject of the token; null for the guest that the browser will get, and '' while unknown
 * @property {boolean} [guest] the owner is a guest
 * @property {Operation[]} operations
 * @property {import('./queued.js').Poll[]} [polls] in which it votes, so that a later page shows only one answer as chosen
 * @property {boolean} single it is sent as a single change, and not as a batch
 * @property {string} key the idempotency key with which it is sent alone
 * @property {{key: string, operations: Operation[], place: number}} [batch] the request that it may have been sent in
 * @property {number} madeMs by Date.now; it orders the changes
 * @property {number} ownedMs until when only the page that made it may act on it
 * @property {boolean} [told] its call has ended with outcome_unknown
 * @property {boolean} [unsent] no request with it can have been applied
 * @property {boolean} [orderOnly] only its call may send it; the item keeps later changes behind it
 */

// The prefixes are part of the stored format. The second one is for items that only keep the order.
const CHANGE = 'tally-change '
const ORDER = 'tally-order '
const AGE_MAX_MS = 86_400_000

/** @returns {Item[]} */
export function loadAll() {
  const ours = store.names().filter((name) => name.startsWith(CHANGE) || name.startsWith(ORDER))
  return ours.flatMap((name) => load(name.slice(name.indexOf(' ') + 1)) ?? [])
}

/**
 * Returns an item. It removes one that is corrupt or too old.
 *
 * @param {string} id
 * @returns {Item | undefined}
 */
export function load(id) {
  const text = store.get(CHANGE + id) ?? store.get(ORDER + id)
  if (text === undefined) return undefined
  try {
    const item = JSON.parse(text)
    if (item.id === id && isValid(item) && Math.abs(Date.now() - item.madeMs) <= AGE_MAX_MS) return item
  } catch {
    // The item is corrupt.
  }
  remove(id)
  return undefined
}

/** @param {Item} item */
function isValid({ nodes, key, madeMs, ownedMs, operations, batch, polls = [] }) {
  const named = [...operations, ...(batch ? batch.operations : [])].every(({ group }) => typeof group === 'string')
  return named && polls.every(({ answers }) => Array.isArray(answers)) && Array.isArray(nodes) && typeof key === 'string' && Number.isFinite(madeMs + ownedMs)
}

/**
 * Reports whether only its own client may send an item, because it waits for that client's guest.
 * Clients share a guest only through a storage that works.
 *
 * @param {Item} item
 */
export function isPrivate({ id, owner }) {
  return owner === null && store.wasRefused(CHANGE + id)
}

/** @param {Item} item */
export function save(item) {
  store.set((item.orderOnly ? ORDER : CHANGE) + item.id, JSON.stringify(item))
  if (item.orderOnly) store.remove(CHANGE + item.id)
}

/** @param {string} id */
export function remove(id) {
  store.remove(CHANGE + id)
  store.remove(ORDER + id)
}
