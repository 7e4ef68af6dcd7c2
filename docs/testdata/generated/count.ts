// This program uses the types that scripts/install_test.sh generates from openapi.yaml, without a cast.
// It does not retry: see docs/using/retries.md#write-a-client-in-another-language.

import createClient from 'openapi-fetch'
import type { components, paths } from './api.js'

declare const process: { argv: string[] }

const client = createClient<paths>({ baseUrl: process.argv[2] })
const group = 'ts:room'
const wallet = 'ts:wallet:ann'

function dataOf<T>({ data, error }: { data?: T, error?: components['schemas']['Problem'] }): T {
  if (data === undefined) throw new Error(error?.detail)
  return data
}

function expect<T>(got: T, want: NoInfer<T>): void {
  if (got !== want) throw new Error(`got ${got}, want ${want}`)
}

// Fill a wallet. A value beyond 2^53 must be sent as a string, and any other can be.
const { revision } = dataOf(await client.PUT('/v1/groups/{group}/counters', {
  params: { path: { group: wallet } },
  body: { counters: { coins: '80' } },
}))

// Send a gift twice.
const operations: components['schemas']['Operation'][] = [
  { op: 'once', group: wallet, id: 'gift:1', ttl: '24h' },
  { op: 'decrease', group: wallet, counters: { coins: 50 }, min: 0 },
  { op: 'increase', group, counters: { roses: 1 } },
  { op: 'increase-contribution', group, user: 'ann', counters: { coins: 50 } },
]
const [, paid] = dataOf(await client.POST('/v1/batch', { body: { operations } })).results
expect('counters' in paid && paid.counters.coins, 30)
const repeated = await client.POST('/v1/batch', { body: { operations } })
expect(repeated.error?.code, 'already_applied' satisfies components['schemas']['ProblemCode'])

// Read and rank.
const coins = { params: { path: { group, key: 'coins' } } }
expect<number>(dataOf(await client.GET('/v1/groups/{group}/counters', { params: { path: { group } } })).counters.roses, 1)
expect<number>(dataOf(await client.GET('/v1/groups/{group}/counters/{key}', coins)).value, 50)
expect(dataOf(await client.GET('/v1/groups/{group}/counters/{key}/contributions', coins)).entries[0].user, 'ann')

// Query. The fields of a result tell its type.
const reads = [{ group: wallet }, { group, contributors: 'coins' }]
const [balance, givers] = dataOf(await client.POST('/v1/query', { body: { reads } })).results
expect('counters' in balance && balance.counters.coins, 30)
expect('entries' in givers && 'group' in givers && givers.entries[0].user, 'ann')

// Long-poll.
const { events: [event] } = dataOf(await client.GET('/v1/groups/{group}/watch', {
  params: { path: { group: wallet }, query: { after: String(revision) } },
}))
expect(event.type === 'decrease' && event.value + event.delta, 80)

const like = await client.POST('/v1/groups/{group}/counters/{key}/increase', {
  params: { path: { group: 'room', key: 'likes' } },
  body: { value: 1 },
})
console.log(dataOf(like).value)
