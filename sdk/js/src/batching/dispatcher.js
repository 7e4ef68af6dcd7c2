import { TallyError } from '../errors.js'
import { sendAlone } from '../calls/attempt.js'
import { newAsyncContext } from '../platform.js'
import { Backlog } from './backlog.js'
import { Cap } from './cap.js'
import { Sharing } from './sharing.js'

/**
 * @typedef {import('../calls/attempt.js').Attempt} Attempt
 * @typedef {import('./backlog.js').Turn} Turn
 * @typedef {import('./sharing.js').Result} Result
 */

/**
 * The turn whose request has led to the running code. All clients use one, because each slows promises.
 *
 * @type {{run: (turn: Turn, send: () => Promise<any>) => Promise<any>, getStore: () => Turn | undefined} | undefined}
 */
let turnContext

const STALE = /[?&]consistency=stale(&|$)/

/** Sends each attempt of a server when its turn has come, alone or in a bulk. */
export class Dispatcher {
  #endpoints
  #backlog
  /** Stale reads have their own queue, because they need no leader. */
  #staleBacklog
  #sharing
  /** @type {Set<Turn | undefined>} the turns whose requests are in flight */
  #flying = new Set()
  #context

  /**
   * @param {import('../transport/endpoints.js').Endpoints} endpoints
   * @param {boolean} mayNest the program's fetch may call this client
   */
  constructor(endpoints, mayNest) {
    if (mayNest) turnContext ??= newAsyncContext()
    this.#context = mayNest ? turnContext : undefined
    // Without a context, calls from inside fetch look like others, and a limit could stall them.
    const cap = mayNest && !turnContext ? undefined : new Cap()
    this.#backlog = new Backlog(cap)
    this.#staleBacklog = new Backlog(cap)
    this.#endpoints = endpoints
    this.#sharing = new Sharing(endpoints)
  }

  /** Whether fetch has led to the running code, for a request that is still in flight. */
  get isNested() {
    return this.#flying.has(this.#context?.getStore())
  }

  /**
   * A request of one attempt is made in the async context of its call, however long it has waited.
   *
   * @param {Attempt} attempt
   * @returns {Promise<any>} the reply, or undefined if the call has ended and this attempt changed nothing
   */
  async send(attempt) {
    // A call from inside fetch uses the turn of that request, or each could wait for the other.
    if (this.isNested) return sendAlone(attempt, this.#endpoints)
    const backlog = STALE.test(attempt.request.path) ? this.#staleBacklog : this.#backlog
    let turn = await backlog.wait(attempt, this.#sharing.partyOf(attempt))
    if (turn && turn.attempts.length > 1) {
      const { reply, error, alone } = await this.#sendShared(attempt, turn)
      if (reply) return reply
      if (!alone) throw error
      attempt.isRetry = true
      turn = await backlog.wait(attempt)
    }
    return turn && this.#sendAlone(attempt, turn)
  }

  /** @type {(attempt: Attempt, turn: Turn) => Promise<any>} */
  async #sendAlone(attempt, turn) {
    if (attempt.scope.aborted) return turn.end('failed')
    const passed = this.#sharing.trackSingle()
    try {
      const request = { ...attempt.request, answered: turn.answered }
      const reply = await this.#fly(turn, () => sendAlone(attempt, this.#endpoints, request))
      if (attempt.request.inBulk) passed()
      turn.end('served')
      return reply
    } catch (error) {
      turn.end(attempt.scope.aborted ? 'timedOut' : outcomeOf(error))
      throw error
    }
  }

  /** @type {<T>(turn: Turn, send: () => Promise<T>) => Promise<T>} */
  #fly(turn, send) {
    if (!this.#context) return send()
    this.#flying.add(turn)
    return this.#context.run(turn, async () => send()).finally(() => this.#flying.delete(turn))
  }

  /** @type {(attempt: Attempt, turn: Turn) => Result | Promise<Result>} */
  #sendShared(attempt, turn) {
    const bulk = (turn.bulk ??= this.#sendBulk(turn))
    const { scope, visit } = attempt
    if (!visit) return { alone: true } // its call has just ended
    return scope.wait(bulk).then((results) => results.get(attempt) ?? {}, (cause) => {
      throw new TallyError('timeout', `${visit.endpoint} did not answer in time`, { definite: false, cause })
    })
  }

  /** @param {Turn} turn */
  async #sendBulk(turn) {
    const waiting = turn.attempts.filter(({ scope }) => !scope.aborted)
    const results = await this.#fly(turn, () => this.#sharing.send(waiting, turn.answered))
    const outcomes = Array.from(results.values(), ({ reply, error, alone }) => (reply ? 'served' : alone ? 'failed' : outcomeOf(error)))
    if (outcomes.includes('refused')) turn.end('refused')
    else if (outcomes.includes('served')) turn.end('served')
    else turn.end(waiting.some(({ scope }) => scope.aborted) ? 'timedOut' : outcomes[0] ?? 'failed')
    return results
  }
}

/**
 * @param {unknown} error of a request
 * @returns {import('./limit.js').Outcome}
 */
function outcomeOf(error) {
  if (!(error instanceof TallyError)) return 'failed'
  if (error.revision !== undefined) return 'served'
  if (error.reason === 'overloaded') return 'refused'
  return error.reason === 'timeout' || error.reason === 'outcome_unknown' ? 'timedOut' : 'failed'
}
