import { TallyError } from '../errors.js'
import { CLICK } from '../names.js'
import { checkIdempotencyKey, checkOptions } from '../parameters.js'
import { inPage, mayResend } from '../platform.js'
import { copyJSON } from '../portable.js'
import { Scope } from '../scope.js'
import { batchRequest, byCaller, decodeResult } from '../requests/change.js'
import { changeOnce, onceOf } from '../requests/once.js'
import { ChangeQueue } from '../pagequeue/queue.js'
import { Repeats } from '../pagequeue/repeats.js'
import { Sender } from '../pagequeue/sender.js'
import { encodeCall } from '../requests/short.js'

/**
 * @typedef {import('../../types/index.d.ts').CallOptions} CallOptions
 * @typedef {import('../../types/index.d.ts').ChangeOptions} ChangeOptions
 * @typedef {import('../identity/credentials.js').Identity} Identity
 * @typedef {import('../transport/request.js').Request} Request
 * @typedef {import('../requests/change.js').Operation} Operation
 *
 * @typedef {object} Change
 * @property {Operation[]} operations
 * @property {(operations: Operation[]) => Request} requestOf
 * @property {import('../scope.js').Scope} scope
 * @property {boolean} patient it waits if the user is over the rate limit
 * @property {boolean} hasSignal
 * @property {string} [idempotencyKey]
 */

/** How calls are made: with a time limit, a current token, and few requests. */
export class Calls {
  #reads
  #queue
  #sender
  #repeats
  #bulks
  #proves
  #guest
  #advice
  /** True if each request must be made by its own call, in that call's async context. */
  #separate
  /** @type {Identity | undefined} the last caller that was over the rate limit */
  #limited

