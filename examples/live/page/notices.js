// Tells the visitor what went wrong. Each subject has its own notice, so that a like does not remove
// or replace the refusal of a gift.

const BRIEF_MS = 10_000

/** @typedef {'numbers' | 'like' | 'heart' | 'vote' | 'gift'} Subject */

/** The only error whose text is written for visitors. That of others is for the developer. */
export class InputError extends Error {}

/** @type {Map<Subject, {text: string}>} */
const notices = new Map()

/**
 * Shows a notice until it is cleared.
 *
 * @param {Subject} subject
 * @param {unknown} error
 * @param {string} text
 */
export function show(subject, error, text) {
  notices.set(subject, { text: explain(error, text) })
  draw()
}

/** @type {typeof show} */
export function showBriefly(subject, error, text) {
  show(subject, error, text)
  const notice = notices.get(subject)
  setTimeout(() => notices.get(subject) === notice && clear(subject), BRIEF_MS)
}

/** @param {Subject} subject */
export function clear(subject) {
  if (notices.delete(subject)) draw()
}

/**
 * Returns what a visitor reads about an error, and logs the error itself.
 *
 * @param {unknown} error
 * @param {string} text
 */
export function explain(error, text) {
  console.error(error)
  return error instanceof InputError ? error.message : text
}

function draw() {
  const element = /** @type {HTMLElement} */ (document.querySelector('#problem'))
  element.textContent = [...notices.values()].map(({ text }) => text).join(' ')
}

/**
 * Explains a refusal that another try would not overcome. It returns undefined for other errors.
 *
 * @param {string} subject such as "heart"
 * @param {{reason?: string}} error
 */
export function whyNotCounted(subject, { reason }) {
  if (reason === 'group_closed') return `The stream has ended, so your ${subject} was not counted.`
  return reason === 'banned' ? `You are banned, so your ${subject} was not counted.` : undefined
}
