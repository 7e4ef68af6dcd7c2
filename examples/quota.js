// Reserves and bills API calls in the same groups as quota.py: docs/using/recipes-usage.md.

/**
 * @typedef {import('../sdk/js/types/index.d.ts').Chat} Chat
 * @typedef {{id: string, customer: string, started: string, model?: string}} Call
 */

const PRICES = new Map([['small', 2], ['large', 15]])

/**
 * @param {string} kind
 * @param {Call} call
 */
function groupOf(kind, { customer, started }, monthsLater = 0) {
  // Each worker would read a time without a zone as its own local time, and could choose another month.
  if (/^\d{4}-\d\d-\d\d[T ][\d:.]+$/i.test(started)) throw new RangeError(`${started} needs a time zone, such as Z or +08:00`)
  const start = new Date(started)
  const month = new Date(Date.UTC(start.getUTCFullYear(), start.getUTCMonth() + monthsLater))
  return `${kind}:${customer}:${month.toISOString().slice(0, 7)}`
}

/**
 * Reserves tokens. It returns false if the call is over the quota, or was billed before.
 *
 * @param {Chat} service
 * @param {Call} call
 * @param {number} estimate
 * @param {string | Date} ttl
 */
export async function admit(service, call, estimate, ttl = '10m') {
  if (!(estimate >= 1)) throw new RangeError('a reservation needs at least one token')
  const group = groupOf('tokens', call)
  try {
    await service.batch([
      { op: 'require', group, user: call.id, key: 'billed', value: 0 },
      { op: 'increase', group, key: 'used', value: estimate, max: 10_000, hold: call.id, ttl },
    ])
    return true
  } catch (/** @type {any} */ error) {
    if (error.reason === 'out_of_bounds' || error.reason === 'condition_failed') return false
    throw error
  }
}

/**
 * Replaces the reservation by the real amount, and adds that to the first open invoice.
 *
 * @param {Chat} service
 * @param {Call} call
 * @param {number} used
 * @returns {Promise<void>}
 */
export async function bill(service, call, used, monthsLater = 0) {
  const { id, model = 'small' } = call
  const price = PRICES.get(model)
  if (!(used >= 0) || price === undefined) throw new RangeError('a bill needs at least 0 tokens, and a known model')
  const quota = groupOf('tokens', call)
  const usage = groupOf('usage', call, monthsLater)
  try {
    await service.batch([
      { op: 'releaseHold', group: quota, hold: id },
      { op: 'increase', group: quota, key: 'used', value: used, ttlIfNone: '2400h' },
      { op: 'increase', group: quota, key: 'billed', value: 0, ttlIfNone: '2400h' },
      { op: 'contribute', group: quota, key: 'billed', user: id, ttl: '168h' },
      { op: 'require', group: usage, key: 'closed', value: 0 },
      // Creates the counter, so that closing needs no memory.
      { op: 'set', group: usage, key: 'closed', value: 0, keep: 'highest' },
      { op: 'increaseContribution', group: usage, key: 'tokens', user: model, value: used },
      { op: 'increaseContribution', group: usage, key: 'micros', user: model, value: used * price },
    ], { once: { id, group: groupOf('usage', call) } })
  } catch (/** @type {any} */ error) {
    if (error.reason === 'condition_failed') return bill(service, call, used, monthsLater + 1)
    if (error.reason !== 'already_applied') throw error
  }
}
