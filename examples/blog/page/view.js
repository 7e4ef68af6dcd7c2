// Draws the page. It makes no calls.

import { POSTS } from './posts.js'

/** @type {(selector: string, parent?: ParentNode) => any} */
const find = (selector, parent = document) => parent.querySelector(selector)
const format = new Intl.NumberFormat('en').format

/** @type {Map<string, HTMLElement>} by group */
const cards = new Map(POSTS.map(({ group, topic, title, minutes }, i) => {
  const card = find('#post').content.firstElementChild.cloneNode(true)
  card.id = group
  find('small', card).textContent = `${topic} · ${minutes} min`
  find('h2', card).textContent = title
  find('button svg', card).ariaLabel = `Like “${title}”`
  paint(find('.cover', card), i)
  return [group, card]
}))
find('main').append(...cards.values())

/**
 * Gives each post a landscape of its own.
 *
 * @param {SVGElement} cover
 * @param {number} seed
 */
function paint(cover, seed) {
  const noise = (/** @type {number} */ n) => Math.abs(Math.sin(seed * 12.9 + n * 78.2) * 437) % 1
  cover.style.setProperty('--hue', String([25, 235, 300, 70, 165][seed % 5] + noise(1) * 30))
  find('circle', cover).setAttribute('cx', 40 + noise(2) * 220)
  cover.querySelectorAll('path').forEach((ridge, depth) => {
    const peaks = Array.from({ length: 9 }, (_, x) => `${x * 37.5} ${42 + depth * 28 + noise(depth * 9 + x + 3) * (44 - depth * 10)}`)
    ridge.setAttribute('d', `M0 140L${peaks.join('L')}V140z`)
  })
}

/** @type {Set<string>} the posts with a click that the client still sends */
const clicked = new Set()

/**
 * @param {string} group
 * @param {import('../../../sdk/js/types/index.d.ts').ShownContribution} like
 */
export function showLike(group, { counter, value, pending, error }) {
  const button = find('button', cards.get(group))
  find('.likes', button).textContent = counter === undefined ? '' : format(counter)
  button.disabled = counter === undefined
  button.ariaPressed = String(value > 0)
  button.ariaBusy = pending ? 'true' : null
  if (pending) return void clicked.add(group)
  if (clicked.has(group)) showProblem(group, error ? 'Your click was not saved. Please try again later.' : '')
  clicked.delete(group)
}

/**
 * @param {string} group
 * @param {number | bigint | undefined} views
 */
export function showViews(group, views) {
  find('.views', cards.get(group)).textContent = views === undefined ? '' : format(views)
}

/** @type {Map<string, HTMLElement>} each post keeps its row, so that its link keeps the keyboard's focus */
const rows = new Map(POSTS.map(({ group, title }) => {
  const row = find('#entry').content.firstElementChild.cloneNode(true)
  Object.assign(find('a', row), { href: `#${group}`, textContent: title })
  return [group, row]
}))

/** @param {{group: string, value: number | bigint}[]} entries */
export function showMostLiked(entries) {
  const [list, focused] = [find('#top'), find('#top a:focus')]
  const liked = entries.filter(({ group, value }) => value > 0 && rows.has(group))
  liked.forEach(({ group, value }, i) => {
    const row = rows.get(group)
    find('b', row).textContent = format(value)
    if (list.children[i] !== row) list.insertBefore(row, list.children[i] ?? null)
  })
  while (list.children.length > liked.length) list.lastChild.remove()
  // A row that moves or leaves loses the focus.
  if (focused) (focused.isConnected ? focused : find('#top li:last-child a'))?.focus({ preventScroll: true })
  find('#no-likes').hidden = liked.length > 0
}

/** @type {Map<string, string>} by subject, so that a saved click does not hide the failure of another */
const problems = new Map()

/**
 * @param {string} subject
 * @param {string} text is empty when the problem is over
 */
export function showProblem(subject, text) {
  problems.set(subject, text)
  find('#problem').textContent = [...new Set(problems.values())].filter(Boolean).join(' ')
}

/**
 * @param {string} group
 * @param {() => void} toggle
 */
export function onLike(group, toggle) {
  find('button', cards.get(group)).onclick = toggle
}

/** @param {(group: string) => void} seen called once for each post, when half of it is on the screen */
export function onSeen(seen) {
  const observer = new IntersectionObserver((entries) => {
    for (const target of new Set(entries.filter((entry) => entry.isIntersecting).map((entry) => entry.target))) {
      observer.unobserve(target)
      seen(target.id)
    }
  }, { threshold: 0.5 })
  for (const card of cards.values()) observer.observe(card)
}
