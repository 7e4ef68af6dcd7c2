import { isSameUser } from '../identity/credentials.js'
import { TallyError, givenUp } from '../errors.js'
import { TIMEOUT_MAX_MS } from '../parameters.js'
import { isRefused } from '../transport/request.js'
import { inWorkers } from '../runtime.js'
import { Scope, pause } from '../scope.js'
import { batchRequest } from './change.js'
import { journalOf } from './outbox.js'

/**
 * @typedef {import('./change.js').Operation} Operation
 * @typedef {import('../identity/credentials.js').Identity} Identity
 *
 * @typedef {object} Change
 * @property {Operation[]} operations
 * @property {import('../transport/request.js').Request} request makes the change alone
 * @property {Identity} identity
 * @property {Scope} scope
 * @property {import('./outbox.js').Entry} [entry] if the change is stored
 *
 * @typedef {object} Place
 * @property {number} order
 * @property {(reply: any) => void} resolve
 * @property {(error: unknown) => void} reject
 * @property {TallyError} [failure] why it still waits
 *
 * @typedef {Change & Place} Waiting
 */

// The default of --user-operations-max.
const OPERATIONS_MAX = 20
// How long to wait if a refusal has no Retry-After, and at least.
const RETRY_MS = 1000
const RETRY_MIN_MS = 20
// How many batches with an unknown outcome can be repeated.
const UNSETTLED_MAX = 1000
// The key that a caller gets for its operation in such a batch.
const SHARED_KEY = /^batch:([0-9a-f-]{36}):([0-9]+)$/
// A batch must not time out before its first change does.
const TIMER_SLACK_MS = 50

/**
 * Keeps the changes of a user within the rate limit. It sends one request at a time, in the order of
 * the calls. Changes that wait meanwhile become one batch, and each keeps its own result.
 */
export class ChangeQueue {
  #caller
  #always
  /** @type {Identity | undefined} the last caller that was over the limit */
  #limited
  /** @type {Waiting[]} oldest first; none of them may have been applied */
  #waiting = []
  #count = 0
  #running = false
  /** No request is sent before this time, by performance.now. */
  #resumeMs = 0
  #rest = new AbortController()
  /** The most operations that the nodes take. */
  #sizeMax = OPERATIONS_MAX
  /** The most operations of the next batch. */
  #sizeNext = Infinity
  /** @type {Map<string, {batch: Operation[], sender: Identity}>} batches whose outcome a caller does not know, by their key */
  #unsettled = new Map()

  /**
   * @param {import('./caller.js').Caller} caller
   * @param {boolean} always otherwise only a user who was over the limit waits, so services never do
   */
  constructor(caller, always) {
    this.#caller = caller
    this.#always = always
  }

