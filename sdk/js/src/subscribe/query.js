import { decodePart, queryRequest, withCaller } from '../requests/queries.js'
import { Subscription } from './subscription.js'

/**
 * @typedef {import('../errors.js').TallyError} TallyError
 *
 * @typedef {object} QueryConfig
 * @property {import('../requests/queries.js').Part[]} parts
 * @property {'linearizable' | 'stale'} [consistency]
 * @property {(results: any[], contents: string[], isPublic: boolean) => void} updated called for each reply; contents say what each result says, without its revision; a public reply stands in while the token is refused
 * @property {(error: TallyError) => void} expired called when the nodes refuse the token
 * @property {(error: TallyError) => void} failed called when the live query ends by itself
 */

// When a part that was over a limit is asked for again. Each pause is twice as long as the last.
const CROWDED_FIRST_MS = 3000
const CROWDED_MAX_MS = 60_000

/**
 * Receives the newest results of a query. It needs no position, because each connection and each
 * long poll bring all results.
 *
 * @param {import('../session.js').Session} session
 * @param {QueryConfig} config
 */
export function watchQuery(session, { parts, consistency, updated, expired, failed }) {
  /** @type {any[] | undefined} */
  let results
  /** @type {string[]} */
  const contents = []
  /** @type {string | undefined} of the last reply, if it had one; equal results have equal versions on all nodes */
  let version
  let crowdedMs = CROWDED_FIRST_MS

  const take = (/** @type {any} */ reply, isPublic = false) => {
    if (!results && !reply.results) throw new Error('a live query begins without its results')
    results ??= []
    version = reply.version
    for (const [name, result] of Object.entries(reply.results ?? reply.changed)) {
      const i = Number(name)
      const content = result.error?.code ?? JSON.stringify({ ...result, revision: undefined })
      if (content === contents[i]) continue
      contents[i] = content
      results[i] = decodePart(result)
    }
    updated(results, contents, isPublic)
  }

  /** @type {import('./subscription.js').Kind['turn']} */
  const turn = async (receive) => {
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    let timer
    // A node does not try a presence again that was over the user's limit.
    const reconnect = () => {
      crowdedMs = Math.min(2 * crowdedMs, CROWDED_MAX_MS)
      subscription.interrupt()
    }
    const takeAndCheck = (/** @type {any} */ reply) => {
      take(reply)
      if (contents.includes('too_many_watchers')) timer ??= setTimeout(reconnect, crowdedMs)
    }
    await receive({ topic: 'query', request: requestOf(session.credentials.current.user), take: takeAndCheck, version }).finally(() => clearTimeout(timer))
  }

  const requestOf = (/** @type {string | undefined} */ user) => queryRequest(withCaller(parts, user), { consistency }, true)
  const subscription = new Subscription(session, {
    turn,
    expired,
    failed,
    publicChannel: () => ({ request: requestOf(undefined), take: (reply) => take(reply, true), waitMs: 0 }),
    userChanged: () => (version = undefined),
  })
  subscription.start()
  return subscription
}
