import { inNextServer, inPage, inWorkers } from '../platform.js'
import { Dispatcher } from './dispatcher.js'
import { provesIdentity } from './proof.js'
import { Reads } from './reads.js'

/**
 * Which calls of a client can share a request. Calls gets these parts from outside, so that /tally.js
 * contains only those that it uses.
 *
 * @typedef {object} Batching
 * @property {Pick<Reads, 'read'>} [reads]
 * @property {Dispatcher} [dispatcher] limits what a server has in flight
 * @property {boolean} [bulks] changes share bulks
 * @property {boolean} [separate] each request must be made by its own call, in that call's async context
 * @property {typeof provesIdentity} [proves] if present, a call is combined only after a refusal that passes it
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
  const proves = needsContext && share !== false && !inWorkers() ? provesIdentity : undefined
  const dispatcher = inPage() || inWorkers() ? undefined : new Dispatcher(session.endpoints, fetch !== undefined)
  return {
    proves,
    separate: needsContext || inWorkers(),
    reads: shares || proves ? readsFor(session.caller, dispatcher) : undefined,
    dispatcher,
    bulks: shares && !visitor && !inNextServer(),
  }
}

/**
 * A read from inside fetch must not join a query that waits for the room which that fetch has taken.
 *
 * @param {import('../calls/caller.js').Caller} caller
 * @param {Dispatcher | undefined} dispatcher
 * @returns {Pick<Reads, 'read'>}
 */
function readsFor(caller, dispatcher) {
  const [outer, nested] = [new Reads(caller), new Reads(caller)]
  return { read: (read, identity, scope) => (dispatcher?.isNested ? nested : outer).read(read, identity, scope) }
}
