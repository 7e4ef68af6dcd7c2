// Every call of the page. The nodes check each against rules.yaml. view.js draws the results.

import { connect } from '../../../sdk/js/src/index.js'
import { ANSWERS, STREAMS, minuteOf, walletOf } from './catalog.js'
import { Like } from './like.js'
import { detectOutages } from './outage.js'
import * as view from './view.js'

const wanted = new URLSearchParams(location.search).get('stream') ?? ''
const stream = STREAMS.has(wanted) ? wanted : [...STREAMS.keys()][0]
view.showStream(stream)

const { token, endpoints, now: serverTime } = await view.signIn((name) => callBackend('sign-in', { name }))
const clockError = Date.now() - serverTime
const now = () => Date.now() - clockError
const tally = connect(endpoints, { token })
const numbersArrived = detectOutages((options) => tally.query([{ group: stream }], options), view.showOutage)
const like = new Like((liked) => (liked ? tally.contribute(stream, 'likes') : tally.withdraw(stream, 'likes')), view.showLike)

const [MINUTE, AHEAD] = [60_000, 20]
/** @type {Map<string | undefined, number>} likes by the group of their minute */
let chart = new Map()
const drawChart = () => view.showMinutes(Array.from({ length: 60 }, (_, i) => chart.get(minuteOf(stream, now() + (i - 59) * MINUTE)) ?? 0))

// One live query has all numbers of the page. Only three parts are personal, so a node reads the others
// once for all viewers. It includes the next 20 minutes of the chart, and is replaced before they end.
function follow() {
  const user = /** @type {string} */ (tally.user)
  return tally.live([
    { group: stream },
    { group: stream, keys: ['likes', ...ANSWERS.keys()], user },
    { group: stream, contributors: 'gifts', limit: 5 },
    { group: stream, contributors: 'gifts', users: [user] },
    { group: walletOf(user) },
    { ranking: 'busiest', limit: 5 },
    { group: stream, present: 'viewers' }, // a user counts once, however many tabs it has
    ...Array.from({ length: 60 + AHEAD }, (_, i) => ({ group: minuteOf(stream, now() + (i - 59) * MINUTE) })),
  ], (results, changed) => {
    const [all, mine, givers, myRank, wallet, busiest, , ...minutes] = results
    numbersArrived()
    if (all.counters && !('likes' in all.counters)) return view.showEnd()
    for (const { error } of changed.map((i) => results[i])) if (error) view.showError(error, 'Some numbers are not available right now.')
    if (!all.error) view.showCounters(all.counters)
    if (mine.contributions) view.showVote(mine.contributions)
    if (mine.contributions?.likes) like.update(mine.contributions.likes)
    if (!wallet.error) view.showWallet(wallet.counters.coins)
    if (!givers.error) view.showGivers(givers, myRank.entries?.[0])
    if (!busiest.error) view.showBusiest(busiest, stream)
    chart = new Map(minutes.map(({ group, counters }) => [group, Number(counters?.likes ?? 0)]))
    drawChart()
  }, { failed: (error) => view.showError(error, 'The numbers have stopped. Please reload the page.') })
}
let [stop, begun] = [follow(), now()]
setInterval(() => {
  drawChart()
  if (now() - begun < (AHEAD - 1) * MINUTE) return
  stop()
  ;[stop, begun] = [follow(), now()]
}, 5000)

view.onLike(() => like.toggle())

// The rule makes a vote replace the user's earlier one.
view.onVote((answer) => tally.contribute(stream, answer))

// Gifts cost money, so only the backend may book them. The ID makes a second attempt safe.
view.onGift((gift) => {
  const order = { token, id: crypto.randomUUID(), stream, gift }
  return callBackend('gifts', order).catch((error) => {
    if (error instanceof view.InputError) throw error
    return callBackend('gifts', order)
  })
})

/**
 * @param {string} path
 * @param {object} body
 */
async function callBackend(path, body) {
  const reply = await fetch(path, { method: 'POST', body: JSON.stringify(body) })
  // With 400, the backend tells the visitor what to correct.
  if (!reply.ok) throw new (reply.status === 400 ? view.InputError : Error)(await reply.text())
  return reply.json()
}
