import { Emitter } from '../emitter.js'
import { GroupWatch } from './groups.js'
import { isUnauthenticated } from './subscription.js'

/**
 * @typedef {import('../errors.js').TallyError} TallyError
 * @typedef {import('./events.js').Change} Change
 * @typedef {{watched: Promise<void>, undo: () => void}} Interest keeps a group watched until it is undone
 */

/** The callbacks of `watch` that share one connection. */
export class Watchers {
  /** The callbacks, by group. */
  #callbacks
  /** @type {Set<(error: TallyError) => void>} each tells a caller of watch that the nodes refuse the token */
  #expiries = new Set()

  /**
   * @param {import('../session.js').Session} session
   * @param {Pick<import('./groups.js').Listeners, 'notify' | 'busy' | 'refused'>} [others] who else uses the connection
   */
  constructor(session, others = { notify() {}, busy() {}, refused() {} }) {
    this.#callbacks = new Emitter((error) => session.error(error))
    this.groups = new GroupWatch(session, {
      ...others,
      updated: (groupID, changes) => this.#callbacks.emit(groupID, { changes }),
      refused: (groupID, error) => {
        others.refused(groupID, error)
        this.#callbacks.emit(groupID, { error })
      },
      expired: (error) => [...this.#expiries].forEach((expired) => expired(error)),
    })
  }

  /** @param {string} group */
  has(group) {
    return this.#callbacks.has(group)
  }

  /**
   * @param {string} group
   * @param {import('./watches.js').Listener} listener
   * @param {() => Interest} [join] adds the group to the connection
   * @returns {() => void} ends the watch
   */
  open(group, listener, join = () => this.#add(group)) {
    this.groups.retryToken()
    const interest = join()
    let told = false
    /** @type {TallyError | undefined} */
    let reported
    // An earlier callback for the same event may have stopped this watch.
    const running = () => this.#expiries.has(expired)
    const tell = (/** @type {{data: {changes: Change[], error?: TallyError}}} */ { data: { changes, error } }) => {
      if (!running()) return
      if (error) return listener.failed(error)
      told = true
      listener.updated(this.groups.counters(group), changes)
    }
    const expired = (/** @type {TallyError} */ error) => {
      if (running() && error !== reported) listener.expired((reported = error))
    }
    this.#expiries.add(expired)
    this.#callbacks.on(group, tell)
    interest.watched.then(
      // If the group was watched already, there is no event with its state.
      () => told || tell({ data: { changes: [] } }),
      // tell gets the error if the group is refused.
      (error) => isUnauthenticated(error) && expired(error),
    )
    return () => {
      this.#expiries.delete(expired)
      this.#callbacks.off(group, tell)
      interest.undo()
    }
  }

  /**
   * @param {string} group
   * @returns {Interest}
   */
  #add(group) {
    this.groups.add(group)
    const undo = () => {
      if (!this.has(group)) this.groups.remove(group)
    }
    return { watched: this.groups.covered(group), undo }
  }
}
