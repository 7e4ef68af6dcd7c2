// The elements <tally-like> and <tally-count>. Every node serves them as /tally.js.

import { TallyCount } from './count.js'
import { TallyLike } from './like.js'
import { Views } from './views.js'
import { Visitor } from './visitor.js'

/**
 * Defines the elements, unless another copy of the script has.
 *
 * @param {string} url of the node
 * @param {{needsTokens: boolean, likesCreateCounters: boolean}} settings of the node: see httpapi/internal/tallyjs
 */
export function define(url, { needsTokens, likesCreateCounters }) {
  if (customElements.get('tally-like')) return
  const visitor = new Visitor(url, needsTokens)
  const views = new Views()
  customElements.define('tally-like', class extends TallyLike {
    visitor = visitor
    initialValue = likesCreateCounters ? 0 : undefined
  })
  customElements.define('tally-count', class extends TallyCount {
    visitor = visitor
    views = views
  })
}
