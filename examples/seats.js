// Reserves and sells seats with the same counters as seats/shop.go: docs/using/holds.md.

/**
 * @typedef {import('../sdk/js/types/index.d.ts').Chat} Chat
 * @typedef {Parameters<Chat['batch']>[0][number]} Operation
 * @typedef {{show: string, order: string, seats: number}} Order
 */

/** @param {number} seats */
function checkSeats(seats) {
  if (!Number.isInteger(seats) || seats < 1) throw new RangeError('an order needs at least one seat')
}

/** @param {{reason?: string}} error */
function ignoreRepeat(error) {
  if (error.reason !== 'already_applied' && error.reason !== 'condition_failed') throw error
}

/** @type {(group: string, user: string) => Operation} */
const undecided = (group, user) => ({ op: 'require', group, user, counters: { paid: 0, refunded: 0 } })

/**
 * Holds seats for the checkout. An order can reserve only once.
 *
 * @param {Chat} service
 * @param {Order} order
 * @param {string | Date} ttl
 */
export async function reserve(service, { show, order, seats }, ttl = '10m') {
  checkSeats(seats)
  try {
    await service.batch([
      undecided(show, order),
      { op: 'require', group: show, key: 'stopped', value: 0 },
      { op: 'decrease', group: show, key: 'seats', value: seats, min: 0, hold: order, ttl },
    ], { once: `reserve:${order}` })
  } catch (/** @type {any} */ error) {
    if (error.reason === 'out_of_bounds') return 'sold out'
    if (error.key === 'stopped') return 'stopped'
    ignoreRepeat(error)
  }
  return stateOf(service, { show, order })
}

/**
 * Books a payment. If the order cannot have its seats, it is refunded.
 *
 * @param {Chat} service
 * @param {Order} order
 */
export async function paid(service, { show, order, seats }) {
  checkSeats(seats)
  /** @type {(key: string, ...operations: Operation[]) => Promise<unknown>} */
  const decide = (key, ...operations) => service.batch([
    undecided(show, order),
    { op: 'releaseHold', group: show, hold: order },
    { op: 'contribute', group: show, key, user: order, value: seats },
    ...operations,
  ])
  try {
    await decide('paid',
      { op: 'require', group: show, key: 'stopped', value: 0 },
      { op: 'decrease', group: show, key: 'seats', value: seats, min: 0 })
  } catch (/** @type {any} */ error) {
    if (error.reason === 'out_of_bounds' || error.key === 'stopped') await decide('refunded').catch(ignoreRepeat)
    else ignoreRepeat(error)
  }
  return stateOf(service, { show, order })
}

/**
 * Reads the contributions and the hold of an order at one revision.
 *
 * @param {Chat} service
 * @param {{show: string, order: string}} order
 */
export async function stateOf(service, { show, order }) {
  const { results } = await service.query([{ group: show, user: order }, { group: show, hold: order }])
  for (const { error } of results) if (error && error.reason !== 'hold_not_found') throw error
  const [{ contributions }, { holds }] = results
  return ['paid', 'refunded'].find((key) => Number(contributions?.[key]?.value) > 0) ?? (holds ? 'held' : 'none')
}
