// Sends hearts. The client combines fast taps into one request, and stores them during an outage.

import * as notices from './notices.js'

/**
 * @param {import('../../../sdk/js/types/index.d.ts').Chat} tally
 * @param {string} stream
 */
export function sendHearts(tally, stream) {
  // This item says that some hearts have no outcome yet. Their calls may be over, as after a reload.
  const item = `hearts ${stream}`
  let calls = 0
  let doubted = sessionStorage.getItem(item) !== null
  const save = () => (calls > 0 || doubted ? sessionStorage.setItem(item, '') : sessionStorage.removeItem(item))

  return {
    async tap() {
      calls++
      save()
      await tally.increaseContribution(stream, 'hearts').catch((error) => {
        if (!error.definite) return void (doubted = true) // the client still sends it
        notices.showBriefly('heart', error, notices.whyNotCounted('heart', error) ?? 'Your heart was not saved.')
      })
      calls--
      save()
    },

    /** @param {boolean} open whether the stream is open, as a node has just reported */
    numbersArrived(open) {
      if (!doubted) return
      if (!open) notices.showBriefly('heart', 'hearts without an outcome', 'The stream has ended, so your last hearts may not have been counted.')
      doubted = false
      save()
    },
  }
}
