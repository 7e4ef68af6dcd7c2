// Every call of the page. The nodes check each against rules.yaml. view.js draws the results.

import { connect } from '../../../sdk/js/src/index.js'
import { ENDPOINTS } from './endpoints.js'
import { POSTS } from './posts.js'
import * as view from './view.js'

// Reading needs no token. The first view or like makes this browser a guest.
const tally = connect(ENDPOINTS, { guest: true })
tally.on('netStateChange', ({ data }) => view.showProblem(data.state === 'connected' ? '' : 'Likes and views are not available right now. The page keeps trying.'))

// The client puts all live queries on one connection. The text of an error is for you, not for visitors.
for (const { group } of POSTS) {
  tally.live([{ group, mine: true }], ([{ counters, contributions, error }]) => {
    if (error) console.error(error)
    view.showPost(group, counters ?? {}, Boolean(contributions?.likes?.value))
  })
}
tally.live([{ ranking: 'most-liked', limit: 3 }], ([{ entries }]) => view.showMostLiked(entries ?? []))

view.onLike((group, liked) => (liked ? tally.contribute(group, 'likes') : tally.withdraw(group, 'likes')))

// The client sends views in batches, within the rate limit.
view.onSeen((group) => tally.increase(group, 'views').catch(console.error))
