// The watches and live queries that a program has started.
//
// A watch whose token is refused calls `failed`, and continues with the next token. Until 0.11.0 it
// could end instead, so programs start it again in `failed`. The new watch then replaces the old
// one, or the program would get each change twice. A watch that something else starts replaces none.

import { inPage, newAsyncContext } from '../platform.js'

/**
 * @typedef {import('../errors.js').TallyError} TallyError
 *
 * @typedef {object} Request
 * @property {string} method the client's method, for the log
 * @property {string} name for the log
 * @property {unknown} [details] what else says what is watched
 * @property {(...values: any[]) => void} callback
 * @property {(error: TallyError) => unknown} [failed]
 *
 * @typedef {object} Listener
 * @property {(...values: any[]) => void} updated
 * @property {(error: TallyError) => void} expired the nodes refuse the token, and the watch waits for the next
 * @property {(error: TallyError) => void} failed ends the watch
 *
 * A call of `failed` for a refused token.
 * @typedef {object} Refusal
 * @property {Watches} owner
 * @property {string} watch see `describe`
 * @property {() => void} stop
 * @property {boolean} restarted
 */

/**
 * Follows a call of `failed` through its promises and timers. Browsers have no async context.
 *
 * @type {{run: (refusal: Refusal, call: () => unknown) => unknown, getStore: () => Refusal | undefined} | undefined}
 */
let asyncContext

export class Watches {
  #session
  /** @type {Set<Refusal>} without async context, those whose `failed` or its promise has not finished */
  #unfinished = new Set()

  /** @param {import('../session.js').Session} session */
  constructor(session) {
    this.#session = session
  }

  /**
   * @param {Request} request
   * @param {(listener: Listener) => () => void} open connects, and returns the function that disconnects
   * @returns {() => void} ends the watch
   */
  start(request, open) {
    const session = this.#session
    session.requireReady()
    this.#stopRestarted(request)
    const report = session.guardFailed(request.method, request.failed)
    const close = open({
      updated: session.guard(request.name, request.callback),
      expired: (error) => this.#follow({ owner: this, watch: describe(request), stop, restarted: false }, () => report(error)),
      failed(error) {
        stop()
        report(error)
      },
    })
    const stop = session.hold(close)
    return stop
  }

  /**
   * Calls `failed` so that the watches that it starts can be recognized.
   *
   * @param {Refusal} refusal
   * @param {() => unknown} failed
   */
  #follow(refusal, failed) {
    const context = inPage() ? undefined : (asyncContext ??= newAsyncContext())
    if (context) {
      context.run(refusal, failed)
    } else {
      this.#unfinished.add(refusal)
      void Promise.resolve(failed()).finally(() => this.#unfinished.delete(refusal))
    }
  }

  /**
   * Stops the watch whose `failed` requests the same watch again, if there is one.
   *
   * @param {Request} request
   */
  #stopRestarted(request) {
    const causes = [...this.#unfinished, asyncContext?.getStore()].reverse()
    const refusal = causes.find((cause) => cause?.owner === this && !cause.restarted && cause.watch === describe(request))
    if (!refusal) return
    this.#session.warn(`${request.method}: the new watch replaces the one whose token was refused`)
    refusal.restarted = true
    refusal.stop()
  }
}

/**
 * Returns what a restart has in common with its watch. `failed` may also watch the same target for
 * another purpose, so the callback counts: by its code, since a restart usually passes a new closure.
 * Bound functions differ only in their names.
 *
 * @param {Request} request
 */
function describe({ method, name, details, callback }) {
  return JSON.stringify([method, name, details, callback.name, String(callback)])
}
