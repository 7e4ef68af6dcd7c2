import { Chart, History } from './chart.js'
import { $, format } from './dom.js'

/**
 * @typedef {{seconds?: number[], counts?: number[]}} Histogram
 * @typedef {{requests: number, refused: number, failed: number, requestTimes: Histogram, commitTimes: Histogram}} Report
 */

/** @type {(ms: number) => string} */
export const formatMs = (ms) => (ms < 1000 ? `${Number(ms.toPrecision(2))} ms` : `${Number((ms / 1000).toPrecision(2))} s`)
/** @type {(rate: number) => string} */
const formatRate = (rate) => format(rate < 10 ? Number(rate.toFixed(1)) : Math.round(rate))

/** Draws changes, latency and errors. The nodes report totals, so each value is a difference. */
export class TrafficView {
  #charts
  /** @type {{time: number, committed?: number, reports: Map<string, Report>} | undefined} */
  #last
  /** @type {Map<string, number | null>} the latest latency of each node in milliseconds */
  latencies = new Map()

  /** @param {AbortSignal} signal */
  constructor(signal) {
    this.#charts = [
      ['#rate', { title: 'Changes per second', series: [''], format: formatRate }],
      ['#latency', { title: 'Latency, 99th percentile', series: ['HTTP', 'commit'], format: formatMs }],
      ['#errors', { title: 'Errors per second', series: ['refused', 'failed'], format: formatRate }],
    ].map(([selector, options]) => {
      const [chart, history] = [new Chart($(selector), { ...options, signal }), new History(options.series.length)]
      return (...values) => {
        history.add(...values)
        chart.show(history)
      }
    })
  }

  /**
   * @param {number | undefined} committed the commit index, if it is known
   * @param {Map<string, Report>} reports by node
   */
  add(committed, reports) {
    const [last, time] = [this.#last, performance.now()]
    this.#last = { time, committed, reports }
    if (!last) return
    const seconds = (time - last.time) / 1000
    // The totals of a node that has restarted are lower than before.
    const pairs = [...reports].map(([id, now]) => ({ id, now, before: last.reports.get(id) })).filter(({ now, before }) => now.requests >= before?.requests)
    const rate = (field) => (pairs.length === 0 ? null : pairs.reduce((sum, { now, before }) => sum + Math.max(0, now[field] - before[field]), 0) / seconds)
    const latency = (field, some) => percentile99(some.map(({ now, before }) => [now[field], before[field]]))
    this.latencies = new Map(pairs.map((pair) => [pair.id, latency('requestTimes', [pair])]))
    const [changes, latencies, errors] = this.#charts
    changes(committed >= last.committed ? (committed - last.committed) / seconds : null)
    latencies(latency('requestTimes', pairs), latency('commitTimes', pairs))
    errors(rate('refused'), rate('failed'))
  }

  /** Records that the nodes have not answered. They may restart meanwhile, so their last totals are dropped. */
  addGap() {
    this.#last = undefined
    const [changes, latencies, errors] = this.#charts
    changes(null)
    latencies(null, null)
    errors(null, null)
  }
}

/**
 * Estimates the 99th percentile in milliseconds of the durations that were added to histograms.
 *
 * @param {[now: Histogram, before: Histogram][]} pairs
 * @returns {number | null} null if there were none
 */
function percentile99(pairs) {
  const bounds = pairs[0]?.[0].seconds ?? []
  const alike = pairs.filter((pair) => pair.every(({ seconds }) => seconds && String(seconds) === String(bounds)))
  const counts = [...bounds, Infinity].map((_, i) => alike.reduce((sum, [now, before]) => sum + Math.max(0, now.counts[i] - before.counts[i]), 0))
  const wanted = 0.99 * counts.at(-1)
  if (wanted === 0) return null
  const at = counts.findIndex((count) => count >= wanted)
  const [low, below] = at === 0 ? [0, 0] : [bounds[at - 1], counts[at - 1]]
  return 1000 * (low + (((bounds[at] ?? low) - low) * (wanted - below)) / (counts[at] - below))
}
