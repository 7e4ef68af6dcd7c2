import { Calls } from '../calls/calls.js'
import { query } from '../requests/queries.js'
import { QUEUED } from '../pagequeue/queued.js'
import { Reads } from '../batching/reads.js'
import { Session } from '../session.js'
import { LiveQueries } from '../subscribe/live.js'

const NAME_KEY = 'tally-user'

/** The client of the elements. It has only the calls that they make, which keeps the script small. */
export class Visitor {
  #session
  #calls

  /**
   * @param {string} url
   * @param {boolean} needsTokens if not, the node has no guests, and believes any name
   */
  constructor(url, needsTokens) {
    const session = new Session({ endpoints: [url], ...(needsTokens ? { guest: true } : { userID: ownName() }) })
    /** @type {any} No group is watched, so no change waits for a watch. */
    const following = { async watchFirst() {} }
    this.#session = session
    this.#calls = new Calls(session, following, true, { reads: new Reads(session.caller) })

    const queries = new LiveQueries(session)
    this.live = queries.live.bind(queries)
    this.on = session.events.on.bind(session.events)
    this.off = session.events.off.bind(session.events)
  }

  get [QUEUED]() {
    return this.#session.queued
  }

  get user() {
    return this.#session.credentials.current.user
  }

  /** @param {import('../../types/index.d.ts').Part[]} parts */
  query(parts) {
    return query(this.#calls, parts, undefined)
  }

  /**
   * @param {string} group
   * @param {string} key
   */
  increase(group, key) {
    return this.#calls.changeShort({ op: 'increase', group, key })
  }

  /** @type {import('../requests/contributions.js').Contributions['contribute']} */
  contribute(group, key, options) {
    return this.#calls.changeShort({ op: 'contribute', group, key }, options)
  }

  /** @type {import('../requests/contributions.js').Contributions['withdraw']} */
  withdraw(group, key, options) {
    return this.#calls.changeShort({ op: 'withdraw', group, key }, options)
  }
}

/** Returns a random name that this browser keeps. */
function ownName() {
  const name = `visitor:${crypto.getRandomValues(new BigUint64Array(1))[0].toString(36)}`
  try {
    const stored = localStorage.getItem(NAME_KEY)
    if (stored) return stored
    localStorage.setItem(NAME_KEY, name)
  } catch {
    // Without storage, the name lasts as long as the page.
  }
  return name
}
