// The blog of docs/using/tutorial.md: likes, views, claps and a ranking.

import { useEffect } from 'react'
import { connect } from 'tally-sdk'
import { useContribution, useCounter, useRanking } from 'tally-sdk/react'

const tally = connect('http://127.0.0.1:8001', { guest: true })
const posts = Array.from({ length: 50 }, (_, i) => `post:${i + 1}`)
const viewed = new Set() // in development, React's strict mode runs each effect twice

/** @param {{post: string}} props */
function Post({ post }) {
  const likes = useContribution(tally, post, 'likes')
  const views = useCounter(tally, post, 'views')
  const claps = useCounter(tally, post, 'claps', { includeQueued: true })
  const clap = () => tally.increase(post, 'claps', { timeout: 300_000 }).catch(console.error)

  useEffect(() => {
    if (!viewed.has(post)) tally.increase(post, 'views').catch(console.error)
    viewed.add(post)
  }, [post])

  return (
    <article>
      <h2>{post}</h2>
      <button disabled={!likes.loaded} aria-pressed={likes.loaded ? likes.value > 0 : undefined} onClick={likes.toggle}>Likes: {likes.counter}</button>
      <button onClick={clap}>Claps: {claps.value}</button>
      <p>Views: {views.value}</p>
      {likes.error && <p role="alert">Likes are not available right now.</p>}
    </article>
  )
}

function MostLiked() {
  const { entries = [] } = useRanking(tally, 'most-liked', { limit: 3 })
  const liked = entries.filter(({ value }) => value > 0) // counters at 0 are ranked, too
  return <ol>{liked.map(({ group, value }) => <li key={group}>{group} ♥ {value}</li>)}</ol>
}

export default function Blog() {
  return <><MostLiked />{posts.map((post) => <Post key={post} post={post} />)}</>
}
