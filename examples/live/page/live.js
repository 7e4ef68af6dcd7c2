// Every call of the page. The nodes check each against rules.yaml. view.js draws the results.

import { connect } from '../../../sdk/js/src/index.js'
import { ANSWERS, MINUTE_MS, STREAMS, chartOf, peakOf, walletOf } from './catalog.js'
import { deliverGifts } from './gifts.js'
import { sendHearts } from './hearts.js'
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

const hearts = sendHearts(tally, stream)
view.onHeart(hearts.tap)

const AHEAD = 20
let viewers = 0
/** @type {Map<string, number | undefined>} the most viewers, by the group of their minute */
let chart = new Map()

function drawChart() {
  if (chart.size === 0) return // unknown is not 0
  const highs = Array.from({ length: 60 }, (_, i) => chart.get(chartOf(stream, now() + (i - 59) * MINUTE_MS)))
  // The backend writes only after a change, so the audience has stayed the same since the last group.
  const last = highs.findLastIndex((high) => high !== undefined)
  view.showMinutes(highs.map((high, i) => high ?? (i > last ? viewers : 0)))
}

// This live query has the other numbers of the page. Only two parts are personal, so a node reads the rest
// once for all viewers. It includes the next 20 minutes of the chart, and is replaced before they end.
function follow() {
  return tally.live([
    { group: stream },
    { group: stream, contributors: 'gifts', limit: 5 },
    { group: stream, contributors: 'gifts', users: [user] },
    { group: walletOf(user) },
    { ranking: 'busiest', limit: 5 },
    { group: peakOf(stream) },
    { group: stream, present: 'viewers' }, // a user counts once, until their last tab is closed
    ...Array.from({ length: 60 + AHEAD }, (_, i) => ({ group: chartOf(stream, now() + (i - 59) * MINUTE_MS) })),
  ], (results) => {
    const [all, givers, myRank, wallet, busiest, peak, , ...minutes] = results
    numbersArrived()
    // When the counters have expired, "open" is missing too, and the rules refuse the user's presence.
    if (all.counters && !('likes' in all.counters)) return view.showExpired()
    const { error } = results.find((/** @type {{error?: Error}} */ result) => result.error) ?? {}
    if (error) notices.show('numbers', error, 'Some numbers are not available right now.')
    else notices.clear('numbers')
    if (!all.error) {
      view.showCounters(all.counters)
      hearts.numbersArrived(all.counters.open > 0)
      viewers = Number(all.counters.viewers ?? 0)
    }
    if (!peak.error) view.showPeak(Math.max(viewers, Number(peak.counters.viewers ?? 0)))
    if (!wallet.error) view.showWallet(wallet.counters.coins)
    if (!givers.error) view.showGivers(givers, myRank.entries?.[0])
    if (!busiest.error) view.showBusiest(busiest, stream)
    chart = new Map(minutes.map((/** @type {any} */ { group, counters }) => [group, counters?.viewers]))
    drawChart()
  }, { failed: (error) => notices.show('numbers', error, 'The numbers have stopped. Please reload the page.') })
}
let [stop, begun] = [follow(), now()]
setInterval(() => {
  drawChart()
  if (now() - begun < (AHEAD - 1) * MINUTE_MS) return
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
