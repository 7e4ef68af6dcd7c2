import { decodeCounters } from '../int64.js'
import { checkCallback, checkPrefix } from '../parameters.js'
import { newAbortController } from '../platform.js'
import { encodeQuery } from '../portable.js'
import { applyEvent, compare, isWatchReply } from './events.js'
import { Subscription } from './subscription.js'
import { startWatch } from './watches.js'

/**
 * @typedef {import('./events.js').Counters} Counters
 * @typedef {import('./events.js').WatchEvent} WatchEvent
 * @typedef {{revision: number, groups: {group: string, modRevision: number, counters: Record<string, string>}[]}} Page
 * @typedef {import('../../types/index.d.ts').GroupChange} GroupChange
 *
 * @typedef {object} PrefixConfig
 * @property {string} prefix
 * @property {(signal: AbortSignal) => AsyncIterable<Page>} list lists the groups with their counters, and retries until a node answers
 * @property {(groups: Map<string, Counters>, changes: GroupChange[]) => void} updated
 * @property {{parameters: Record<string, string>, received: (events: WatchEvent[]) => void}} [optional] requests confirms and IDs, and gets those of a copy before its update
 * @property {(error: any) => void} failed called when the nodes refuse the watch, which then ends
 * @property {import('./subscription.js').Kind['expired']} expired
 */

// How long a poll waits while the watch is behind the list. An idle stream would report its position
// only every 10 seconds.
const CATCH_UP_MS = 50

/**
 * @param {import('../session.js').Session} session
 * @param {import('../requests/counters.js').Counters} counters
 * @param {string} prefix
 * @param {PrefixConfig['updated']} callback
 * @param {PrefixConfig['failed']} [failed]
 * @returns {() => void} ends the watch
 */
export function watchPrefix(session, counters, prefix, callback, failed) {
  checkPrefix(prefix)
  checkCallback(callback)
  return startWatch(session, { method: 'watchPrefix', name: prefix, callback, failed }, (listener) => {
    const watch = new PrefixWatch(session, { ...listener, prefix, list: (signal) => counters.pagesToCopy(prefix, signal) })
    return () => watch.close()
  })
}

const isOptional = (/** @type {{type: string}} */ event) => event.type === 'confirm' || event.type === 'once'

/** A copy that is not complete yet. */
class Draft {
  /** @type {Map<string, Counters>} */
  groups = new Map()
  /** The newest revision in the list, which the watch must reach. */
  newest = 0
  /** True when the last page of the list has arrived. */
  listed = false
  /** @type {WatchEvent[]} those since the list was started, which will be applied to it */
  events = []
  /** @type {unknown} why the list has failed */
  failure
  end = newAbortController()
}

/**
 * A copy of all groups with a prefix. It watches them from the current position, lists them
 * meanwhile, and then applies the events to the list: see "A copy of many groups" in
 * docs/internals/events.md. If the nodes no longer have all events, it starts again.
 */
export class PrefixWatch {
  #config
  #subscription
  /** @type {Map<string, Counters>} */
  #groups = new Map()
  /** False until the first copy is complete. */
  #copied = false
  /** @type {Draft | undefined} */
  #draft
  /** @type {string | undefined} the revision of the last event */
  #cursor

