import { inNextServer, inPage, inWorkers } from '../runtime.js'
import { Reads } from './reads.js'
import { Sharing } from './sharing.js'

/**
 * Which calls of a client can share a request. Calls gets these parts from outside, so that /tally.js
 * contains only those that it uses.
 *
 * @typedef {object} Batching
 * @property {Reads} [reads]
 * @property {Sharing} [sharing]
 * @property {boolean} [separate] each request must be made by its own call, in that call's async context
 */

/**
 * @param {import('../session.js').Session} session
 * @param {import('../../types/index.d.ts').CreateOptions} options
 * @returns {Batching}
 */
export function batchingFor(session, { guest, share, fetch }) {
  if (share !== undefined && typeof share !== 'boolean') throw new TypeError('share is true or false')
  // A server's fetch may take a tenant's token from the async context. A page or a guest is one visitor.
  const visitor = guest || inPage()
  const needsContext = fetch !== undefined && !visitor && share !== true
  const shares = share ?? !needsContext
  return {
    separate: needsContext || inWorkers(),
    reads: shares ? new Reads(session.caller) : undefined,
    sharing: shares && !visitor && !inWorkers() && !inNextServer() ? new Sharing() : undefined,
  }
}
