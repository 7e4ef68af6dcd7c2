// Chooses the changes that share a request.

import { sameCounter } from './operations.js'

/** @typedef {import('./pending.js').Pending} Pending */

/** @type {(queue: Pending[], change: Pending, batch?: Pending[]) => boolean} a batch keeps the order of its own changes */
export function isHeldUp(queue, change, batch = []) {
  return queue.some((earlier) => earlier.state !== 'done' && earlier.holdsUp(change) && !batch.includes(earlier))
}

/** @type {(queue: Pending[], change: Pending) => Pending[]} returns the changes of its request */
export function sentWith(queue, change) {
  return queue.filter(({ state, requestKey }) => state !== 'done' && requestKey === change.requestKey)
}

/**
 * Returns the changes of the next request, in the order of their calls.
 *
 * @param {Pending[]} queue
 * @param {Pending[]} waiting the changes to choose from
 * @param {number} size the most changes of a new batch
 * @param {(change: Pending, batch: Pending[]) => boolean} [belongs] whether a change should join the others
 */
export function nextRequest(queue, waiting, size, belongs = () => true) {
  /** @type {Pending[]} */
  const batch = []
  for (const change of waiting) {
    if ((batch.length > 0 && !belongs(change, batch)) || isHeldUp(queue, change, batch)) continue
    const [first = change] = batch
    const joins = change.canJoin && change.call?.identity === first.call?.identity
    if (!joins) return batch.length > 0 ? batch : sentWith(queue, change)
    batch.push(change)
    if (batch.length >= size) break
  }
  return batch
}

/**
 * Returns the requests that a page makes at once when it is left. It may not be there to split a
 * batch that is refused, so it combines no more than the rate limit demands.
 *
 * @param {Pending[]} queue
 * @param {Pending[]} waiting
 * @param {number} size the most changes of a new batch
 * @param {number} room how many requests there should be at most
 */
export function lastRequests(queue, waiting, size, room) {
  /** @type {(change: Pending, batch: Pending[]) => boolean} */
  const mustJoin = (change, batch) => batch.some((earlier) => earlier.holdsUp(change))
  /** @type {typeof mustJoin} A rule's max counts such changes together, so their batches stay small. */
  const isAlike = (change, batch) => mustJoin(change, batch) || (batch.length < size / 2 && sameCounter(change.item.operations[0], batch[0].item.operations[0]))

  /** @type {(belongs: typeof mustJoin | undefined, most: number) => Pending[][] | undefined} */
  function pack(belongs, most) {
    const requests = []
    for (let rest = waiting; requests.length <= most;) {
      const request = nextRequest(queue, rest, size, belongs)
      if (request.length === 0) return requests
      requests.push(request)
      rest = rest.filter((change) => !request.includes(change))
    }
    return undefined
  }
  return pack(mustJoin, room) ?? pack(isAlike, room) ?? pack(undefined, Infinity) ?? []
}
