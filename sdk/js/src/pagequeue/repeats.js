// Calls that a program repeats with the idempotencyKey of an error. The queue may have put their
// change into a batch, or given it another key since.

import { TallyError } from '../errors.js'
import { batchRequest, byCaller } from '../requests/change.js'
import { ownerOf } from './pending.js'
import { culpritOf, isKeyTaken } from './sender.js'

// How many changes with an unknown outcome are remembered: those of 1,000 full batches.
const CHANGES_MAX = 20_000
const BATCH_KEY = /^batch:[0-9a-f-]{36}:[0-9]+$/

export class Repeats {
  #caller
  /** @type {Map<string, import('./pending.js').Pending>} by the key in their error */
  #changes = new Map()

  /** @param {import('../calls/caller.js').Caller} caller */
  constructor(caller) {
    this.#caller = caller
  }

  /** @param {import('./pending.js').Pending} change whose outcome is unknown */
  remember(change) {
    this.#changes.set(change.publicKey, change)
    const [oldest] = this.#changes.keys()
    if (this.#changes.size > CHANGES_MAX) this.#changes.delete(oldest)
  }

  /** @param {string} idempotencyKey */
  requestKey(idempotencyKey) {
    return this.#changes.get(idempotencyKey)?.requestKey ?? idempotencyKey
  }

  /**
   * @param {string} idempotencyKey
   * @param {import('../requests/change.js').Operation[]} operations
   * @param {import('../transport/request.js').Request} request makes the change alone
   * @param {import('../identity/credentials.js').Identity} identity
   * @param {import('../scope.js').Scope} scope
   */
  async send(idempotencyKey, operations, request, identity, scope) {
    const forgotten = (/** @type {string} */ why) => TallyError.forgotten(new TallyError('idempotency_key_expired', why), idempotencyKey)
    const change = this.#changes.get(idempotencyKey)
    // A key belongs to its user. For another user, the nodes would apply the whole batch again.
    if (!change || ![null, ownerOf(identity)].includes(change.item.owner)) {
      if (BATCH_KEY.test(idempotencyKey)) throw forgotten('only the client and the user that have sent a batch can repeat it')
      return this.#caller.call(request, identity, scope, idempotencyKey)
    }
    change.reload()
    const { batch, key, unsent } = change.item
    if (change.gone && unsent && change.isDesiredState) throw forgotten('a later click may have replaced this one')
    if (BATCH_KEY.test(idempotencyKey) && JSON.stringify(operations) !== JSON.stringify(byCaller(change.item.operations, identity.user))) {
      throw TallyError.refused('idempotency_key_reused', 'this idempotencyKey belongs to another change; repeat the call with the same parameters')
    }

    /** @type {(request: import('../transport/request.js').Request, key: string) => Promise<any>} */
    const call = (request, key) => this.#caller.call(request, identity, scope, key).catch((error) => {
      if (isKeyTaken(error) && change.cancelledKey === key) throw error.cause
      throw error.definite === false ? Object.assign(error, { idempotencyKey }) : error
    })
    change.markSent()
    if (!batch) return call(request, key)
    try {
      const { revision, results } = await call(batchRequest(batch.operations), batch.key)
      return { revision, results: [results[batch.place]] }
    } catch (error) {
      if (!(error instanceof TallyError) || !error.definite) throw error
      if (culpritOf(batch.operations, error) === batch.place) throw error.at(0)
      if (change.durable) return call(request, key) // as the queue does
      throw new TallyError('aborted', 'the batch that had this change was refused, so nothing was changed; make the call again, without idempotencyKey', { cause: error })
    }
  }
}
