import { TallyError } from '../errors.js'
import { TIMEOUT_MAX_MS } from '../parameters.js'
import { monotonicMs } from '../platform.js'
import { Scope } from '../scope.js'

/** @typedef {import('./pending.js').Pending} Pending */

// Calls that end within this time of each other end together.
const TIMER_SLACK_MS = 50

/**
 * One request of the queue, with all its attempts. It lasts until its last call ends. Otherwise a
 * visitor who keeps tapping would end every request with the timeout of their oldest tap.
 */
export class Flight {
  /** @type {{error: TallyError, atMs: number} | undefined} of the last attempt, until the next begins; by monotonicMs */
  failure
  #changes
  /** True if an attempt that is over may have been applied. */
  #inDoubt
  /** True after a call has ended alone. Its program may repeat the request. */
  #disclosed = false
  /** @type {(() => void)[]} */
  #cleanups = []

  /**
   * @param {Pending[]} changes
   * @param {Scope} [scope] for changes without calls
   */
  constructor(changes, scope) {
    this.#changes = changes
    this.#inDoubt = changes[0].inDoubt
    this.scope = scope ?? this.#followCalls()
  }

  /** True if another page or the program may send the request, too. */
  get isShared() {
    return this.#disclosed || this.#changes.some(({ isHandedOver }) => isHandedOver)
  }

  attemptBegins() {
    this.failure = undefined
  }

  /** @param {TallyError} error */
  attemptFailed(error) {
    this.#inDoubt ||= !error.definite
    this.failure = { error, atMs: monotonicMs() }
  }

  end() {
    for (const cleanup of this.#cleanups) cleanup()
  }

  #followCalls() {
    const scopes = this.#changes.flatMap(({ call }) => call?.scope ?? [])
    if (scopes.length === 1) return scopes[0]
    const leftMs = Math.max(0, ...scopes.map(({ remainingMs }) => remainingMs))
    const scope = new Scope([], Math.min(leftMs + TIMER_SLACK_MS, TIMEOUT_MAX_MS))
    this.#cleanups.push(() => scope.end())
    for (const change of this.#changes) {
      const own = change.call?.scope
      if (own?.aborted) scope.abort(own.signal.reason)
      else if (own) this.#cleanups.push(own.listen(() => this.#callEnded(change, own)))
    }
    return scope
  }

  /**
   * A request that certainly was not applied ends with the call, which then fails definitely.
   * Any other continues for the remaining calls, unless the program has aborted this one.
   *
   * @param {Pending} change
   * @param {Scope} own of its call
   */
  #callEnded(change, own) {
    if (this.scope.aborted || change.state !== 'sending') return
    const unapplied = this.failure && !this.#inDoubt && !this.isShared
    const awaited = this.#changes.some(({ call }) => call && !call.scope.aborted && call.scope.remainingMs > TIMER_SLACK_MS)
    if (!own.timedOut || unapplied || !awaited) return this.scope.abort(own.signal.reason)
    this.#disclosed = true
    change.reject(this.failure?.error.at(undefined) ?? new TallyError('timeout', 'the nodes have not answered in time'))
  }
}
