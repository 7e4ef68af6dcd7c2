import { TallyError, givenUp, isNextInterruption } from '../errors.js'
import { TIMEOUT_MAX_MS } from '../parameters.js'
import { inNextServer, inPage, inWorkers } from '../platform.js'
import { copyJSON } from '../portable.js'
import { PartList, namesOf, queryRequest } from '../requests/queries.js'
import { decodeProblem, isRefused } from '../transport/request.js'
import { Scope } from '../scope.js'

/**
 * @typedef {import('../identity/credentials.js').Identity} Identity
 *
 * @typedef {object} Read
 * @property {import('../transport/request.js').Request} request reads it alone
 * @property {import('../requests/queries.js').Part[]} parts read the same in a query
 * @property {boolean} [isQuery] its reply is that of a query, and not the result of its one part
 * @property {string} [consistency]
 *
 * @typedef {object} Waiting
 * @property {Read} read
 * @property {Identity} identity
 * @property {Scope} scope
 * @property {(reply?: any) => void} resolve without a reply, the read is sent alone
 * @property {(error: unknown) => void} reject
 * @property {Promise<boolean>} [done] resolved when the call has ended, with true if a node has answered it
 * @property {TallyError} [failure] of the last attempt
 */

/** How long reads and live queries wait for others. */
export const GATHER_MS = 10
// How long reads are sent alone after a node without queries has answered.
const NO_QUERIES_MS = 60_000
// A query must not time out before its last read does.
const TIMER_SLACK_MS = 50

/** Combines reads that begin at about the same time into queries. Each keeps its own result. */
export class Reads {
  #caller
  /** @type {Waiting[]} */
  #waiting = []
  /** How many reads wait or are under way. */
  #running = 0
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer
  /** The end of the time without queries, by Date.now. */
  #noQueriesMs = 0

  /** @param {import('../calls/caller.js').Caller} caller */
  constructor(caller) {
    this.#caller = caller
  }

  /**
   * @param {Read} read
   * @param {Identity} identity
   * @param {Scope} scope
   * @returns {Promise<any>} the reply to the read's request
   */
  async read(read, identity, scope) {
    if (this.#waiting.length === 0) this.#schedule()
    const waiting = /** @type {Waiting} */ ({ read, identity, scope })
    const combined = new Promise((resolve, reject) => this.#waiting.push(Object.assign(waiting, { resolve, reject })))
    const reply = scope.wait(combined).then((reply) => reply ?? this.#caller.call(read.request, identity, scope), (error) => {
      if (scope.timedOut) throw waiting.failure ?? new TallyError('timeout', 'no node has answered in time')
      throw scope.aborted ? givenUp(error) : error
    })
    this.#running++
    waiting.done = reply.then(() => true, (error) => isRefused(error))
    try {
      return await reply
    } finally {
      if (--this.#running <= this.#waiting.length && !inPage() && !separatesRequests()) this.#flush()
    }
  }

  /**
   * A page always waits for its other components. Elsewhere a read waits only until those under way
   * have ended, so that servers stay fast.
   */
  #schedule() {
    if (inPage() || (this.#running > 0 && !separatesRequests())) this.#timer = setTimeout(() => this.#flush(), GATHER_MS)
    else void Promise.resolve().then(() => this.#flush())
  }

  #flush() {
    clearTimeout(this.#timer)
    /** @type {{list: PartList, members: Waiting[]}[]} */
    const queries = []
    for (const waiting of this.#waiting.splice(0)) {
      const { read, identity } = waiting
      const names = namesOf(read.parts)
      let query = queries.find(({ list, members: [first] }) => first.identity === identity && first.read.consistency === read.consistency && list.fits(read.parts, names))
      if (!query) queries.push((query = { list: new PartList(), members: [] }))
      query.list.add(read.parts)
      query.members.push(waiting)
    }
    for (const { members } of queries) void this.#send(members, false)
  }

  /**
   * @param {Waiting[]} all
   * @param {boolean} answered a node has just answered a single read
   * @returns {Promise<void>}
   */
  async #send(all, answered) {
    const members = all.filter(({ scope }) => !scope.aborted)
    if (members.length < 2 || Date.now() < this.#noQueriesMs) return members.forEach(sendAlone)
    const list = new PartList()
    const places = members.map(({ read }) => list.add(read.parts))
    try {
      const reply = await this.#query(list.parts, members)
      if (!reply) return members.forEach(sendAlone) // a read is left only if the clock was set
      const { revision, results } = reply
      members.forEach((member, i) => answer(member, revision, places[i].map((place) => results[place])))
    } catch (error) {
      if (isNextInterruption(error)) return members.forEach(sendAlone)
      if (!(error instanceof TallyError) || error.status === 401 || error.reason === 'aborted') return members.forEach(({ reject }) => reject(error))
      const malformed = members.filter((_, i) => places[i].includes(error.operation ?? -1))
      if (malformed.length > 0) {
        malformed.forEach(sendAlone)
        return this.#send(members.filter((member) => !malformed.includes(member)), answered)
      }
      if (!isRefused(error) && !answered) {
        // To a browser, a node without queries looks like one that is down: its preflight fails.
        const [first, ...others] = members
        for (const other of others) other.failure = error
        sendAlone(first)
        return this.#send(others, Boolean(await first.done))
      }
      if (error.status !== 400 && error.status !== 413) this.#noQueriesMs = Date.now() + NO_QUERIES_MS
      members.forEach(sendAlone)
    }
  }

  /**
   * Sends a query for as long as one of its reads waits, unless no node seems to be there.
   *
   * @param {import('../requests/queries.js').Part[]} parts
   * @param {Waiting[]} members
   * @returns {Promise<any>} the reply, or undefined if the time is over
   */
  async #query(parts, members) {
    const [{ identity, read: { consistency } }] = members
    const leftMs = members.reduce((most, { scope }) => Math.max(most, scope.remainingMs), 0)
    const scope = new Scope([], Math.min(leftMs + TIMER_SLACK_MS, TIMEOUT_MAX_MS))
    void Promise.all(members.map(({ done }) => done)).then(() => scope.abort())
    const retrying = (/** @type {TallyError} */ error) => {
      if (error.reason === 'unreachable' && (error.status ?? 404) === 404) throw error
      for (const member of members) member.failure = error
    }
    try {
      return await this.#caller.call({ ...queryRequest(parts, /** @type {any} */ ({ consistency })), retrying, calls: parts.length }, identity, scope)
    } catch (error) {
      if (scope.timedOut) return undefined
      throw error
    } finally {
      scope.end()
    }
  }
}

/**
 * Reports whether the reads of a server's requests must not share a query. Next.js must see a fetch
 * of each page that it renders.
 */
function separatesRequests() {
  return inNextServer() || inWorkers()
}

/** @param {Waiting} member */
function sendAlone(member) {
  member.resolve()
}

/**
 * @param {Waiting} member
 * @param {number} revision
 * @param {any[]} results of its parts
 */
function answer(member, revision, results) {
  const copies = copyJSON(results) // other reads may have the same parts
  if (member.read.isQuery) return member.resolve({ revision, results: copies })
  const error = decodeProblem(copies[0].error)
  if (!error) member.resolve(copies[0])
  else if (isRefused(error)) member.reject(error)
  else sendAlone(member) // it waits until the ranking is ready
}
