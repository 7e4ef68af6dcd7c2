// Compile-time checks: code written for the original, and the original's
// signatures (its documentation, and its package's declarations of version 3.4.3).

import sdk, { TIM, TencentCloudChat, TallyError, type Chat, type ChatSDK, type Int64, type Part } from '../dist/tally.mjs'

// The calls as the original declares them.
interface Original {
  setGroupCounters(options: { groupID: string; counters: any }): Promise<any>
  increaseGroupCounter(options: { groupID: string; key: string; value: number }): Promise<any>
  decreaseGroupCounter(options: { groupID: string; key: string; value: number }): Promise<any>
  getGroupCounters(options: { groupID: string; keyList?: Array<string> }): Promise<any>
  on(eventName: string, handler: (event: any) => void, context?: any): void
  off(eventName: string, handler: (event: any) => void, context?: any): void
}

const chat = TIM.create({ SDKAppID: 1, endpoints: ['http://127.0.0.1:8101'], userID: 'ann', token: 't' })
export const original: Original = chat
export const names: { EVENT: { GROUP_COUNTER_UPDATED: 'onGroupCounterUpdated' } }[] = [sdk, TIM, TencentCloudChat]
export const single: Chat = TencentCloudChat.create({ baseURL: 'http://127.0.0.1:8101' })

// What comes back, as documented and as shipped.
export async function results() {
  const increased = await chat.increaseGroupCounter({ groupID: 'g', key: 'a', value: 2n })
  const { groupID, key, value }: { groupID: string; key: string; value: number | bigint } = increased.data
  const counters: Record<string, Int64> = increased.data.counters
  const all: Record<string, Int64> = (await chat.getGroupCounters({ groupID })).data.counters
  return { key, value, counters, all }
}

chat.on(TIM.EVENT.GROUP_COUNTER_UPDATED, function (event) {
  const { groupID, key, value }: { groupID: string; key: string; value: Int64 } = event.data
  return [groupID, key, value]
})
chat.on(TIM.EVENT.GROUP_COUNTER_DELETED, (event) => {
  // @ts-expect-error a deleted counter has no value
  return event.data.value
})
// @ts-expect-error there is no such event
chat.on('onNothing', () => {})

const room: ChatSDK = chat
room.on(TencentCloudChat.EVENT.ERROR, (event) => event.data.code)
room.off(TencentCloudChat.EVENT.MESSAGE_RECEIVED, () => {})
void room.joinGroup({ groupID: 'g', type: TencentCloudChat.TYPES.GRP_AVCHATROOM })

chat.joinGroup({ groupID: 'g', signal: new AbortController().signal }).catch((error: unknown) => {
  if (error instanceof TallyError) return [error.code.toFixed(), error.definite, error.idempotencyKey?.length]
})

void chat.batchGroupCounters({ operations: [{ op: 'delete', groupID: 'g' }, { op: 'set', groupID: 'g', counters: { a: 1 } }] })

// @ts-expect-error an operation needs its counters
void chat.batchGroupCounters({ operations: [{ op: 'set', groupID: 'g' }] })
// @ts-expect-error a value is a number or a bigint
void chat.increaseGroupCounter({ groupID: 'g', key: 'a', value: '2' })
// @ts-expect-error a group is needed
void chat.getGroupCounters({})
// @ts-expect-error reads have no idempotency key
void chat.getGroupCounters({ groupID: 'g', idempotencyKey: 'k' })

// Each result of a query has the type of its part.
chat.live([{ group: 'g' }, { group: 'g', contributors: 'a' }, { ranking: 'top' }, { group: 'g', present: 'a' }], ([group, givers, top, presence]) => {
  // @ts-expect-error the part may be refused
  void group.counters.likes
  if (group.error || givers.error || top.error) return group.error?.reason
  // @ts-expect-error entries of contributors have no group
  void givers.entries[0].group
  return [group.counters.likes, givers.entries[0].user, top.sum, presence.ttl]
})
void chat.query(['a', 'b'].map((group) => ({ group }))).then(({ results }) => results.map(({ counters }) => counters?.likes))
// Only the page of a parent has no sum.
void chat.ranking('top').then(({ sum }) => sum.toString())
// @ts-expect-error see above
void chat.ranking('comments', { prefix: 'comment:1:' }).then(({ sum }) => sum)
void chat.query([{ ranking: 'comments', prefix: 'comment:1:' }]).then(({ results: [thread] }) => thread.entries?.[0].group)
chat.watchRanking('comments', ({ entries }) => entries[0].group, { prefix: 'comment:1:', limit: 3 })

// @ts-expect-error a part names a group or a ranking
void chat.query([{ keys: ['a'] }])

const parts: Part[] = [{ group: 'g' }, { group: 'g', hold: 'h' }]
void chat.query(parts).then(({ results: [, held] }) => 'holds' in held && held.holds?.[0].key)
void chat.query([{ group: 'g', hold: 'h' }]).then(({ results: [held] }) => held.error ?? held.holds[0].key)
void parts.map((part) => 'ranking' in part || 'contributors' in part || 'present' in part || part.keys)

// Each result of a batch has the type of its call.
void chat.batch([{ op: 'increase', group: 'g', key: 'a' }, { op: 'contribute', group: 'g', key: 'a', keep: 'highest' }, { op: 'delete', group: 'g', key: 'a' }]).then(([counter, mine, existed]) => {
  // @ts-expect-error a counter has no contributors
  void counter.contributors
  return [counter.value, mine.contributors.toFixed(), existed satisfies boolean]
})
// @ts-expect-error a set needs its value
void chat.batch([{ op: 'set', group: 'g', key: 'a' }])
void chat.batch([{ op: 'contribute', group: 'g', key: 'a', tiebreak: 1 }, { op: 'increaseContribution', group: 'g', key: 'a', tiebreak: 2 }])
// @ts-expect-error an increase keeps nothing
void chat.increase('g', 'a', { keep: 'highest' })

void chat.changes('usage:', { cursor: null }).next().then(({ value }) => value?.changes.map((change) => change.type === 'reset' ? change.counters : [change.time.getTime(), change.delta]))
