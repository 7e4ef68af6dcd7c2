/** @type {(selector: string) => HTMLElement} */
export const $ = (selector) => document.querySelector(selector)

/**
 * Creates an element. Strings become text, never HTML.
 *
 * @param {string} name
 * @param {object} [properties]
 * @param {...(Node | string)} children
 */
export function element(name, properties, ...children) {
  const created = Object.assign(document.createElement(name), properties)
  created.append(...children)
  return created
}

/**
 * Sets a text, unless it is there already. Screen readers would repeat it.
 *
 * @param {Node} place
 * @param {string} text
 */
export function write(place, text) {
  if (place.textContent !== text) place.textContent = text
}

/**
 * If the element with the focus is gone or hidden, gives the focus to another one.
 *
 * @param {HTMLElement} [heir] by default, the title of what is open
 */
export function recoverFocus(heir = $('.opened:not([hidden]) h2') ?? $('h1 a')) {
  const focused = document.activeElement
  if (focused === document.body || focused.getClientRects().length === 0) heir.focus({ preventScroll: true })
}

/**
 * Shows one row for each item. A row stays while its ID does, so it keeps the focus and a click.
 * If the row with the focus is removed, the row that takes its place gets the focus.
 *
 * @template Item
 * @param {HTMLElement} list
 * @param {Item[]} items
 * @param {(item: Item) => string} idOf
 * @param {(item: Item) => HTMLElement} create
 * @param {(row: HTMLElement, item: Item) => void} update
 */
export function showRows(list, items, idOf, create, update) {
  const ids = new Set(items.map(idOf))
  const focused = document.activeElement
  const place = [...list.children].findIndex((row) => row.contains(focused))
  for (const row of [...list.children]) if (!ids.has(row.dataset.id)) row.remove()
  const rows = new Map([...list.children].map((row) => [row.dataset.id, row]))
  items.forEach((item, i) => {
    const row = rows.get(idOf(item)) ?? create(item)
    row.dataset.id = idOf(item)
    if (list.children[i] !== row) list.insertBefore(row, list.children[i] ?? null)
    update(row, item)
  })
  if (place < 0 || document.activeElement === focused) return
  const heir = focused.isConnected ? focused : (list.children[place] ?? list.lastChild)?.querySelector('a, button')
  heir?.focus({ preventScroll: true })
  recoverFocus()
}

/**
 * Shows names and their values, with bars. `link` gives the address of a name, if it has one.
 *
 * @param {HTMLElement} list
 * @param {{name: string, value: number | string, rank?: number}[]} entries
 * @param {(name: string) => string} [link]
 */
export function showRanks(list, entries, link) {
  const greatest = Math.max(1, ...entries.map(({ value }) => Number(value)))
  const create = ({ name }) => element('li', {}, element('small'), element(link ? 'a' : 'span', link && { href: link(name) }, showName(name)), element('span', { className: 'number' }))
  showRows(list, entries, ({ name }) => name, create, (row, { value, rank }) => {
    write(row.firstChild, rank ? format(rank) : '')
    write(row.lastChild, format(value))
    row.style.setProperty('--share', `${(100 * Math.max(0, Number(value))) / greatest}%`)
  })
}

/** @type {(label: string, text: string, className: string) => HTMLElement} */
export function cell(label, text, className) {
  const created = element('td', { className }, text)
  created.dataset.label = label // for narrow screens, which have no head of the table
  return created
}

/**
 * Returns a name so that it looks unlike all others. If it has spaces or other characters that a
 * reader would miss, it is quoted, and these characters are made visible.
 *
 * @param {string} name
 */
export function showName(name) {
  if (!/^[ "]| $| {2}|[^\S ]|\p{C}/u.test(name)) return name
  return `"${name.replace(/[\s\p{C}␣\\]/gu, (letter) => (letter === ' ' ? '␣' : `\\u{${letter.codePointAt(0).toString(16)}}`))}"`
}

/** @type {(group: string) => string} */
export const groupLink = (group) => `#${encodeURIComponent(group)}`

/** @type {(value: number | bigint | string) => string} A string is an integer of any size. */
export const format = (value) => (typeof value === 'string' ? BigInt(value) : value).toLocaleString('en')

/** @param {number} bytes */
export function formatBytes(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  const value = bytes / 1024 ** power
  return `${Number(value.toFixed(value < 100 ? 1 : 0))} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`
}

/** @type {(count: number, noun: string) => string} */
export const plural = (count, noun) => `${format(count)} ${noun}${count === 1 ? '' : 's'}`

/**
 * Calls a function repeatedly, with a pause after each call.
 *
 * @param {number} pauseMs
 * @param {AbortSignal} signal
 * @param {() => unknown} run
 */
export async function repeat(pauseMs, signal, run) {
  while (!signal.aborted) {
    await run()
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
}
