// Tells a quiet stream from an unavailable cluster. The event netStateChange comes too late for a
// live stream, because it waits for several attempts, each of which can take seconds.

const QUIET_MS = 5000
const READ_TIMEOUT_MS = 5000 // longer than an election

/**
 * Tries a read whenever the page has had no new numbers for a while.
 *
 * @param {(options: {timeout: number}) => Promise<unknown>} read
 * @param {(unavailable: boolean) => void} show
 * @returns {() => void} call it when numbers arrive
 */
export function detectOutages(read, show) {
  let timer = setTimeout(check, QUIET_MS)

  function check() {
    read({ timeout: READ_TIMEOUT_MS }).then(() => report(false), () => report(true))
  }

  /** @param {boolean} unavailable */
  function report(unavailable) {
    show(unavailable)
    clearTimeout(timer)
    timer = setTimeout(check, QUIET_MS)
  }

  return () => report(false)
}
