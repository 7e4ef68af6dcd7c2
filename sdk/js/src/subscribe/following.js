import { TallyError } from '../errors.js'
import { EVENT } from '../names.js'
import { perOwner } from '../owner.js'
import { checkCallback, checkGroup } from '../parameters.js'
import { inWorkers } from '../platform.js'
import { Scope } from '../scope.js'
import { ConflatedGroups } from './conflated.js'
import { WATCHED_GROUPS_MAX } from './groups.js'
import { Watchers } from './watchers.js'
import { startWatch } from './watches.js'

/**
 * A reason to watch a group: a call of joinGroup or of watch. quitGroup ends only those of
 * joinGroup.
 *
 * @typedef {{endsWithQuit: boolean}} Join
 * @typedef {import('./events.js').Change} Change
 */

// How long a change waits at most until its groups are watched.
const WATCH_FIRST_MS = 5_000

/**
 * The groups that a client watches: those that it has joined, and those of its recent calls while
 * there are handlers for events.
 */
export class Following {
  #session
  #watch
  /** @type {import('./groups.js').GroupWatch | ConflatedGroups} the source of events */
  #feed
  #warnedOfBusy = false
  #watchers
  #ownWatchers
  #listening = false
  /** True after a change has waited for a watch that still fails. Later changes do not wait. */
  #late = false
  /** @type {Map<string, Set<Join>>} with the joins that were not undone, at least one */
  #joined = new Map()
  /** @type {Set<string>} newest last */
  #called = new Set()
  /** @type {Set<string>} those of #called that this user may not watch */
  #refused = new Set()

  /** @param {import('../session.js').Session} session */
  constructor(session) {
    this.#session = session
    this.#watchers = new Watchers(session, {
      notify: (groupID, change) => {
        if (!this.#conflates) this.#notify(groupID, change)
      },
      busy: (groupID) => this.#warnOfBusy(groupID),
      refused: (groupID, error) => {
        if (!this.#conflates) this.#groupRefused(groupID, error)
      },
    })
    this.#ownWatchers = perOwner(() => new Watchers(session))
    this.#watch = this.#watchers.groups
    this.#feed = this.#watch
    session.changes.on('user', () => this.#retry())
    session.changes.on('end', () => this.#quitAll())
  }

  /**
   * Takes events from live queries, while `watch` still gets every change. Call it before any other method.
   *
   * @param {() => import('./live.js').LiveQueries} live
   * @param {(group: string) => Promise<unknown>} read
   */
  conflate(live, read) {
    this.#feed = new ConflatedGroups(this.#session, live, read, {
      notify: (groupID, change) => this.#notify(groupID, change),
      refused: (groupID, error) => this.#groupRefused(groupID, error),
    })
  }