  /**
   * @param {import('../session.js').Session} session
   * @param {import('../subscribe/following.js').Following} following
   * @param {boolean} guest the client has the option guest
   * @param {import('../batching/batching.js').Batching} batching
   * @param {typeof import('../requests/advice.js').advice} [advice] missing in /tally.js, whose calls are its own
   */
  constructor(session, following, guest, { reads, dispatcher, bulks, proves, separate = false }, advice) {
    if (dispatcher) session.caller.limitBy(dispatcher)
    this.session = session
    this.following = following
    this.#guest = guest
    this.#advice = advice
    this.#separate = separate
    this.#reads = reads
    this.#bulks = bulks
    this.#proves = proves
    this.#sender = new Sender(session)
    this.#queue = new ChangeQueue(session, this.#sender)
    this.#repeats = new Repeats(session.caller)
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
   * @param {(identity: Identity) => import('../batching/reads.js').Read} read
   */
  async combine(options, read) {
    return this.#run(options, (identity, scope) => this.#readCombined(read(identity), identity, scope))
  }

  /**
   * @param {import('../batching/reads.js').Read} read
   * @param {Identity} identity
   * @param {import('../scope.js').Scope} scope
   */
  #readCombined(read, identity, scope) {
    const reads = this.#reads
    if (!reads) return this.session.caller.call(read.request, identity, scope)
    if (!this.#proves) return reads.read(read, identity, scope)
    return this.#callUntilLimited({ ...read.request }, identity, scope, () => reads.read(read, identity, scope))
  }

  /**
   * Makes a call alone. At the rate limit it continues with combine, if it may share a request.
   *
   * @param {Request} request is changed
   * @param {Identity} identity
   * @param {import('../scope.js').Scope} scope
   * @param {(refusal: TallyError) => Promise<any>} combine
   */
  #callUntilLimited(request, identity, scope, combine) {
    request.patient = true
    request.handOver = async (refusal) => (this.#proves ? await this.#proves(refusal, identity) : !this.#separate) && combine(refusal)
    return this.session.caller.call(request, identity, scope)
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
   * @param {{op: string, group: string, key?: string, value?: import('../../types/index.d.ts').Int64, hold?: string}} call
   * @param {ChangeOptions} [options]
   * @param {(operations: Operation[]) => Request} [requestOf]
   */
  async changeShort(call, options, requestOf = batchRequest) {
    const { signal, timeout, idempotencyKey, once: _, ...fields } = checkOptions(options)
    Object.assign(fields, call)
    this.#advice?.checkFields(fields)
    const { operation, plain } = encodeCall(fields, 0)
    const [result] = await this.change([operation], requestOf, { signal, timeout, idempotencyKey, once: onceOf(options).once, patient: true, click: CLICK in fields })
    return plain(result)
  }

  /**
   * Makes a change once its groups are watched, so that the client receives the events of its own
   * change. It can also throw at once, so call it from an async function.
   *
   * @param {Operation[]} given
   * @param {(operations: Operation[]) => Request} requestOf
   * @param {Omit<ChangeOptions, 'once'> & {once?: import('../requests/once.js').Once, patient?: boolean, click?: boolean}} options patient waits if the user is over the rate limit
   * @returns {Promise<any[]>} the result of each operation
   */
  change(given, requestOf, { signal, timeout, idempotencyKey, once, patient = false, click }) {
    if (once) return changeOnce(once, given, (operations, asBatch) => this.change(operations, asBatch, { signal, timeout, idempotencyKey, patient, click }))
    const { session } = this
    session.requireReady(idempotencyKey)
    if (idempotencyKey !== undefined) checkIdempotencyKey(idempotencyKey)
    const operations = copyJSON(given) // the caller may change its own
    const queued = inPage() || click || (this.#guest && patient && !this.#separate)
    return session.within({ signal, timeout }, (scope) => {
      const change = { operations, requestOf, scope, patient, hasSignal: signal !== undefined, idempotencyKey }
      return queued ? this.#sendQueued(change) : session.credentials.use({ needsUser: true, scope, idempotencyKey }, (identity) => this.#sendAtOnce(change, identity))
    }).then((reply) => {
      session.changes.emit('changed', reply)
      return (reply.results ?? [reply]).map(decodeResult)
    }, (error) => {
      throw this.#advice?.withGroup(error, operations) ?? error
    })
  }

  /**
   * Makes the change of a server. It joins the queue only if its user has reached the rate limit.
   *
   * @param {Change} change
   * @param {Identity} identity
   */
  async #sendAtOnce(change, identity) {
    const { scope, patient, idempotencyKey } = change
    const mayQueue = patient && !this.#separate && idempotencyKey === undefined
    if (mayQueue && this.#limited && this.#limited.user === identity.user) return this.#sendQueued(change, identity)
    const operations = byCaller(change.operations, identity.user)
    await this.following.watchFirst(operations, scope)
    const request = change.requestOf(operations)
    // The nodes may know the caller's key from a request that was no batch, and a bulk has only batches.
    request.inBulk = this.#bulks && (idempotencyKey === undefined || !request.single)
    if (idempotencyKey !== undefined) return this.#repeats.send(idempotencyKey, operations, request, identity, scope)
    if (!patient) return this.session.caller.call(request, identity, scope)
    return this.#callUntilLimited(request, identity, scope, async (error) => {
      this.#limited = identity
      this.#sender.postpone(error)
      if (mayResend()) return false // the refusal may be that of a copy, so the change must keep its key
      return this.#separate ? this.#sendQueuedInContext(change, identity) : this.#sendQueued(change, identity)
    })
  }

  /**
   * An abort makes the queue send its next request. It must reach the queue in this call's async
   * context, because the program may abort in that of another tenant.
   *
   * @param {Change} change
   * @param {Identity} identity
   */
  #sendQueuedInContext(change, identity) {
    const scope = new Scope([], Math.max(0, change.scope.remainingMs))
    const reply = this.#sendQueued({ ...change, scope }, identity).finally(() => scope.end())
    change.scope.wait(reply.catch(() => {})).catch((reason) => scope.abort(reason))
    return reply
  }

  /**
   * @param {Change} change
   * @param {Identity} [caller] if the call has its token already
   */
  async #sendQueued(change, caller) {
    const { requestOf, scope, hasSignal, idempotencyKey } = change
    const { credentials } = this.session
    const key = idempotencyKey === undefined ? undefined : this.#repeats.requestKey(idempotencyKey)
    // The queue compares operations with stored ones, which have no undefined fields.
    const pending = this.#queue.add(JSON.parse(JSON.stringify(change.operations)), requestOf !== batchRequest, { scope, key, hurried: hasSignal, patient: change.patient && key === undefined })
    const send = async (/** @type {Identity} */ identity) => {
      pending.bind(identity, credentials.isGuest)
      const operations = byCaller(change.operations, identity.user)
      await this.following.watchFirst(operations, scope)
      if (idempotencyKey === undefined) return this.#queue.turn(pending)
      await this.#queue.turn(pending).catch((error) => {
        throw TallyError.outcomeUnknown(error, idempotencyKey)
      })
      return this.#repeats.send(idempotencyKey, operations, requestOf(operations), identity, scope)
    }
    try {
      const reply = await (caller ? send(caller) : credentials.use({ needsUser: true, scope, idempotencyKey }, send))
      this.#queue.end(pending)
      return reply
    } catch (cause) {
      const error = this.#queue.fail(pending, cause)
      if (key === undefined && error instanceof TallyError && !error.definite) this.#repeats.remember(pending)
      throw error
    }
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
