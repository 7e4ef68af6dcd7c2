import { TallyError } from '../errors.js'
import { HAS_BIGINT } from '../int64.js'
import { currentOwner } from '../platform.js'
import { isRefused } from '../transport/request.js'
import { BusyMeter } from './busy.js'
import { applyEvent, isWatchReply } from './events.js'
import { Subscription, mayPass } from './subscription.js'

/**
 * @typedef {import('./events.js').Change} Change
 *
 * @typedef {object} Listeners
 * @property {(groupID: string, change: Change) => void} notify called for every change, in order
 * @property {(groupID: string, changes: Change[]) => void} updated called once for all changes of a group that arrive together
 * @property {(groupID: string, error: TallyError) => void} refused called when the nodes refuse a group, which is then no longer watched
 * @property {(groupID: string) => void} busy called now and then while a group changes very often
 * @property {(error: TallyError) => void} expired called when the nodes refuse the token
 */

/** The most groups of one connection. */
export const WATCHED_GROUPS_MAX = 1000

/** A group that is watched, or will be. */
class Member {
  /** @type {import('./events.js').Counters | undefined} after the last event; undefined before the first */
  counters
  meter = new BusyMeter()
  wanted = true
  /** True if the cursor includes the group, so that no later change can be missed. */
  covered = false
  /** @type {{resolve: () => void, reject: (error: unknown) => void}[]} promises that wait until covered is true */
  waiting = []
}

/**
 * One connection that receives the changes of all groups of a client. Each request continues from
 * the last cursor, on any node, so each change is received once and in order.
 *
 * Only a turn of the subscription changes the cursor. Methods that change the groups interrupt it.
 */
export class GroupWatch {
  #session
  #listeners
  /** @type {Map<string, Member>} */
  #members = new Map()
  /** @type {string | undefined} */
  #cursor
  /** @type {Subscription | undefined} missing while no group is wanted */
  #subscription
  /** @type {object | undefined} of the subscription */
  #owner
  /** @type {string[]} the groups of the current request */
  #requested = []
  #admitting = false

  /**
   * @param {import('../session.js').Session} session
   * @param {Listeners} listeners
   */
  constructor(session, listeners) {
    this.#session = session
    this.#listeners = listeners
  }