  get #conflates() {
    return this.#feed !== this.#watch
  }

  /** @returns {unknown} why the last request has failed; undefined if it succeeded */
  get failure() {
    return this.#feed.failure
  }

  /**
   * @param {string} group
   * @param {(counters: import('./events.js').Counters, changes: Change[]) => void} callback
   * @param {(error: TallyError) => void} [failed]
   */
  watch(group, callback, failed) {
    checkGroup(group)
    checkCallback(callback)
    return startWatch(this.#session, { method: 'watch', name: group, callback, failed }, (listener) => this.#open(group, listener))
  }

  /**
   * @param {string} group
   * @param {import('./watches.js').Listener} listener
   */
  #open(group, listener) {
    if (inWorkers()) {
      // Events belong to the whole client, so their connection cannot carry the watch of one request.
      if (!this.#conflates) this.called([group])
      return this.#ownWatchers().open(group, listener)
    }
    return this.#watchers.open(group, listener, this.#conflates ? undefined : () => this.join(group, { endsWithQuit: false }))
  }

  /**
   * Joins a group. `watched` resolves when no later change can be missed. `undo` undoes only this
   * join.
   *
   * @param {string} groupID
   * @param {Join} join
   */
  join(groupID, join) {
    const already = this.#joined.get(groupID)
    if (!already && this.#joined.size >= WATCHED_GROUPS_MAX) {
      throw TallyError.refused('invalid_request', `a client joins ${WATCHED_GROUPS_MAX} groups at most; quit one, or create another client`)
    }
    this.#joined.set(groupID, (already ?? new Set()).add(join))
    this.#makeRoom()
    this.#feed.add(groupID)
    return { already: already !== undefined, watched: this.#feed.covered(groupID), undo: () => this.#undo(groupID, (each) => each === join) }
  }

  /** @param {string} groupID */
  quit(groupID) {
    this.#forget(groupID)
    this.#undo(groupID, ({ endsWithQuit }) => endsWithQuit)
    if (!this.#joined.has(groupID)) this.#feed.remove(groupID)
  }

  #quitAll() {
    for (const groupID of new Set([...this.#joined.keys(), ...this.#called])) {
      this.#joined.delete(groupID)
      this.quit(groupID)
    }
    this.#watch.close()
  }

  /**
   * Records that the nodes refuse a group, which is no longer watched.
   *
   * @param {string} groupID
   * @param {TallyError} error
   */
  #groupRefused(groupID, error) {
    this.#joined.delete(groupID)
    if (this.#called.has(groupID)) this.#refused.add(groupID)
    if (!this.#watchers.has(groupID)) this.#session.warn(`there are no events of ${groupID}: ${error.message}`)
  }

  /**
   * @param {string} groupID
   * @param {Change} change
   */
  #notify(groupID, { value, ...change }) {
    if (value === undefined) this.#session.events.emit(EVENT.GROUP_COUNTER_DELETED, { groupID, ...change })
    else this.#session.events.emit(EVENT.GROUP_COUNTER_UPDATED, { groupID, ...change, value })
  }

  /** @param {string} groupID */
  #warnOfBusy(groupID) {
    if (this.#warnedOfBusy || this.#conflates || !this.#listening) return
    this.#warnedOfBusy = true
    this.#session.warn(`${groupID} changes so often that its events can fall behind; to get only the newest values, create the client with {conflate: true}`)
  }

  /** Tries refused groups again, for another user. */
  #retry() {
    this.#refused.clear()
    if (this.#listening) this.called([...this.#called])
  }

  /**
   * Records the groups of a call. They are watched while there are handlers for events.
   *
   * @param {string[]} groupIDs
   */
  called(groupIDs) {
    for (const groupID of groupIDs) {
      this.#called.delete(groupID)
      this.#called.add(groupID)
    }
    this.#makeRoom()
    for (const groupID of this.#watchedOf(groupIDs)) this.#feed.add(groupID)
  }

  /**
   * Records the groups of a change, and waits until they are watched or refused. At least half of
   * the call's time is left for the change.
   *
   * @param {{group: string}[]} operations
   * @param {Scope} scope of the change
   * @returns {Promise<unknown> | undefined} undefined if there is nothing to wait for
   */
  watchFirst(operations, scope) {
    const groupIDs = operations.map(({ group }) => group)
    this.called(groupIDs)
    this.#late &&= this.failure !== undefined
    const watched = this.#watchedOf(groupIDs)
    if (this.#late || watched.length === 0) return undefined
    const first = new Scope([scope.signal], Math.min(WATCH_FIRST_MS, scope.remainingMs / 2))
    // If a group cannot be watched, the call itself fails with the reason.
    const settled = watched.map((groupID) => this.#feed.covered(groupID).catch(() => {}))
    return first.wait(Promise.all(settled)).catch(() => (this.#late = first.timedOut)).finally(() => first.end())
  }

  /** @param {string[]} groupIDs */
  #watchedOf(groupIDs) {
    return this.#listening ? [...new Set(groupIDs)].filter((groupID) => this.#called.has(groupID) && !this.#refused.has(groupID)) : []
  }

  /** Watches the groups of calls if the program has handlers for counters, and only then. */
  handlersChanged() {
    const { events } = this.#session
    const listening = events.has(EVENT.GROUP_COUNTER_UPDATED) || events.has(EVENT.GROUP_COUNTER_DELETED)
    if (listening === this.#listening) return
    this.#listening = listening
    if (listening) this.called([...this.#called])
    else for (const groupID of this.#called) if (!this.#joined.has(groupID)) this.#feed.remove(groupID)
  }

  /**
   * Undoes joins of a group. Without a join, the group is watched only for its calls.
   *
   * @param {string} groupID
   * @param {(join: Join) => boolean} chosen
   */
  #undo(groupID, chosen) {
    const joins = this.#joined.get(groupID) ?? new Set()
    const undone = [...joins].filter(chosen)
    for (const join of undone) joins.delete(join)
    if (undone.length === 0 || joins.size > 0) return
    this.#joined.delete(groupID)
    if (!this.#listening || !this.#called.has(groupID)) this.#feed.remove(groupID)
  }

  /** @param {string} groupID */
  #forget(groupID) {
    this.#called.delete(groupID)
    this.#refused.delete(groupID)
  }

  /** Removes the groups of the oldest calls, so that one connection is enough. */
  #makeRoom() {
    for (const groupID of this.#called) {
      if (this.#joined.size + this.#called.size <= WATCHED_GROUPS_MAX) return
      this.#forget(groupID)
      if (!this.#joined.has(groupID)) this.#feed.remove(groupID)
    }
  }
}
