// The watches and live queries that a program has started.
//
// A watch whose token is refused calls `failed`, and continues with the next token. Until 0.11.0 it
// could end instead, so programs start it again in `failed`. The new watch then replaces the old
// one, or the program would get each change twice.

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
 * A watch whose `failed` was called for a refused token.
 * @typedef {object} Refusal
 * @property {Request['callback']} callback
 * @property {() => void} stop
 * @property {boolean} handling true until `failed` has returned, and its promise has settled
 * @property {number} resumedMs when the watch continued, by performance.now; Infinity until then
 */

// How long after a watch has continued a program's timer may still restart it.
const RESTART_MS = 30_000

/** The running watches of one thing whose callbacks have the same source code. */
class Family {
  size = 0
  /** True if the program runs several of them side by side, as for each of its users. */
  parallel = false
  /** @type {Set<Refusal>} */
  refusals = new Set()

  /**
   * Returns the watch that a request restarts, if any.
   *
   * @param {Request} request
   */
  restartedBy({ method, callback }) {
    const recent = [...this.refusals].filter(({ handling, resumedMs }) => handling || performance.now() < resumedMs + RESTART_MS)
    const evident = recent.find((refusal) => refusal.callback === callback) ?? recent.find(({ handling }) => handling)
    // A restart from a timer looks like a second watch. It is not assumed where second watches are
    // likely, nor for live queries, which no release has ended for their token.
    return evident ?? (this.parallel || method === 'live' ? undefined : recent[0])
  }
}

export class Watches {
  #session
  /** @type {Map<string, Family>} */
  #families = new Map()
  /** @type {Set<Refusal>} those that have not continued yet */
  #waiting = new Set()

  /** @param {import('../session.js').Session} session */
  constructor(session) {
    this.#session = session
  }

  /** Records that the nodes accept the client's token. */
  resumed() {
    for (const refusal of this.#waiting) {
      refusal.resumedMs = performance.now()
      this.#waiting.delete(refusal)
    }
  }

  /**
   * @param {Request} request
   * @param {(listener: Listener) => () => void} open connects, and returns the function that disconnects
   * @returns {() => void} ends the watch
   */
  start(request, open) {
    const session = this.#session
    session.requireReady()
    const id = familyID(request)
    const family = this.#families.get(id) ?? new Family()
    const replaced = family.restartedBy(request)
    if (replaced) {
      session.warn(`${request.method}: the new watch replaces the one whose token was refused`)
      replaced.stop()
    }

    const report = session.guardFailed(request.method, request.failed)
    /** @type {Refusal} */
    const refusal = { callback: request.callback, stop: () => stop(), handling: false, resumedMs: 0 }
    const close = open({
      updated: session.guard(request.name, request.callback),
      expired: (error) => {
        if (request.failed) family.refusals.add(refusal)
        refusal.resumedMs = Infinity
        this.#waiting.add(refusal)
        refusal.handling = true
        void Promise.resolve(report(error)).finally(() => (refusal.handling = false))
      },
      failed(error) {
        stop()
        report(error)
      },
    })

    family.size++
    family.parallel ||= family.size > 1
    this.#families.set(id, family)
    const stop = session.hold(() => {
      family.refusals.delete(refusal)
      this.#waiting.delete(refusal)
      family.size--
      if (family.size === 0) this.#families.delete(id)
      close()
    })
    return stop
  }
}

/**
 * A restart usually passes a new closure, so callbacks are compared by their code. Bound functions
 * differ only in their names.
 *
 * @param {Request} request
 */
function familyID({ method, name, details, callback }) {
  return JSON.stringify([method, name, details, callback.name, String(callback)])
}