  /**
   * Watches a group.
   *
   * @param {string} groupID
   */
  add(groupID) {
    if (!this.#session.ready) return
    const member = this.#members.get(groupID)
    // The caller will wait for the group, and the connection of another owner may have ended.
    if (!member?.covered && this.#owner !== currentOwner()) this.#disconnect()
    if (!member) {
      this.#members.set(groupID, new Member())
      if (!this.#admitting) this.#interrupt()
    } else if (!member.wanted) {
      // The current request does not include the group. So its reply would have a cursor without
      // it.
      member.wanted = true
      this.#interrupt()
    }
    this.#start()
  }

  /**
   * Asks the nodes again if they have refused the token. A new watch must not get the old refusal at
   * once: a program that answers it with another watch would never return to the event loop.
   */
  retryToken() {
    if (this.#subscription?.state === 'unauthenticated') this.#interrupt()
  }

  /**
   * @param {string} groupID a group that was added
   * @returns {Promise<void>} resolved when no later change can be missed; rejects if the group is refused or removed
   */
  covered(groupID) {
    const member = this.#members.get(groupID)
    if (!member) return Promise.reject(new TallyError('aborted', 'the client was closed'))
    if (member.covered) return Promise.resolve()
    if (this.#subscription?.state === 'unauthenticated') return Promise.reject(this.failure)
    return new Promise((resolve, reject) => member.waiting.push({ resolve, reject }))
  }

  /**
   * @param {string} groupID a group that is covered
   * @returns {Record<string, number | bigint>}
   */
  counters(groupID) {
    return { ...this.#members.get(groupID)?.counters }
  }

  /** @returns {unknown} why the last request has failed; undefined if it succeeded */
  get failure() {
    return this.#subscription?.failure
  }

  /** @param {string} groupID */
  remove(groupID) {
    const member = this.#members.get(groupID)
    if (!member?.wanted) return
    // The member is deleted when the cursor no longer includes its group. If the group is added again
    // before that, its state need not be sent again.
    member.wanted = false
    this.#giveUp(member, new TallyError('aborted', `${groupID} is not to be watched any more`))
    // Do not interrupt the admission of other groups when several groups are removed.
    if (!this.#admitting || this.#wanted().length === 0) this.#interrupt()
  }

  close() {
    for (const member of this.#members.values()) this.#giveUp(member, new TallyError('aborted', 'the client was closed'))
    this.#disconnect()
    this.#cursor = undefined
    this.#members.clear()
  }

  #disconnect() {
    this.#subscription?.close()
    this.#subscription = undefined
    this.#admitting = false
  }

  /**
   * @param {Member} member
   * @param {TallyError} error
   */
  #giveUp(member, error) {
    for (const { reject } of member.waiting.splice(0)) reject(error)
  }

  #interrupt() {
    this.#subscription?.interrupt()
  }

  #start() {
    if (this.#subscription) return
    this.#owner = currentOwner()
    this.#subscription = new Subscription(this.#session, {
      turn: (receive) => this.#turn(receive),
      judge: (error) => this.#judge(error),
      // A new watch must not get the counters before the nodes have admitted this user.
      userChanged: (another) => another && this.#members.forEach((member) => (member.covered = false)),
      expired: this.#listeners.expired,
      failed() {}, // no error ends the subscription while a group is left
    })
    this.#subscription.start()
  }

  /** @param {import('./subscription.js').Receive} receive */
  async #turn(receive) {
    const groups = (this.#requested = this.#wanted())
    if (groups.length === 0) return this.close()
    const body = JSON.stringify({ groups: groups.map((group) => ({ group })), cursor: this.#cursor })
    const request = { method: 'POST', path: '/v1/watch?int64=string', body, mutates: false, accepts: isWatchReply }
    this.#admitting = this.#uncovered().length > 0
    // A reply without a wait adds the missing groups to the cursor.
    await receive({ topic: 'groups', request, take: (reply) => this.#take(reply, groups), waitMs: this.#admitting ? 0 : undefined })
  }

  #wanted() {
    return [...this.#members].filter(([, member]) => member.wanted).map(([groupID]) => groupID)
  }

  #uncovered() {
    return this.#wanted().filter((groupID) => !this.#members.get(groupID)?.covered)
  }

  /**
   * @param {TallyError} error
   * @returns {import('./subscription.js').Verdict}
   */
  #judge(error) {
    this.#admitting = false
    if (!isRefused(error)) return 'retry'
    if (mayPass(error)) return 'later'
    if (error.param === 'cursor') {
      this.#cursor = undefined // each group begins with its state again
      return 'retry'
    }
    if (error.status === 401 && error.operation === undefined) {
      // Calls that wait for a group fail, but the groups stay until there is another token.
      for (const member of this.#members.values()) this.#giveUp(member, error)
      return 'later'
    }
    return this.#refuse(error) ? 'again' : 'later'
  }

  /**
   * Removes the group that a node refuses, so that the others continue. If the error names none,
   * new groups are removed.
   *
   * @param {TallyError} error
   * @returns {boolean} whether a group was removed
   */
  #refuse(error) {
    const refused = error.operation === undefined ? this.#uncovered() : this.#requested.slice(error.operation, error.operation + 1)
    for (const groupID of refused) {
      const member = this.#members.get(groupID)
      if (!member) continue
      // As in remove, the member stays while the cursor may include its group.
      const { wanted } = member
      member.wanted = member.covered = false
      this.#giveUp(member, error)
      if (wanted) this.#listeners.refused(groupID, error)
    }
    return refused.length > 0
  }

  /**
   * Processes a reply: passes on its events, and stores its cursor and groups.
   *
   * @param {import('./events.js').WatchReply} reply
   * @param {string[]} groups the groups in the request
   */
  #take({ cursor, events }, groups) {
    if (!HAS_BIGINT) checkValues(events, groups)
    this.#cursor = cursor
    this.#cover(new Set(groups))
    /** @type {Map<string, Change[]>} */
    const updates = new Map()
    for (const event of events) {
      const member = this.#members.get(event.group)
      if (!member) continue
      const { counters, changes } = applyEvent(member.counters, event)
      member.counters = counters
      if (!member.wanted) continue
      if (event.type !== 'reset' && member.meter.count(event.timeMs)) this.#listeners.busy(event.group)
      for (const change of changes) this.#listeners.notify(event.group, change)
      const earlier = updates.get(event.group)
      if (earlier) earlier.push(...changes)
      else updates.set(event.group, changes)
    }
    for (const [groupID, changes] of updates) this.#listeners.updated(groupID, changes)
  }

  /** @param {Set<string>} groups the groups in the cursor */
  #cover(groups) {
    for (const [groupID, member] of this.#members) {
      if (!groups.has(groupID)) {
        if (!member.wanted) this.#members.delete(groupID)
        continue
      }
      member.covered = true
      for (const { resolve } of member.waiting.splice(0)) resolve()
    }
  }
}

/**
 * Refuses the first group with a value that needs BigInt, as a node would. The cursor must not have
 * moved yet, so that the other groups lose no event.
 *
 * @param {import('./events.js').WatchEvent[]} events
 * @param {string[]} groups the groups in the request
 */
function checkValues(events, groups) {
  for (const event of events) {
    try {
      applyEvent(undefined, event)
    } catch (error) {
      throw error instanceof TallyError ? error.at(groups.indexOf(event.group)) : error
    }
  }
}
