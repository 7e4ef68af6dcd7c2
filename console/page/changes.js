// No single click or tap changes data. Every write opens one dialog, which names the action and its
// target, and the second tap of a double tap cannot confirm it.
//
// The views have no client that can write. They describe a change, and get the client only after
// the user has confirmed it. So rows may move at any time: a stray click at most opens a dialog.

import { ask } from './dialog.js'
import { $, element, recoverFocus } from './dom.js'

const RETRY_MS = 1000

/**
 * @typedef {import('../../sdk/js/types/index.d.ts').Chat} Client
 *
 * @typedef {object} Change
 * @property {string} subject the counter or hold that it changes
 * @property {string} verb such as "Increase"
 * @property {string} action such as "Increase likes by 1 in room"
 * @property {(string | Promise<string>)[]} [consequences] what else the user must know; empty texts are left out
 * @property {(tally: Client, options: {idempotencyKey?: string}) => Promise<unknown>} send
 */

/** Thrown by a change that has found nothing to do. */
export class NoChange extends Error {
  definite = true
}

/**
 * Makes the changes of one session. The page shows each until its outcome is known, and then shows
 * its error until that is dismissed. Both stay in view when the user opens something else.
 */
export class Changes {
  #tally
  #signal
  /** @type {Map<string, Promise<boolean>>} the outcome of the last pending change of each subject */
  #pending = new Map()

  /**
   * @param {Client} tally
   * @param {AbortSignal} signal ends the session, and removes its notices, because they contain names and values
   */
  constructor(tally, signal) {
    this.#tally = tally
    this.#signal = signal
    signal.addEventListener('abort', () => $('#changes').replaceChildren())
    addEventListener('beforeunload', (event) => this.#pending.size > 0 && event.preventDefault(), { signal })
  }

  /** How many changes the page shows as pending, or as having an unknown outcome. */
  get unsettled() {
    return $('#changes').querySelectorAll('.pending, .unknown').length
  }

  /**
   * Asks the user, and then makes the change after all earlier ones of its subject.
   *
   * @param {Change} change
   * @returns {Promise<boolean>} whether it was applied
   */
  async make(change) {
    const queued = this.#pending.has(change.subject) ? 'An earlier change of it is still pending. This change is made in addition, after that one.' : ''
    const consequences = Promise.all([...change.consequences ?? [], queued]).then((texts) => texts.filter(Boolean))
    if (!await ask({ ...change, consequences }, this.#signal)) return false

    const outcome = this.#makeAfter(this.#pending.get(change.subject), change)
    this.#pending.set(change.subject, outcome)
    const applied = await outcome
    if (this.#pending.get(change.subject) === outcome) this.#pending.delete(change.subject)
    return applied
  }

  /**
   * @param {Promise<unknown> | undefined} earlier
   * @param {Change} change
   */
  async #makeAfter(earlier, { action, send }) {
    const notice = element('div', { className: 'pending', role: 'status' }, element('p', {}, element('b', {}, action), ' is pending. Wait for its outcome.'))
    $('#changes').prepend(notice)
    try {
      await earlier
      if (this.#signal.aborted) return false
      await settle((options) => send(this.#tally, options))
      return true
    } catch (error) {
      if (!this.#signal.aborted) showFailure(action, error)
      return false
    } finally {
      notice.remove()
    }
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
  const [className, outcome] = definite === false
    ? ['unknown', ' may or may not have been applied. Check the counter before you try again.']
    : ['failed', ` failed, and nothing was changed: ${message}`]
  const dismiss = () => {
    notice.remove()
    recoverFocus()
  }
  const notice = element('div', { className, role: 'alert' }, element('p', {}, element('b', {}, action), outcome), element('button', { onclick: dismiss }, 'Dismiss'))
  $('#changes').prepend(notice)
}
