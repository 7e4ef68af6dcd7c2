// Every call of the page. The nodes check each against rules.yaml. view.js draws the results.

import { connect } from '../../../sdk/js/src/index.js'
import { ANSWERS, STREAMS, minuteOf, walletOf } from './catalog.js'
import { deliverGifts } from './gifts.js'
import * as notices from './notices.js'
import { detectOutages } from './outage.js'
import * as view from './view.js'

const BACKEND_TIMEOUT_MS = 20_000 // longer than the backend waits for the nodes

const wanted = new URLSearchParams(location.search).get('stream') ?? ''
const stream = STREAMS.has(wanted) ? wanted : [...STREAMS.keys()][0]
view.showStream(stream)

const { token, endpoints, now: serverTime } = await view.signIn((name) => callBackend('sign-in', { name }))
const clockError = Date.now() - serverTime
const now = () => Date.now() - clockError
const tally = connect(endpoints, { token })
const user = /** @type {string} */ (tally.user)
const numbersArrived = detectOutages((options) => tally.query([{ group: stream }], options), view.showOutage)

// A click shows at once, and the last one wins, also while the browser is offline. The rule makes a vote
// replace the user's earlier one.
view.onLike(tally.liveContribution(stream, 'likes', view.showLike).toggle)
for (const answer of ANSWERS.keys()) {
  const vote = tally.liveContribution(stream, answer, (shown) => view.showVote(answer, shown))
  view.onVote(answer, () => vote.set(1))
}

const [MINUTE, AHEAD] = [60_000, 20]
/** @type {Map<string | undefined, number>} likes by the group of their minute */
let chart = new Map()
const drawChart = () => view.showMinutes(Array.from({ length: 60 }, (_, i) => chart.get(minuteOf(stream, now() + (i - 59) * MINUTE)) ?? 0))

// This live query has the other numbers of the page. Only two parts are personal, so a node reads the rest
// once for all viewers. It includes the next 20 minutes of the chart, and is replaced before they end.
function follow() {
  return tally.live([
    { group: stream },
    { group: stream, contributors: 'gifts', limit: 5 },
    { group: stream, contributors: 'gifts', users: [user] },
    { group: walletOf(user) },
    { ranking: 'busiest', limit: 5 },
    { group: stream, present: 'viewers' }, // a user counts once, however many tabs it has
    ...Array.from({ length: 60 + AHEAD }, (_, i) => ({ group: minuteOf(stream, now() + (i - 59) * MINUTE) })),
  ], (results) => {
    const [all, givers, myRank, wallet, busiest, , ...minutes] = results
    numbersArrived()
    // When the counters have expired, "open" is missing too, and the rules refuse the user's presence.
    if (all.counters && !('likes' in all.counters)) return view.showExpired()
    const { error } = results.find((/** @type {{error?: Error}} */ result) => result.error) ?? {}
    if (error) notices.show('numbers', error, 'Some numbers are not available right now.')
    else notices.clear('numbers')
    if (!all.error) view.showCounters(all.counters)
    if (!wallet.error) view.showWallet(wallet.counters.coins)
    if (!givers.error) view.showGivers(givers, myRank.entries?.[0])
    if (!busiest.error) view.showBusiest(busiest, stream)
    chart = new Map(minutes.map((/** @type {any} */ { group, counters }) => [group, Number(counters?.likes ?? 0)]))
    drawChart()
  }, { failed: (error) => notices.show('numbers', error, 'The numbers have stopped. Please reload the page.') })
}
let [stop, begun] = [follow(), now()]
setInterval(() => {
  drawChart()
  if (now() - begun < (AHEAD - 1) * MINUTE) return
  stop()
  ;[stop, begun] = [follow(), now()]
}, 5000)

// Gifts cost money, so only the backend may book them.
const give = deliverGifts({ user, now, send: (order) => callBackend('gifts', { ...order, token }), waiting: view.showWaitingGifts, failed: view.showFailedGift })
view.onGift((gift) => give(stream, gift))

/**
 * @param {string} path
 * @param {object} body
 */
async function callBackend(path, body) {
  const reply = await fetch(path, { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(BACKEND_TIMEOUT_MS) })
  // With 400, the backend tells the visitor what to correct.
  if (!reply.ok) throw new (reply.status === 400 ? notices.InputError : Error)(await reply.text())
  return reply.json()
}
