// The elements <tally-like> and <tally-count>. Every node serves them as /tally.js.

import { TallyCount } from './count.js'
import { TallyLike } from './like.js'
import { Visitor } from './visitor.js'

/**
 * Defines the elements, unless another copy of the script has.
 *
 * @param {string} url of the node
 * @param {boolean} needsTokens whether the node requires tokens
 */
export function define(url, needsTokens) {
  if (customElements.get('tally-like')) return
  const visitor = new Visitor(url, needsTokens)
  customElements.define('tally-like', class extends TallyLike { visitor = visitor })
  customElements.define('tally-count', class extends TallyCount { visitor = visitor })
}
