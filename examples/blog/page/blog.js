// Every call of the page. The nodes check each against rules.yaml. view.js draws the results.

import { connect } from '../../../sdk/js/src/index.js'
import { ENDPOINTS } from './endpoints.js'
import { POSTS } from './posts.js'
import * as view from './view.js'

// Reading needs no token. The first view or like makes this browser a guest.
const tally = connect(ENDPOINTS, { guest: true })
tally.on('netStateChange', ({ data }) => view.showProblem('connection', data.state === 'connected' ? '' : 'Likes and views are not available right now. The page keeps trying.'))

// The client puts all live queries on one connection. The text of an error is for you, not for visitors.
for (const { group } of POSTS) {
  // A click shows at once, and the last one wins, also while the browser is offline.
  const like = tally.liveContribution(group, 'likes', (shown) => view.showLike(group, shown))
  view.onLike(group, like.toggle)
  tally.live([{ group, keys: ['views'] }], ([{ counters, error }]) => (error ? console.error(error) : view.showViews(group, counters.views)))
}
tally.live([{ ranking: 'most-liked', limit: 3 }], ([{ entries, error }]) => (error ? console.error(error) : view.showMostLiked(entries)))

// The client sends views in batches, within the rate limit.
view.onSeen((group) => tally.increase(group, 'views').catch(console.error))