  /**
   * @param {Change} change
   * @returns {Promise<any>} the reply to its request, or to a batch with only its operation
   */
  async send(change) {
    const { request, identity, scope } = change
    if (inWorkers()) return this.#caller.call({ ...request, patient: true }, identity, scope)
    const order = this.#count++
    /** @type {TallyError | undefined} */
    let failure
    if (!this.#always && !(this.#limited && this.#limited.user === identity.user)) {
      try {
        return await this.#caller.call(request, identity, scope)
      } catch (error) {
        if (!isOverLimit(error)) throw error
        this.#overLimit((failure = error), identity)
      }
    }
    scope.signal.addEventListener('abort', () => this.#dropEnded())
    return new Promise((resolve, reject) => {
      this.#add([{ ...change, order, failure, resolve, reject }])
      if (!this.#running) void this.#run()
    })
  }

  /**
   * Makes a change under the caller's key. If the change was in a batch, it repeats that batch.
   *
   * @param {Change} change
   * @param {string} idempotencyKey
   */
  async repeat({ operations, request, identity, scope }, idempotencyKey) {
    const [, key, place] = SHARED_KEY.exec(idempotencyKey) ?? []
    if (key === undefined) return this.#caller.call(request, identity, scope, idempotencyKey)
    const index = Number(place)
    const { batch, sender } = this.#unsettled.get(key) ?? {}
    // A key belongs to its user. For another user, the nodes would apply the whole batch again.
    if (!batch || !sender || !isSameUser(sender, identity)) throw TallyError.forgotten(new TallyError('idempotency_key_expired', 'only the client and the user that have sent a batch can repeat it'), idempotencyKey)
    if (JSON.stringify(operations) !== JSON.stringify([batch[index]])) throw TallyError.refused('idempotency_key_reused', 'this idempotencyKey belongs to another change; repeat the call with the same parameters')
    try {
      return { results: [(await this.#caller.call(batchRequest(batch), identity, scope, key)).results[index]] }
    } catch (error) {
      if (!(error instanceof TallyError)) throw error
      if (!error.definite) throw Object.assign(error, { idempotencyKey })
      if (culpritOf(batch, error) === index) throw error.at(0)
      throw new TallyError('aborted', 'the batch that had this change was refused, so nothing was changed; make the call again, without idempotencyKey', { cause: error })
    }
  }

  /** @param {Waiting[]} changes */
  #add(changes) {
    this.#waiting = [...this.#waiting, ...changes].sort((a, b) => a.order - b.order)
    this.#dropEnded()
  }

  /** Rejects the waiting changes whose calls have ended. */
  #dropEnded() {
    this.#waiting = this.#waiting.filter(({ scope, failure, reject }) => {
      if (scope.timedOut) reject(failure?.at(undefined) ?? new TallyError('timeout', 'the time was over while earlier changes waited for the nodes'))
      else if (scope.signal.aborted) reject(givenUp(scope.signal.reason))
      return !scope.signal.aborted
    })
    if (this.#waiting.length === 0) this.#rest.abort()
  }

  /**
   * @param {TallyError} error
   * @param {Identity} identity
   */
  #overLimit(error, identity) {
    this.#limited = identity
    this.#resumeMs = performance.now() + Math.max(error.retryAfterMs ?? RETRY_MS, RETRY_MIN_MS)
  }

  async #run() {
    this.#running = true
    await undefined // the other changes of this moment join
    while (this.#waiting.length > 0) {
      const restMs = this.#resumeMs - performance.now()
      if (restMs > 0) await pause(Math.min(restMs, TIMEOUT_MAX_MS), (this.#rest = new AbortController()).signal)
      else await this.#sendNext()
    }
    this.#running = false
  }

  async #sendNext() {
    const [first] = this.#waiting
    const size = Math.min(this.#sizeMax, this.#sizeNext)
    // A change that another page may send must keep its own key.
    const end = this.#waiting.findIndex(({ operations, identity, entry }, i) => i === size || operations.length !== 1 || identity !== first.identity || entry?.shared)
    const batch = this.#waiting.splice(0, end < 0 ? size : Math.max(end, 1))
    this.#sizeNext = Infinity
    try {
      if (batch.length > 1) await this.#sendBatch(batch)
      else first.resolve(await this.#caller.call(first.request, first.identity, first.scope))
    } catch (error) {
      if (isOverLimit(error)) this.#postpone(batch, error)
      else for (const { reject } of batch) reject(error)
    }
  }

  /**
   * Sends a batch until it is settled, or until all its calls have ended. Each call that ends
   * interrupts the request, to learn whether its change may have been applied.
   *
   * @param {Waiting[]} batch
   */
  async #sendBatch(batch) {
    const operations = batch.map(({ operations: [operation] }) => operation)
    const request = { ...batchRequest(operations), journal: journalOf(batch.map(({ entry }) => entry), operations) }
    /** @type {string | undefined} */
    let key
    for (let open = batch; open.length > 0;) {
      const leftMs = Math.min(...open.map(({ scope }) => scope.remainingMs + TIMER_SLACK_MS), TIMEOUT_MAX_MS)
      const scope = new Scope(open.map(({ scope }) => scope.signal), Math.max(leftMs, TIMER_SLACK_MS))
      try {
        const { results } = await this.#caller.call(request, batch[0].identity, scope, key)
        return batch.forEach(({ resolve }, i) => resolve({ results: [results[i]] }))
      } catch (error) {
        if (!(error instanceof TallyError)) throw error
        if (error.definite) return scope.signal.aborted ? this.#postpone(open, error) : this.#refused(batch, open, error)
        key = /** @type {string} */ (error.idempotencyKey)
        this.#remember(key, operations, batch[0].identity)
        const ended = scope.signal.aborted ? open.filter(({ scope }) => scope.signal.aborted) : open
        for (const change of ended) change.reject(Object.assign(error.at(undefined), { name: error.name, idempotencyKey: `batch:${key}:${batch.indexOf(change)}` }))
        open = open.filter((change) => !ended.includes(change))
      } finally {
        scope.end()
      }
    }
  }

  /**
   * Handles a batch that has changed nothing. One refused change must not fail the others.
   *
   * @param {Waiting[]} batch
   * @param {Waiting[]} open those whose calls have not ended
   * @param {TallyError} error
   */
  #refused(batch, open, error) {
    const { status, operation } = error
    if (status === 429) return this.#postpone(open, error)
    if (status === 401) return open.forEach(({ reject }) => reject(error.at(undefined)))
    const culprit = batch[culpritOf(batch.map(({ operations }) => operations[0]), error) ?? -1]
    if (culprit) culprit.reject(error.at(0))
    else if (status === 413) this.#sizeMax = Math.ceil(batch.length / 2)
    else this.#sizeNext = Math.min(operation || Math.ceil(batch.length / 2), batch.length - 1)
    this.#add(open.filter((change) => change !== culprit))
  }

  /**
   * Puts changes that were not applied back into the queue.
   *
   * @param {Waiting[]} changes
   * @param {TallyError} error
   */
  #postpone(changes, error) {
    if (isOverLimit(error)) this.#overLimit(error, changes[0].identity)
    if (error.reason !== 'aborted') for (const change of [...changes, ...this.#waiting]) change.failure = error
    this.#add(changes)
  }

  /**
   * @param {string} key
   * @param {Operation[]} batch
   * @param {Identity} sender
   */
  #remember(key, batch, sender) {
    this.#unsettled.set(key, { batch, sender })
    const [oldest] = this.#unsettled.keys()
    if (this.#unsettled.size > UNSETTLED_MAX) this.#unsettled.delete(oldest)
  }
}

/**
 * @param {unknown} error
 * @returns {error is TallyError & {status: 429}}
 */
function isOverLimit(error) {
  return error instanceof TallyError && error.definite && error.status === 429
}

/**
 * Returns the index of the operation that would get this refusal alone, too. That is not certain
 * after another operation on its group: bounds and the `max` of rules count them together.
 *
 * @param {Operation[]} operations
 * @param {TallyError} error
 */
function culpritOf(operations, error) {
  const { operation: index } = error
  if (index === undefined || !isRefused(error) || error.status === 413) return undefined
  return operations.findIndex(({ group }) => group === operations[index]?.group) === index ? index : undefined
}