  /**
   * @param {import('../session.js').Session} session
   * @param {PrefixConfig} config
   */
  constructor(session, config) {
    this.#config = config
    this.#subscription = new Subscription(session, {
      turn: (receive) => this.#turn(receive),
      judge: (error) => this.#judge(error),
      // The request for a page has the old identity.
      userChanged: () => this.#draft && !this.#draft.listed && this.#startOver(),
      expired: config.expired,
      failed: (error) => {
        this.close()
        config.failed(error)
      },
    })
    this.#subscription.start()
  }

  /** The position of the copy. */
  get cursor() {
    return this.#cursor
  }

  close() {
    this.#draft?.end.abort()
    this.#subscription.close()
  }

  /** @param {import('./subscription.js').Receive} receive */
  async #turn(receive) {
    const failure = this.#draft?.failure
    if (failure) {
      this.#startOver()
      throw failure
    }
    const query = encodeQuery({ prefix: this.#config.prefix, int64: 'string', ...this.#config.optional?.parameters, ...(this.#cursor !== undefined && { cursor: this.#cursor }) })
    const request = { method: 'GET', path: `/v1/watch?${query}`, mutates: false, accepts: isWatchReply }
    if (this.#cursor === undefined) await receive({ request, waitMs: 0, take: ({ cursor }) => this.#begin(cursor) })
    else await receive({ request, waitMs: this.#draft?.listed ? CATCH_UP_MS : undefined, take: (reply) => this.#take(reply) })
  }

  /**
   * @param {import('../errors.js').TallyError} error
   * @returns {import('./subscription.js').Verdict | undefined}
   */
  #judge(error) {
    if (error.reason !== 'position_too_old') return undefined
    this.#startOver()
    return 'again'
  }

  #startOver() {
    this.#draft?.end.abort()
    this.#draft = undefined
    this.#cursor = undefined
  }

  /** @param {string} cursor the current position */
  #begin(cursor) {
    this.#cursor = cursor
    this.#draft = new Draft()
    void this.#list(this.#draft)
  }

  /** @param {Draft} draft */
  async #list(draft) {
    try {
      for await (const { revision, groups } of this.#config.list(draft.end.signal)) {
        draft.newest = Math.max(draft.newest, revision) // groups that are not in the page may have been deleted
        for (const { group, counters, modRevision } of groups) {
          draft.groups.set(group, decodeCounters(counters))
          draft.newest = Math.max(draft.newest, modRevision)
        }
      }
      if (draft.end.signal.aborted) return
      draft.listed = true
      this.#finish()
    } catch (error) {
      draft.failure = error
    }
    // The next turn catches up with the list, or handles its failure.
    if (this.#draft === draft) this.#subscription.interrupt()
  }

  /** @param {import('./events.js').WatchReply} reply */
  #take({ cursor, events }) {
    this.#cursor = cursor
    if (this.#draft) {
      for (const event of events) this.#draft.events.push(event)
      this.#finish()
    } else if (events.length > 0) {
      this.#config.updated(this.#groups, events.flatMap((event) => apply(this.#groups, event)))
    }
  }

  /** Completes the copy if the list is complete and the watch has reached it. */
  #finish() {
    const draft = this.#draft
    // The cursor begins with its revision. The rest names the cluster.
    if (!draft?.listed || this.#cursor === undefined || Number.parseInt(this.#cursor, 10) < draft.newest) return
    // The list includes some of the events. They do no harm, because all newer ones follow them.
    for (const event of draft.events) if (!isOptional(event)) apply(draft.groups, event)
    this.#config.optional?.received(draft.events.filter(isOptional))
    const changes = this.#copied ? compareGroups(this.#groups, draft.groups) : []
    this.#groups.clear() // callers may have kept the map
    for (const [group, counters] of draft.groups) this.#groups.set(group, counters)
    this.#copied = true
    this.#draft = undefined
    this.#config.updated(this.#groups, changes)
  }
}

/**
 * @param {Map<string, Counters>} groups
 * @param {WatchEvent} event
 * @returns {GroupChange[]}
 */
function apply(groups, event) {
  const { group } = event
  const { counters, changes } = applyEvent(groups.get(group), event)
  if (Object.keys(counters).length > 0) groups.set(group, counters)
  else groups.delete(group)
  return changes.map((change) => ({ group, ...change }))
}

/**
 * @param {Map<string, Counters>} before
 * @param {Map<string, Counters>} after
 * @returns {GroupChange[]}
 */
function compareGroups(before, after) {
  return [...new Set([...after.keys(), ...before.keys()])].flatMap((group) =>
    compare(before.get(group) ?? {}, after.get(group) ?? {}).map((change) => ({ group, ...change })),
  )
}
