import { TallyError } from '../errors.js'
import { decodeCounters, decodeInt64 } from '../int64.js'
import { hasOwn } from '../portable.js'
import { Newest } from './newest.js'
import { REFUSED_MS, isUnauthenticated } from './subscription.js'

/** @typedef {import('./events.js').Change} Change */

// How long the live query may stay silent about the result of a call, before the group is read.
const CONFIRM_MS = 5000

/** A group and its live query. */
class Member {
  newest = new Newest()
  /** True once the live query has answered. */
  covered = false
  /** @type {{resolve: () => void, reject: (error: unknown) => void}[]} promises that wait until covered is true */
  waiting = []
  /** @type {import('./live.js').LiveQueries | undefined} that runs its live query */
  live
  stop = () => {}
  /** @type {ReturnType<typeof setTimeout> | undefined} runs while newest differs from the live query */
  timer
  /** @type {ReturnType<typeof setTimeout> | undefined} runs while the group needs a token, and the client has none */
  tokenTimer

  /** @param {TallyError} error */
  giveUp(error) {
    for (const { reject } of this.waiting.splice(0)) reject(error)
  }
}

/** Replaces GroupWatch as the source of events. It uses live queries, which skip intermediate values. */
export class ConflatedGroups {
  #session
  #live
  #read
  #listeners
  /** @type {Map<string, Member>} */
  #members = new Map()

  /**
   * @param {import('../session.js').Session} session
   * @param {() => import('./live.js').LiveQueries} live returns those of the current owner
   * @param {(group: string) => Promise<unknown>} read announces its reply in session.changes
   * @param {Pick<import('./groups.js').Listeners, 'notify' | 'refused'>} listeners
   */
  constructor(session, live, read, listeners) {
    this.#session = session
    this.#live = live
    this.#read = read
    this.#listeners = listeners
    session.changes.on('read', ({ data }) => this.#takeRead(data))
    session.changes.on('changed', ({ data }) => this.#takeChanged(data))
  }

  /** @returns {unknown} why the last request has failed; undefined if it succeeded */
  get failure() {
    return [...new Set([...this.#members.values()].map(({ live }) => live))].find((live) => live?.failure)?.failure
  }

  /** @param {string} group */
  add(group) {
    const member = this.#members.get(group) ?? new Member()
    const live = this.#live()
    // The caller will wait for a group that is not covered, and the live query of another owner may have ended.
    if (!this.#session.ready || member.covered || member.live === live) return
    this.#members.set(group, member)
    member.stop()
    member.live = live
    member.stop = live.add({
      parts: [{ group }],
      updated: ([{ error, revision, counters }]) => {
        if (isUnauthenticated(error) && member.covered) return this.#askForTokenLater(member)
        if (error) return this.#refused(group, error)
        member.covered = true
        for (const { resolve } of member.waiting.splice(0)) resolve()
        this.#update(group, (newest) => newest.takeLive(revision, counters))
      },
      // A group or a key that is hidden from the public was neither refused nor deleted.
      skipsPublic: ([{ error, counters }]) => Boolean(error) || member.newest.liveKeys.some((key) => !hasOwn(counters, key)),
      expired: (error) => member.giveUp(error),
      failed: (error) => this.#refused(group, error),
    })
  }

  /**
   * @param {string} group one that was added
   * @returns {Promise<void>} resolved when its live query runs; rejects if the group is refused or removed
   */
  covered(group) {
    const member = this.#members.get(group)
    if (!member) return Promise.reject(new TallyError('aborted', 'the client was closed'))
    if (member.covered) return Promise.resolve()
    if (isUnauthenticated(this.failure)) return Promise.reject(this.failure)
    return new Promise((resolve, reject) => member.waiting.push({ resolve, reject }))
  }

  /** @param {string} group */
  remove(group) {
    const member = this.#members.get(group)
    this.#members.delete(group)
    clearTimeout(member?.timer)
    clearTimeout(member?.tokenTimer)
    member?.stop()
    member?.giveUp(new TallyError('aborted', `${group} is not to be watched any more`))
  }

  /** @type {(group: string, error: TallyError) => void} */
  #refused(group, error) {
    this.#members.get(group)?.giveUp(error)
    this.remove(group)
    this.#listeners.refused(group, error)
  }

  /**
   * A live query without a token stays connected, so it would never ask for one. It reconnects by
   * itself when there is one.
   *
   * @param {Member} member
   */
  #askForTokenLater(member) {
    clearTimeout(member.tokenTimer)
    member.tokenTimer = setTimeout(() => {
      const { credentials } = this.#session
      if (!credentials.mayBeNobody) return
      this.#askForTokenLater(member)
      credentials.prepare().catch(() => {}) // the next timer tries again
    }, REFUSED_MS)
  }

  /** @param {any} reply to the read of a whole group */
  #takeRead({ group, revision, counters }) {
    this.#update(group, (newest) => newest.takeAll(revision, decodeCounters(counters)))
  }

  /** @param {any} reply to a change or a batch */
  #takeChanged(reply) {
    const { revision, results = [reply] } = reply
    for (const result of results) this.#update(result.group, (newest) => newest.takeChanges(revision, changesOf(result, newest.keys)))
  }

  /** @type {(group: string, take: (newest: Newest) => Change[]) => void} */
  #update(group, take) {
    const member = this.#members.get(group)
    if (!member) return
    const changes = take(member.newest)
    this.#confirmLater(group, member)
    for (const change of changes) this.#listeners.notify(group, change)
  }

  /**
   * If somebody undoes a change at once, the live query sends nothing. Only a read then shows that
   * the result of the call is outdated.
   *
   * @param {string} group
   * @param {Member} member
   */
  #confirmLater(group, member) {
    clearTimeout(member.timer)
    if (!member.newest.differsFromLive) return
    member.timer = setTimeout(async () => {
      if (!this.failure) await this.#read(group).catch(() => {}) // the next timer tries again
      if (this.#members.get(group) === member) this.#confirmLater(group, member)
    }, CONFIRM_MS)
  }
}

/**
 * @param {any} result of one operation
 * @param {string[]} keys of its group
 * @returns {Change[]}
 */
function changesOf({ counters = {}, contributions = {}, deleted, deletedCount }, keys) {
  /** @type {string[]} */
  const removed = deleted ?? (deletedCount ? keys : [])
  return [
    ...removed.map((key) => ({ key, value: undefined })),
    ...Object.entries(counters).map(([key, value]) => ({ key, value: decodeInt64(value) })),
    ...Object.entries(contributions).map(([key, { counter }]) => ({ key, value: decodeInt64(counter) })),
  ]
}
