// Delivers gifts to the backend. Each tap is saved in the browser until the backend has answered,
// so that it survives a stall, a reload and a closed tab. Its ID makes every further attempt safe.

import { InputError } from './notices.js'

const RETRY_MS = 1000
// Nobody expects to pay for a tap much later. This must be less than the ttl of the backend's `once`.
const AGE_MAX_MS = 600_000

/** @typedef {{id: string, stream: string, gift: string, time: number}} Order */

/**
 * Sends the saved gifts of a user, and returns the function that adds another. Gifts go out one
 * after the other, so that a stall does not use up the browser's connections to the backend.
 *
 * @param {object} options
 * @param {string} options.user
 * @param {() => number} options.now the backend's time, in Unix milliseconds
 * @param {(order: Order) => Promise<unknown>} options.send
 * @param {(gifts: string[]) => void} options.waiting is told which gifts have no answer yet
 * @param {(error: unknown) => void} options.failed is told of a refusal, or that a gift was given up
 * @returns {(stream: string, gift: string) => void}
 */
export function deliverGifts({ user, now, send, waiting, failed }) {
  // Each order has its own item, so that tabs do not overwrite each other's.
  const prefix = `gift ${JSON.stringify(user)} `
  /** @type {Order[]} */
  const orders = Object.entries(localStorage).filter(([name]) => name.startsWith(prefix)).map(([, text]) => JSON.parse(text))
  orders.sort((a, b) => a.time - b.time)
  const report = () => waiting(orders.map(({ gift }) => gift))

  async function deliverAll() {
    while (orders.length > 0) {
      await deliver(orders[0]).catch(failed)
      localStorage.removeItem(prefix + orders[0].id)
      orders.shift()
      report()
    }
  }

  /** @param {Order} order */
  async function deliver(order) {
    while (now() - order.time < AGE_MAX_MS) {
      try {
        return await send(order)
      } catch (error) {
        if (error instanceof InputError) throw error // the backend has refused it
      }
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
    }
    throw new Error(`the backend has not confirmed the gift ${order.id}`)
  }

  report()
  void deliverAll()
  return (stream, gift) => {
    const order = { id: crypto.randomUUID(), stream, gift, time: now() }
    localStorage.setItem(prefix + order.id, JSON.stringify(order))
    orders.push(order)
    report()
    if (orders.length === 1) void deliverAll()
  }
}
