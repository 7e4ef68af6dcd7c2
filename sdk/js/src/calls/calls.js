import { checkIdempotencyKey, checkOptions } from '../parameters.js'
import { inNextServer, inPage, inWorkers } from '../runtime.js'
import { batchRequest, byCaller, decodeResult } from './change.js'
import { changeOnce, onceOf } from './once.js'
import { Outbox } from './outbox.js'
import { ChangeQueue } from './queue.js'
import { Reads } from './reads.js'
import { Sharing } from './sharing.js'
import { encodeCall } from './short.js'

/**
 * @typedef {import('../../types/index.d.ts').CallOptions} CallOptions
 * @typedef {import('../../types/index.d.ts').ChangeOptions} ChangeOptions
 * @typedef {import('../identity/credentials.js').Identity} Identity
 * @typedef {import('../transport/request.js').Request} Request
 * @typedef {import('./change.js').Operation} Operation
 */

/** How calls are made: with a time limit, a current token, and few requests. */
export class Calls {
  #reads
  #queue
  #outbox
  #sharing

  /**
   * @param {import('../session.js').Session} session
   * @param {import('../subscribe/following.js').Following} following
   * @param {boolean} guest the client has the option guest
   * @param {boolean} [share] the option share
   */
  constructor(session, following, guest, share = true) {
    if (typeof share !== 'boolean') throw new TypeError('share is true or false')
    this.session = session
    this.following = following
    this.#reads = share ? new Reads(session.caller) : undefined
    // The changes of a page or a guest wait in the queue instead.
    this.#sharing = share && !guest && !inPage() && !inWorkers() && !inNextServer() ? new Sharing() : undefined
    this.#queue = new ChangeQueue(session.caller, guest || inPage())
    this.#outbox = new Outbox(session)
  }

  /**
   * @param {Request} request
   * @param {CallOptions | undefined} options
   */
  async call(request, options) {
    return this.#run(options, (identity, scope) => this.session.caller.call(request, identity, scope))
  }

  /**
   * Reads something, from any node.
   *
   * @param {string} path
   * @param {(reply: any) => boolean} accepts
   * @param {CallOptions | undefined} options
   */
  async read(path, accepts, options) {
    return this.call({ method: 'GET', path, mutates: false, patient: true, accepts }, options)
  }

  /**
   * Reads a list, page after page. The options are for each page.
   *
   * @param {string} path with a query
   * @param {(reply: any) => boolean} accepts
   * @param {CallOptions | undefined} options
   */
  async *pages(path, accepts, options) {
    for (let cursor = ''; ;) {
      const reply = await this.read(`${path}&limit=1000${cursor}`, accepts, options)
      yield reply
      if (reply.next === undefined) return
      cursor = `&cursor=${encodeURIComponent(reply.next)}`
    }
  }

  /**
   * Makes a read that can share a query with others.
   *
   * @param {CallOptions | undefined} options
   * @param {(identity: Identity) => import('./reads.js').Read} read
   */
  async combine(options, read) {
    return this.#run(options, (identity, scope) => this.#reads?.read(read(identity), identity, scope) ?? this.session.caller.call(read(identity).request, identity, scope))
  }

  /**
   * Makes a change that needs no idempotency key, because repeating it does no harm.
   *
   * @param {Omit<Request, 'mutates'>} request
   * @param {CallOptions | undefined} options
   */
  async repeatable(request, options) {
    return this.call({ ...request, mutates: true, repeatable: true }, checkOptions(options))
  }

  /**
   * Makes a change with a short name, and returns its plain result. By default it sends a batch,
   * because no path can have every key and user.
   *
   * @param {{op: string, group: string, key?: string, value?: import('../../types/index.d.ts').Int64, hold?: string} & ChangeOptions} options
   * @param {(operations: Operation[]) => Request} [requestOf]
   */
  async changeShort(options, requestOf = batchRequest) {
    const { signal, timeout, idempotencyKey, once: _, ...call } = options
    const { operation, plain } = encodeCall(call, 0)
    const [result] = await this.change([operation], requestOf, { signal, timeout, idempotencyKey, ...onceOf(options), patient: true })
    return plain(result)
  }

  /**
   * Makes a change once its groups are watched, so that the client receives the events of its own
   * change.
   *
   * @param {Operation[]} given
   * @param {(operations: Operation[]) => Request} requestOf
   * @param {Omit<ChangeOptions, 'once'> & {once?: import('./once.js').Once, patient?: boolean}} options patient waits if the user is over the rate limit
   * @returns {Promise<any[]>} the result of each operation
   */
  async change(given, requestOf, { once, ...options }) {
    if (once) return changeOnce(once, given, (operations, asBatch) => this.change(operations, asBatch, options))
    const { signal, timeout, idempotencyKey, patient } = options
    const { session } = this
    session.requireReady(idempotencyKey)
    if (idempotencyKey !== undefined) checkIdempotencyKey(idempotencyKey)
    /** @type {Operation[]} a copy, because the caller may change its own */
    const copy = JSON.parse(JSON.stringify(given))
    const reply = await session.within({ signal, timeout }, (scope) => {
      // A program that has its own key repeats the call itself.
      const entry = idempotencyKey === undefined ? this.#outbox.add(copy, requestOf !== batchRequest, scope) : undefined
      const sent = session.credentials.use({ needsUser: true, scope, idempotencyKey }, async (identity) => {
        const operations = byCaller(copy, identity.user)
        entry?.bind(identity, session.credentials.isGuest)
        await this.following.watchFirst([...new Set(operations.map(({ group }) => group))], scope)
        await this.#outbox.sendEarlier(operations, scope, entry)
        const request = requestOf(operations)
        // The nodes may know the caller's key from a request that was no batch, and a bulk has only batches.
        const alone = entry || (idempotencyKey !== undefined && request.asBatch)
        const share = alone ? undefined : this.#sharing?.sender(request.asBatch?.() ?? request)
        const change = { operations, request: { ...request, journal: entry, share }, identity, scope, entry }
        if (idempotencyKey !== undefined) return this.#queue.repeat(change, idempotencyKey)
        return patient ? this.#queue.send(change) : session.caller.call(change.request, identity, scope)
      })
      return entry ? this.#outbox.settle(entry, sent, scope) : sent
    })
    return (reply.results ?? [reply]).map(decodeResult)
  }

  /**
   * Runs a call that needs no guest.
   *
   * @param {CallOptions | undefined} options
   * @param {(identity: Identity, scope: import('../scope.js').Scope) => Promise<any>} call
   */
  async #run(options, call) {
    const { session } = this
    session.requireReady()
    return session.within(options, (scope) => session.credentials.use({ needsUser: false, scope }, (identity) => call(identity, scope)))
  }
}
