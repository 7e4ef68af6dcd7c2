// How many changes a consumer asks for, and how many it gets at once. client/pagesize.go has the same rules.

// A page ends with the revision that brings it to PAGE_EVENTS. So does the response to a poll, unless it asks for more.
const PAGE_EVENTS = 512
const POLL_EVENTS_MAX = 4096
// This is far below the time limit of a poll.
const DOWNLOAD_MS = 2000

/**
 * Returns the headers of the poll after one that has brought so many events. A consumer with a backlog
 * asks for as many as its link carries in DOWNLOAD_MS.
 *
 * @param {number} events
 * @param {number} tookMs
 * @returns {import('../transport/request.js').Headers}
 */
export function nextPollHeaders(events, tookMs) {
  const fitting = Math.min(Math.floor((events * DOWNLOAD_MS) / Math.max(tookMs, 1)), POLL_EVENTS_MAX)
  return events < PAGE_EVENTS || fitting <= PAGE_EVENTS ? {} : { Prefer: `events=${fitting}` }
}

/**
 * Divides the changes of a response into at least one page.
 *
 * @param {import('../../types/index.d.ts').LoggedChange[]} changes
 * @param {string} cursor of the response
 * @returns {import('../../types/index.d.ts').ChangePage[]}
 */
export function splitPages(changes, cursor) {
  const pages = []
  let start = 0
  for (let i = 0; i < changes.length; i++) {
    if (i - start >= PAGE_EVENTS && changes[i].revision !== changes[i - 1].revision) {
      pages.push({ changes: changes.slice(start, i), cursor: changes[i - 1].cursor })
      start = i
    }
  }
  return [...pages, { changes: changes.slice(start), cursor }]
}
