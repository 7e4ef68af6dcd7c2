import { $, element } from './dom.js'

const RETRY_MS = 1000

/**
 * @typedef {object} Change
 * @property {string} subject the counter or hold that it changes
 * @property {string} action such as "Increase likes in room"
 * @property {(options: {idempotencyKey?: string}) => Promise<unknown>} send
 * @property {() => Promise<string | undefined>} [question] returns what the user must confirm first, if anything
 * @property {boolean} [everyClick] it waits for a pending change of its subject; other changes are ignored meanwhile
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
  #signal
  /** @type {Map<string, Promise<boolean>>} the outcome of the last pending change of each subject */
  #pending = new Map()

  /** @param {AbortSignal} signal ends the session, and removes its notices, because they contain names and values */
  constructor(signal) {
    this.#signal = signal
    signal.addEventListener('abort', () => $('#changes').replaceChildren())
    addEventListener('beforeunload', (event) => this.#pending.size > 0 && event.preventDefault(), { signal })
  }

  /** How many changes the page shows as pending, or as having an unknown outcome. */
  get unsettled() {
    return $('#changes').querySelectorAll('.pending, .unknown').length
  }

  /** @type {(subject: string) => boolean} */
  isPending = (subject) => this.#pending.has(subject)

  /**
   * @param {Change} change
   * @returns {Promise<boolean>} whether it was applied
   */
  async make(change) {
    const earlier = this.#pending.get(change.subject)
    if (earlier && !change.everyClick) return false
    const outcome = this.#makeAfter(earlier, change)
    this.#pending.set(change.subject, outcome)
    const applied = await outcome
    if (this.#pending.get(change.subject) === outcome) this.#pending.delete(change.subject)
    return applied
  }

  /**
   * @param {Promise<unknown> | undefined} earlier
   * @param {Change} change
   */
  async #makeAfter(earlier, { action, send, question }) {
    const notice = element('div', { className: 'pending', role: 'status' }, element('p', {}, element('b', {}, action), ' is pending. Wait for its outcome.'))
    $('#changes').prepend(notice)
    try {
      await earlier
      const text = await question?.()
      if (this.#signal.aborted || (text && !confirm(text))) return false
      await settle(send)
      return true
    } catch (error) {
      if (!this.#signal.aborted) showFailure(action, error)
      return false
    } finally {
      notice.remove()
    }
  }
}

/** @param {Change["send"]} send is repeated with its key while its outcome is unknown */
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
  const notice = element('div', { className, role: 'alert' }, element('p', {}, element('b', {}, action), outcome), element('button', { onclick: () => notice.remove() }, 'Dismiss'))
  $('#changes').prepend(notice)
}
