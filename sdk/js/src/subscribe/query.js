import { decodePart, queryRequest, withCaller } from '../calls/queries.js'
import { Subscription } from './subscription.js'

/**
 * @typedef {import('../errors.js').TallyError} TallyError
 *
 * @typedef {object} QueryConfig
 * @property {import('../calls/queries.js').Part[]} parts
 * @property {'linearizable' | 'stale'} [consistency]
 * @property {(results: any[], contents: string[]) => void} updated called for each reply; contents say what each result says, without its revision
 * @property {(error: TallyError) => void} expired called when the nodes refuse the token
 * @property {(error: TallyError) => void} failed called when the live query ends by itself
 */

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

  const take = (/** @type {any} */ reply) => {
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
    updated(results, contents)
  }

  const subscription = new Subscription(session, {
    expired,
    failed,
    turn(receive) {
      const request = queryRequest(withCaller(parts, session.credentials.current.user), { consistency }, true)
      return receive({ topic: 'query', request, take, version })
    },
  })
  subscription.start()
  return subscription
}
