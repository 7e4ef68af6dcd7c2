import { element, write } from './dom.js'
import uPlot from './uplot.js'

// A chart grows from the shortest time to the longest, and then forgets older values.
const SHORTEST_SECONDS = 60
const LONGEST_SECONDS = 300
const HEIGHT = 124
const FONT = '11px Inter, system-ui, sans-serif'
const WHOLE_STEPS = Array.from({ length: 20 }, (_, power) => [1, 2, 5].map((step) => step * 10 ** power)).flat()

/** The values of one or more series in the last minutes, as uPlot takes them: times first. */
export class History {
  /** @type {(number | bigint | null)[][]} */
  columns

  /** @param {number} series */
  constructor(series = 1) {
    this.columns = Array.from({ length: series + 1 }, () => [])
  }

  /** @param {...(number | bigint | null)} values null is a gap */
  add(...values) {
    const now = Date.now() / 1000
    this.columns.forEach((column, i) => column.push(i === 0 ? now : values[i - 1]))
    while (this.columns[0][0] < now - LONGEST_SECONDS) for (const column of this.columns) column.shift()
  }
}

/** Draws a history with axes. Its caption has the newest values, or those under the pointer. */
export class Chart {
  #plot
  #caption
  /** @type {History["columns"] | undefined} the plot has only floats, which round large values */
  #exact

  /**
   * @param {HTMLElement} figure
   * @param {object} options
   * @param {string} options.title
   * @param {string[]} [options.series] their names
   * @param {(value: number | bigint) => string} options.format
   * @param {boolean} [options.fromZero]
   * @param {(step: number) => void} [options.onPick] draws each value as a step up to the next time, and is called for a click on one
   * @param {AbortSignal} options.signal removes the chart
   */
  constructor(figure, { title, series = [''], format, fromZero = true, onPick, signal }) {
    const values = series.map((name, i) => element('span', { className: `series-${i}` }, element('b', {}, '–'), ` ${name}`))
    const area = element('div', { ariaHidden: 'true' })
    figure.replaceChildren(element('figcaption', {}, element('h3', {}, title), ...values), area)
    const stepAt = (left) => Math.max(0, this.#exact[0].findLastIndex((time) => time <= this.#plot.posToVal(left, 'x')))
    this.#caption = ({ cursor }) => values.forEach(({ firstChild }, i) => {
      const value = this.#exact?.[i + 1].at(cursor.idx == null ? -1 : onPick ? stepAt(cursor.left) : cursor.idx)
      write(firstChild, value == null ? '–' : format(value))
    })

    // A canvas knows no variables of the style sheet, so the colours are read from elements.
    const axis = { font: FONT, stroke: () => getComputedStyle(area).color, ticks: { show: false }, grid: { width: 1, stroke: () => getComputedStyle(area).borderColor } }
    const colour = (i) => getComputedStyle(values[i]).borderColor
    this.#plot = new uPlot({
      width: area.clientWidth,
      height: HEIGHT,
      padding: [8, 8, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false }, points: { show: false } },
      hooks: { setCursor: [this.#caption] },
      scales: {
        x: { range: (_, first, last) => (last == null ? [null, null] : [Math.min(first, last - SHORTEST_SECONDS), last]) },
        y: { range: (_, low, high) => (fromZero ? [Math.min(0, 1.1 * low), Math.max(1, 1.1 * high)] : around(low, high)) },
      },
      axes: [
        { ...axis, size: 24, gap: 8, space: 70, grid: { show: false }, values: (_, times) => times.map((time) => new Date(time * 1000).toLocaleTimeString('en-GB', { timeStyle: times.some((time) => time % 60) ? 'medium' : 'short' })) },
        { ...axis, gap: 4, space: 24, incrs: WHOLE_STEPS, size: (_, labels) => 10 + 7 * Math.max(2, ...(labels ?? []).map(({ length }) => length)), values: (_, ticks) => ticks.map(format) },
      ],
      series: [{}, ...series.map((_, i) => ({
        width: 1.5,
        stroke: () => colour(i),
        ...(onPick && { paths: uPlot.paths.stepped({ align: 1 }), dash: i === 0 ? undefined : [3, 3] }),
        fill: series.length === 1 || (onPick && i === 0) ? () => colour(i).replace('rgb(', 'rgba(').replace(')', ', 0.1)') : undefined,
        points: { show: false },
      }))],
    }, new History(series.length).columns, area)
    if (onPick) this.#plot.over.onclick = ({ clientX }) => onPick(stepAt(clientX - this.#plot.over.getBoundingClientRect().left))
    const resized = new ResizeObserver(() => area.clientWidth && this.#plot.setSize({ width: area.clientWidth, height: HEIGHT }))
    resized.observe(area)
    signal.addEventListener('abort', () => {
      resized.disconnect()
      this.#plot.destroy()
      figure.replaceChildren()
    })
  }

  /** @param {Pick<History, 'columns'>} history */
  show(history) {
    this.#exact = history.columns.map((column) => [...column])
    this.#plot.setData(this.#exact.map((column) => column.map((value) => (value === null ? null : Number(value)))))
    this.#caption(this.#plot)
  }
}

/**
 * Returns a range with a margin. That of a large value is large too: uPlot never ends if adding a
 * step of the axis does not change the number.
 *
 * @param {number} low
 * @param {number} high
 */
function around(low, high) {
  const margin = Math.max(1, (high - low) / 10, Math.abs(high) / 1e9)
  return [low - margin, high + margin]
}
