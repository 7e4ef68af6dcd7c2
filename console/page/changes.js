import { $, element } from './dom.js'

const RETRY_MS = 1000

/** @type {Set<string>} the subjects of the pending changes */
const pending = new Set()

/** Thrown by a change that has found nothing to do. */
export class NoChange extends Error {
  definite = true
}

/** @type {(subject: string) => boolean} */
export const isPending = (subject) => pending.has(subject)

/**
 * Makes the change of one gesture. The page shows it until its outcome is known, and then shows its
 * error until that is dismissed. Both stay in view when the user opens something else.
 *
 * @param {object} change
 * @param {string} change.subject what it changes; other gestures for this subject are ignored meanwhile
 * @param {string} change.action such as "Increase likes in room"
 * @param {(options: {idempotencyKey?: string}) => Promise<unknown>} change.send
 * @param {() => Promise<boolean> | boolean} [change.ask] whether the user wants it
 * @returns {Promise<boolean>} whether it was applied
 */
export async function makeChange({ subject, action, send, ask = () => true }) {
  if (pending.has(subject)) return false
  pending.add(subject)
  const notice = element('div', { className: 'pending', role: 'status' }, element('p', {}, element('b', {}, action), ' is pending. Wait for its outcome.'))
  $('#changes').prepend(notice)
  try {
    if (!await ask()) return false
    await settle(send)
    return true
  } catch (error) {
    showFailure(action, error)
    return false
  } finally {
    notice.remove()
    pending.delete(subject)
  }
}

/** @param {(options: {idempotencyKey?: string}) => Promise<unknown>} send is repeated with its key while its outcome is unknown */
async function settle(send) {
  for (let options = {}; ;) {
    try {
      return await send(options)
    } catch (error) {
      if (error.reason !== 'outcome_unknown') throw error
      options = { idempotencyKey: error.idempotencyKey }
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
  }
}

/**
 * @param {string} action
 * @param {Error & {definite?: boolean}} error
 */
function showFailure(action, { definite, message }) {
  const outcome = definite === false ? ' may or may not have been applied. Check the counter before you try again.' : ` failed, and nothing was changed: ${message}`
  const notice = element('div', { role: 'alert' }, element('p', {}, element('b', {}, action), outcome), element('button', { onclick: () => notice.remove() }, 'Dismiss'))
  $('#changes').prepend(notice)
}
