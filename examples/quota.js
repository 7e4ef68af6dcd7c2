// Bills API calls in the same groups as quota.py: docs/using/recipes.md#usage-and-invoices.

/**
 * @typedef {import('../sdk/js/types/index.d.ts').Chat} Chat
 * @typedef {{id: string, customer: string, started: string, model?: string}} Call
 */

const PRICES = new Map([['small', 2], ['large', 15]])

/** @param {Call} call */
function groupOf({ customer, started }, monthsLater = 0) {
  // Each worker would read a time without a zone as its own local time, and could choose another month.
  if (/^\d{4}-\d\d-\d\d[T ][\d:.]+$/i.test(started)) throw new RangeError(`${started} needs a time zone, such as Z or +08:00`)
  const start = new Date(started)
  const month = new Date(Date.UTC(start.getUTCFullYear(), start.getUTCMonth() + monthsLater))
  return `usage:${customer}:${month.toISOString().slice(0, 7)}`
}

/**
 * Adds a call to the first open invoice, unless it was billed before.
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
  const usage = groupOf(call, monthsLater)
  try {
    await service.batch([
      // Opens a new month, but never one that was closed.
      { op: 'set', group: usage, key: 'open', value: 1, keep: 'lowest' },
      { op: 'require', group: usage, key: 'open', value: 1 },
      { op: 'increaseContribution', group: usage, key: 'tokens', user: model, value: used },
      { op: 'increaseContribution', group: usage, key: 'micros', user: model, value: used * price },
    ], { once: { id, group: groupOf(call) } })
  } catch (/** @type {any} */ error) {
    if (error.reason === 'condition_failed') return bill(service, call, used, monthsLater + 1)
    if (error.reason !== 'already_applied') throw error
  }
}
