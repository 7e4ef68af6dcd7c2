import { element, recoverFocus } from './dom.js'

// Longer than the pause within a double click, which systems limit to half a second by default.
const STILL_MS = 600

/**
 * Asks whether to make a change. The button that agrees begins to work only when the dialog has
 * been complete and untouched for a moment, so the taps that opened the dialog cannot reach it.
 * Likewise, the taps that follow the answer cannot reach the page behind the dialog.
 *
 * @param {object} question
 * @param {string} question.verb the label of the button that agrees
 * @param {string} question.action
 * @param {Promise<string[]>} question.consequences must not be rejected
 * @param {AbortSignal} signal cancels
 * @returns {Promise<boolean>}
 */
export function ask({ verb, action, consequences }, signal) {
  const details = element('div', { id: 'consequences', role: 'status' }, element('p', { className: 'quiet' }, 'Checking what this affects'))
  const cancel = element('button', { autofocus: true }, 'Cancel')
  // Unlike the attribute disabled, ariaDisabled lets the keyboard reach the button meanwhile.
  const agree = element('button', { className: 'main', ariaDisabled: true }, verb)
  const dialog = element('dialog', {}, element('h2', { id: 'question' }, `${action}?`), details, element('footer', {}, cancel, agree))
  dialog.setAttribute('aria-labelledby', 'question')
  dialog.setAttribute('aria-describedby', details.id)

  let timer
  const awaitStillness = () => {
    clearTimeout(timer)
    timer = setTimeout(() => (agree.ariaDisabled = false), STILL_MS)
  }
  consequences.then((texts) => {
    details.replaceChildren(...texts.map((text) => element('p', {}, text)))
    dialog.onpointerdown = awaitStillness
    awaitStillness()
  })

  return new Promise((resolve) => {
    const refuse = () => answer(false)
    const answer = (agreed) => {
      signal.removeEventListener('abort', refuse)
      dialog.onclose = null
      dialog.close()
      dialog.remove()
      recoverFocus()
      resolve(agreed)
    }
    // A user can allow more time for a double click. Its second click then still has the detail 2.
    const press = (agreed, { detail }) => {
      if (detail > 1) return
      if (detail === 1) shield(dialog.getBoundingClientRect()) // the keyboard has the detail 0
      answer(agreed)
    }
    agree.onclick = (event) => agree.ariaDisabled === 'false' && press(true, event)
    cancel.onclick = (event) => press(false, event)
    dialog.onclose = refuse
    signal.addEventListener('abort', refuse)
    document.body.append(dialog)
    dialog.showModal()
  })
}

/**
 * Absorbs the taps on an area of the window, until the area has been untouched for a moment.
 *
 * @param {DOMRect} area
 */
function shield({ left, top, width, height }) {
  const cover = element('div', { className: 'shield' })
  Object.assign(cover.style, { left: `${left}px`, top: `${top}px`, width: `${width}px`, height: `${height}px` })
  let timer
  const awaitStillness = () => {
    clearTimeout(timer)
    timer = setTimeout(() => cover.remove(), STILL_MS)
  }
  cover.onpointerdown = awaitStillness
  cover.onmousedown = (event) => event.preventDefault() // it would take the focus away
  awaitStillness()
  document.body.append(cover)
}
