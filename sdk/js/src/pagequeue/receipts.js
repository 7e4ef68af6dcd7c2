// Tells other tabs that a change was applied. They see only that it has left the outbox, as a refused
// change does too. ../unseen.js needs the difference if the change has overtaken another one.

import * as store from '../pagestore.js'

/** @typedef {import('./pending.js').Pending} Pending */

// The item is removed at once. Only its storage event matters.
const ITEM = 'tally-applied'
// How many finished changes can still get a receipt. A tab can see the removal before the event.
const FINISHED_MAX = 200

export class Receipts {
  /** @type {Pending[]} */
  #finished = []

  /** @param {Pending[]} changes all of the queue, before those that are done leave it */
  send(changes) {
    const done = changes.filter(({ state, durable }) => state === 'done' && durable)
    if (done.length === 0) return
    this.#finished = [...this.#finished, ...done.filter(({ gone }) => gone)].slice(-FINISHED_MAX)
    const ids = done.filter(({ succeeded, gone }) => succeeded && !gone).map(({ item }) => item.id)
    const hasOvertaken = changes.some(({ isShown }) => isShown)
    if (ids.length === 0 || !hasOvertaken) return
    store.set(ITEM, ids.join(' '))
    store.remove(ITEM)
  }

  /**
   * @param {{key?: string | null, newValue?: string | null}} event of the storage
   * @param {Pending[]} changes all of the queue
   */
  receive({ key, newValue }, changes) {
    if (key !== ITEM || !newValue) return
    const ids = newValue.split(' ')
    for (const change of [...this.#finished, ...changes]) {
      if (ids.includes(change.item.id)) change.markSucceeded()
    }
  }
}
