// Draws the page. It knows nothing of Tally.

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

/**
 * A post whose counters do not exist has no numbers, and cannot be liked.
 *
 * @param {string} group
 * @param {Record<string, number | bigint>} counters
 * @param {boolean} liked
 */
export function showPost(group, { likes, views }, liked) {
  const card = cards.get(group)
  find('.likes', card).textContent = likes === undefined ? '' : format(likes)
  find('.views', card).textContent = views === undefined ? '' : format(views)
  find('button', card).disabled = likes === undefined
  find('button', card).ariaPressed = String(liked)
}

/** @param {{group: string, value: number | bigint}[]} entries */
export function showMostLiked(entries) {
  find('#top').replaceChildren(...entries.filter(({ value }) => value > 0).map(({ group, value }) => {
    const item = find('#entry').content.firstElementChild.cloneNode(true)
    Object.assign(find('a', item), { href: `#${group}`, textContent: POSTS.find((post) => post.group === group)?.title ?? group })
    find('b', item).textContent = format(value)
    return item
  }))
}

/** @param {string} text */
export function showProblem(text) {
  find('#problem').textContent = text
}

/** @param {(group: string, liked: boolean) => Promise<unknown>} change */
export function onLike(change) {
  for (const [group, card] of cards) {
    const button = find('button', card)
    button.addEventListener('click', async () => {
      if (button.ariaBusy) return
      button.ariaBusy = 'true'
      await change(group, button.ariaPressed !== 'true').then(() => showProblem(''), (error) => {
        console.error(error)
        showProblem(error.definite ? 'Your click was not saved. Please try again later.' : 'Your click will be saved when the connection is back.')
      })
      button.ariaBusy = null
    })
  }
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
