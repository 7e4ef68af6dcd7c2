// The types of tally-sdk, written by hand. test/types.ts compares them with the original SDK's
// signatures, and the compiler checks the sources against them.

/** A counter's value: a number if that is exact (up to ±(2^53-1)), otherwise a bigint. */
export type Int64 = number | bigint

/** Returns a current token, or nothing while the user is not signed in. */
export type TokenFunction = () => string | null | undefined | Promise<string | null | undefined>

/** Keeps texts across launches. Each method can return a promise. */
export interface GuestStorage {
  getItem(key: string): string | null | undefined | Promise<string | null | undefined>
  setItem(key: string, value: string): unknown
  removeItem(key: string): unknown
}

export interface ConnectOptions {
  /**
   * The caller's name (printable ASCII), for nodes that do not require tokens. With a token, give it
   * only if the nodes know the user by another name than the token's `sub`.
   */
  userID?: string
  /**
   * A bearer token, for nodes that require one. A function that returns a string is called before
   * every call. One that returns a promise is called before the first request, before its token
   * expires, and after a node has refused the token.
   */
  token?: string | TokenFunction
  /**
   * Without a token, become a guest at the first change. All tabs and later visits share the guest
   * through `localStorage`. The nodes need `--guest-secret-file`. On a server, a guest's changes are refused.
   */
  guest?: boolean
  /**
   * Keeps the guest instead of `localStorage`, for example React Native's AsyncStorage. An app that has
   * neither cannot write as a guest, because each launch would be a new one.
   */
  storage?: GuestStorage
  /**
   * Time limit of a call with all its attempts, in milliseconds. The default is 15,000. In a page, only
   * the default restarts whenever a stored change that the call waits for is settled.
   */
  timeout?: number
  /**
   * How long to wait for the reply of one node, in milliseconds. The default is 5,000. Only the default
   * restarts while a reply arrives fast enough for `timeout`, and grows for a socket if the last one was late.
   */
  attemptTimeout?: number
  /**
   * Whether concurrent reads share a query, and concurrent changes of a server share a bulk. The default
   * is `true`, except on a server with the option `fetch`, which then sees each call in that call's
   * async context. Pass `true` if your `fetch` treats all calls alike. Pass `false` if calls with the
   * client's own token must stay separate even at a user's rate limit.
   */
  share?: boolean
  /**
   * How to receive changes. `'socket'` uses one WebSocket, and falls back to streams where that
   * fails. It is the default, except with a custom `fetch`. `'stream'` falls back to long polls if a
   * proxy buffers streams, or if `fetch` cannot stream. `'poll'` always uses long polls.
   * An open socket also carries calls, if the node has `--socket-requests` and there is no custom `fetch`.
   */
  watch?: 'socket' | 'stream' | 'poll'
  /**
   * `GROUP_COUNTER_UPDATED` and `GROUP_COUNTER_DELETED` skip intermediate values, as a large room needs.
   * They then have no `contributor`, `hold` or `expired`. `watch` still gets each change, but fires no events.
   */
  conflate?: boolean
  /** The `pollInterval` of all live queries whose parts can be polled. The others use a stream. */
  pollInterval?: number
  /**
   * Sends the requests instead of the global `fetch`. In Node.js, the `fetch` of the package undici
   * can trust other certificates, or use a proxy.
   */
  fetch?: (url: string, init: FetchInit) => Promise<FetchResponse>
}

/** What the client passes to `fetch`. */
export interface FetchInit {
  method: string
  headers: Record<string, string>
  body?: string
  signal: AbortSignal
  /** It is set only on a server of Next.js, whose `fetch` would cache replies, and for a page's polls. */
  cache?: 'no-store'
  /** It is set for the changes of a page. */
  keepalive?: boolean
  /** It is always `manual`. */
  redirect: 'error' | 'manual'
}

/** What the client uses of a response. */
export interface FetchResponse {
  readonly ok: boolean
  readonly status: number
  readonly headers: { get(name: string): string | null }
  readonly body: { getReader(): { read(): Promise<{ done: boolean; value?: any }>; cancel(): Promise<void> } } | null
  text(): Promise<string>
}

export interface CreateOptions extends ConnectOptions {
  /** Accepted for code that uses the original SDK, and ignored. */
  SDKAppID?: number
  /**
   * The nodes of the cluster, such as `['http://127.0.0.1:8101', ...]`. Any node can answer any
   * call. If one fails, the client uses the next.
   */
  endpoints?: readonly string[]
  /** A single node or proxy, instead of `endpoints`. */
  baseURL?: string
}

export interface CallOptions {
  /** Aborts the call. If an attempt may have been applied, the error is `outcome_unknown`. */
  signal?: AbortSignal
  /** Time limit of this call with all its attempts, from 1 to 2,147,483,647 milliseconds. */
  timeout?: number
}

export interface ChangeOptions extends CallOptions {
  /**
   * The `idempotencyKey` of an `outcome_unknown` error, to retry that call. The other parameters
   * must be the same. Without it, each call has a new key.
   */
  idempotencyKey?: string
  /**
   * The ID of a payment or an event. If the group has seen it within the `ttl`, nothing is changed,
   * and the call is rejected with the reason `already_applied`. The default `ttl` is `'168h'`. A batch
   * over several groups must name the `group` that remembers the ID. No rule
   * allows this to users.
   */
  once?: string | { id: string; ttl?: string | Date; group?: string }
}

export interface Expiry {
  /**
   * When the counters expire: a duration from `'1s'` to 10 years, such as `'24h'`; a time, as a `Date`
   * or in RFC 3339; or `'none'`. A time in the past deletes them. Without `ttl`, the expiry stays as it is.
   */
  ttl?: string | Date
  /** The same, but only for those of the counters that have no expiry yet. */
  ttlIfNone?: string | Date
}

export interface Existing {
  /** Refuse the change if a counter does not exist, instead of creating it. */
  existing?: boolean
}

export interface Best {
  /**
   * Take the value only if there is none yet, or if it is higher, or lower, than the present one. A
   * contribution cannot store 0, so a 0 that would win is rejected with the reason `invalid_request`.
   */
  keep?: 'highest' | 'lowest'
}

export interface Tiebreak {
  /** From 0 to 1,000. Of the equal contributions of one batch, that with the smaller one ranks first. */
  tiebreak?: number
}

export interface Settlement {
  /**
   * The amounts that were really used, up to the held ones. The rest is undone. Without it, the whole
   * change stays.
   */
  counters?: Record<string, Int64>
}

/**
 * What an increase or decrease may do. A change that is not allowed is rejected with the reason
 * `out_of_bounds`, and changes nothing.
 */
export interface Conditions extends Expiry, Existing {
  /** The smallest value to which the change may lower a counter. */
  min?: Int64
  /** The greatest value to which the change may raise a counter. */
  max?: Int64
  /** Apply as much as `min` and `max` allow, instead of refusing the change. */
  clamp?: boolean
  /**
   * An ID for the change, which is undone when the `ttl` is over. That is then the time of the hold
   * and not of the counter. The same hold again sets its amount and time, so a heartbeat counts
   * once. The time applies to all counters of the hold. After a confirm, the ID is rejected with the
   * reason `hold_confirmed` for ten minutes.
   */
  hold?: string
}

export interface Contributor {
  /** Whose contribution it is. The default is the client's own `user`. */
  user?: string
}

/** `min`, `max` and `clamp` bound the counter. `ttl` and `ttlIfNone` are the contribution's. */
export interface ContributionConditions extends Contributor, Omit<Conditions, 'hold'> {
  /** Withdraws the user's contributions to the other counters in this list, in the same change. */
  exclusive?: readonly string[]
}

export interface ContributeOptions extends ContributionConditions, ChangeOptions {
  /** The default is 1. */
  value?: Int64
}

export interface KeepOptions extends Omit<ContributeOptions, 'ttl' | 'ttlIfNone' | 'signal' | 'idempotencyKey' | 'once'> {
  /** How long the contribution lasts without a renewal. The default is `'60s'`. */
  ttl?: string
  /** Called if the nodes refuse the contribution. Renewals then end. By default, the error is logged. */
  failed?: (error: TallyError) => void
}

export interface RankOptions {
  /** The most entries, up to 1,000. The default is 10. */
  limit?: number
  /** The default is `'desc'`: the greatest value comes first. */
  order?: 'asc' | 'desc'
}

export interface PageOptions extends RankOptions, CallOptions {
  /** The user or group in the middle of the page. If it is not ranked, the page has no entries. */
  around?: string
  /** The `next` of the previous page. */
  cursor?: string
}

export interface TopOptions extends RankOptions {
  /** Called if the nodes refuse the watch, as for `watch`. By default, the error is logged. */
  failed?: (error: TallyError) => void
}

export interface SetGroupCountersOptions extends ChangeOptions, Expiry, Existing, Best {
  groupID: string
  /** Sets the given keys. Other keys do not change. */
  counters: Record<string, Int64>
}

export interface ChangeGroupCounterOptions extends ChangeOptions, Conditions {
  groupID: string
  key: string
  /** The amount, which may be negative or 0. */
  value: Int64
}

export interface ChangeGroupCountersOptions extends ChangeOptions, Conditions {
  groupID: string
  /** The amount for each key. All counters are changed, or none. */
  counters: Record<string, Int64>
}

export interface GetGroupCountersOptions extends CallOptions {
  groupID: string
  /**
   * The keys to read. Without a list, or with an empty one, all counters are read. The result has
   * no entry for keys that do not exist.
   */
  keyList?: string[]
}

export interface DeleteGroupCountersOptions extends ChangeOptions {
  groupID: string
  /** The keys to delete, at least one. Without a list, all counters of the group are deleted. */
  keyList?: string[]
}

export type BatchOperation =
  | { op: 'set' | 'increase' | 'decrease'; groupID: string; counters: Record<string, Int64> } & Conditions & Best
  | { op: 'delete'; groupID: string; keyList?: string[] }
  | { op: 'confirm'; groupID: string; hold: string } & Settlement
  | { op: 'release'; groupID: string; hold: string }
  | { op: 'contribute' | 'increase-contribution'; groupID: string; counters: Record<string, Int64> } & ContributionConditions & Best & Tiebreak
  | { op: 'withdraw'; groupID: string; keyList: string[] } & Contributor

/** One change of a `batch`: the name of a call, with its parameters and options. */
export type Operation =
  | { op: 'increase' | 'decrease'; group: string; key: string; value?: Int64 } & Conditions
  | { op: 'set'; group: string; key: string; value: Int64 } & Expiry & Existing & Best
  | { op: 'delete'; group: string; key: string }
  | { op: 'contribute'; group: string; key: string; value?: Int64 } & ContributionConditions & Best & Tiebreak
  | { op: 'increaseContribution'; group: string; key: string; value?: Int64 } & ContributionConditions & Tiebreak
  | { op: 'withdraw'; group: string; key: string } & Contributor
  | { op: 'confirmHold'; group: string; hold: string } & Settlement
  | { op: 'releaseHold'; group: string; hold: string }

/** A counter and the user's contribution to it, as a page should show them. */
export interface ShownContribution {
  /** The counter, with the user's change already in it. `undefined` until it is loaded. */
  counter: Int64 | undefined
  /** The user's contribution. It is 0 if there is none, and while `loaded` is false. */
  value: Int64
  /** False until the user's contribution is known. Disable the button meanwhile, and show it as neither on nor off. */
  loaded: boolean
  /** True while a change is under way. */
  pending: boolean
  /** Why the last change has failed, or else why the nodes refuse to show the counter. */
  error: TallyError | undefined
}

export interface ContributionActions {
  /** Contributes 1, or withdraws the contribution if there is one. It does nothing while `loaded` is false. */
  toggle: () => Promise<void>
  /**
   * Sets the contribution; 0 withdraws it. It is shown at once, and rolled back if it fails.
   * The promise never rejects: see `error`.
   */
  set: (value: Int64) => Promise<void>
}

/**
 * A condition of a `batch`. It sees the earlier operations, and what is missing counts as 0. If it is
 * not met, nothing is changed, and the call is rejected with the reason `condition_failed`. The error
 * has the `operation`, the `key` and the actual `value`. It needs cluster level 7.
 */
export interface Requirement {
  op: 'require'
  group: string
  /** This counter must have the `value`, or lie within `min` and `max`. */
  key?: string
  value?: Int64
  /** These counters must have these values. */
  counters?: Record<string, Int64>
  /** These counters must lie within `min` and `max`. */
  keys?: readonly string[]
  /** All counters that the group has must lie within `min` and `max`. */
  all?: boolean
  min?: Int64
  max?: Int64
  /** Tests this user's contributions instead of the counters. */
  user?: string
  /** The group must have this `modRevision`, which is 0 if it has no counters. */
  modRevision?: number
}

/** The result of each operation, in its place. It is that of the call with the same name. A condition has none. */
export type BatchResults<Operations extends readonly (Operation | Requirement)[]> = { -readonly [I in keyof Operations]: Awaited<ReturnType<(Chat & { require(): undefined })[Operations[I]['op']]>> }

export interface BatchGroupCountersOptions extends ChangeOptions {
  /** Up to 1,000 operations, applied in order. All of them are applied, or none. */
  operations: BatchOperation[]
}

/** The value of every promise. */
export interface IMResponse<Data> {
  code: 0
  data: Data
}

export interface CountersData {
  groupID: string
  counters: Record<string, Int64>
  /** How much of each change was applied. Only with `clamp`. */
  applied?: Record<string, Int64>
  /** When the counters expire, such as `'2027-01-01T00:00:00.000Z'`. Only those that do. */
  expires?: Record<string, string>
  /** Whether the value was taken. Only with `keep`. */
  changed?: boolean
}

/** Has the fields of the original SDK's documentation, and also those of its code. */
export interface CounterData extends CountersData {
  key: string
  /** The new value. */
  value: Int64
}

export interface DeletedData {
  groupID: string
  /** The keys of `keyList` that existed. Absent without a `keyList`. */
  deleted?: string[]
  /** How many counters were deleted, if there was no `keyList`. */
  deletedCount?: number
}

export interface EndedData {
  groupID: string
  /** How many counters had the hold. */
  endedHolds: number
}

export interface ContributionsData {
  groupID: string
  user: string
  /** For each key of the operation, and of its `exclusive`. */
  contributions: Record<string, Contribution>
  /** Whether the value was taken. Only with `keep`. */
  changed?: boolean
}

export interface BatchData {
  /** One for each operation, in order. */
  results: (CountersData | DeletedData | EndedData | ContributionsData)[]
}

export interface UpdatedEvent {
  name: 'onGroupCounterUpdated'
  /** `value` is the new value. `hold` is the ID of the hold that the change belongs to. */
  data: { groupID: string; key: string; value: Int64; hold?: string; contributor?: string }
}

export interface DeletedEvent {
  name: 'onGroupCounterDeleted'
  /** `expired` is true if the time of the counter was up. */
  data: { groupID: string; key: string; expired?: true }
}

/** The token has expired. Log in with a new one; watches then continue where they stopped. */
export interface KickedOutEvent {
  name: 'kickedOut'
  data: { type: 'userSigExpired' }
}

/**
 * `disconnected` when several attempts have reached no node, or only nodes without a quorum, and
 * `connected` when the cluster answers again. The client keeps trying meanwhile.
 */
export interface NetStateEvent {
  name: 'netStateChange'
  data: { state: 'connected' } | { state: 'disconnected'; error: TallyError }
}

/** The client calls as another user, or as nobody. Remove what the page shows of the last one. */
export interface UserChangedEvent {
  name: 'userChanged'
  data: { user: string | undefined }
}

export interface StateEvent {
  name: 'sdkStateReady' | 'sdkStateNotReady' | 'sdkDestroy'
  data: { userID?: string }
}

/** The result of a change of one counter. */
export interface Counter {
  /** The new value. */
  value: Int64
  /** How much of the change was applied. Only with `clamp`. */
  applied?: Int64
  /** When the counter expires, such as `'2027-01-01T00:00:00.000Z'`. */
  expires?: string
  /** Whether the value was taken. Only with `keep`. */
  changed?: boolean
}

/** A change of one counter of a watched group. */
export interface Change {
  key: string
  /** The new value, or `undefined` if the counter was deleted. */
  value: Int64 | undefined
  /** The hold that the change belongs to. */
  hold?: string
  /** The user whose contribution has changed, if the caller may see it. */
  contributor?: string
  /** True if the counter was deleted because its time was up. */
  expired?: true
}

/** A change of one counter of a watched prefix. */
export interface GroupChange extends Change {
  group: string
}

export interface ChangesOptions {
  /** The `cursor` of a page or a change. If it is missing or empty, `since` says where to start. */
  cursor?: string | null
  /**
   * Start at this time, which needs nodes with `--history`, or with the next change (`'now'`). Without
   * it, the first page has the state of all groups.
   */
  since?: Date | string
  /** Also yield a change of the type `confirm` for each counter of a confirmed hold. */
  confirms?: boolean
  /** Ends the iteration with the error `aborted`. */
  signal?: AbortSignal
  /** How long to keep asking if the nodes lack the changes after the cursor, in milliseconds. */
  timeout?: number
}

/** One change of a counter, as the log has it. */
export interface LoggedChange {
  type: 'set' | 'increase' | 'decrease' | 'delete' | 'confirm'
  group: string
  key: string
  /** The new value; missing after a delete. */
  value?: Int64
  /** The value that a `set` or `delete` replaced, or 0 if there was none. Missing below cluster level 10. */
  previous?: Int64
  /** By how much the counter has changed; only for `increase` and `decrease`. */
  delta?: Int64
  /** The change of the hold that stays; only for `confirm`. */
  amount?: Int64
  /** The changes of a batch have the same. */
  revision: number
  /** By the leader's clock. */
  time: Date
  /**
   * The position after this change. Use it only with the same prefix and the same `confirms` and
   * `once`. It is empty for a confirm that comes with the first state.
   */
  cursor: string
  /** Who has made the change. */
  user?: string
  hold?: string
  contributor?: string
  /** The new value of the contributor's contribution, or 0 if it has ended. Missing below cluster level 10. */
  contribution?: Int64
  /** True if the counter was deleted because its time was up. */
  expired?: true
}

export interface TimelineOptions extends CallOptions {
  /** When the first step begins: a time, or a duration before the cluster's time, such as `'1h'`. */
  since: Date | string
  /** The end of the range, which is not part of it. The default is the cluster's time. */
  until?: Date | string
  /** Whole seconds, such as `'10s'`. The default is `'1m'`. A timeline can have 1,500 steps. */
  step?: string
  /** The default is all counters. */
  keys?: readonly string[]
  /** How many of the range's newest changes to return, up to 1,000. */
  changes?: number
  /** Limits `changes` and `changeCount` to these types. The default is all four. */
  types?: readonly ('set' | 'increase' | 'decrease' | 'delete')[]
}

export interface Timeline {
  group: string
  revision: number
  since: Date
  until: Date
  stepMs: number
  /** The counters that exist now, or have changed since `since`. */
  counters: Record<string, CounterTimeline>
  /** The number of changes in the range. */
  changeCount: number
  /** As many as the option `changes` asks for, newest first. */
  changes: Omit<LoggedChange, 'cursor' | 'amount'>[]
  /** True if `changes` lacks users and contributors, because the token lacks the permission `contributors`. */
  namesHidden?: true
}

/** The past of one counter. While a counter does not exist, its value is 0. */
export interface CounterTimeline {
  /**
   * The value at `since`. It is null if the first change after that is a set or a delete from below
   * cluster level 10. The points then begin with the step of that change.
   */
  start: Int64 | null
  /** The greatest `high`. If `start` is null, it is a lower bound, and null unless it is above 0. */
  peak: Int64 | null
  points: TimelinePoint[]
}

export interface TimelinePoint {
  /** When the step begins. */
  time: Date
  /** The value at the end of the step. */
  value: Int64
  /** The highest value at the start of the step, or after any write in it. */
  high: Int64
  /** The sum of the increases. Sets and deletes do not count. */
  added: Int64
  /** The sum of the decreases. */
  removed: Int64
}

/** The counters of a group, in the first page of a consumer that has no start. */
export type GroupState = { type: 'reset'; group: string; counters: Record<string, Int64>; revision: number }
  & { [Field in Exclude<keyof LoggedChange, 'type' | 'group' | 'revision'>]?: undefined }

export interface ChangePage {
  /** In the order of the log. A page never ends inside a batch. */
  changes: (LoggedChange | GroupState)[]
  /** The position after the page. Store it even if there are no changes, because old cursors expire. */
  cursor: string
}

/** An ID of `once`. The changes of its batch follow, with the same `revision`. */
export type RecordedID = { type: 'once'; id: string } & Pick<LoggedChange, 'group' | 'revision' | 'time' | 'cursor' | 'user'>

export interface ChangePageWithIDs extends Omit<ChangePage, 'changes'> {
  changes: (LoggedChange | GroupState | RecordedID)[]
}

export interface Group {
  group: string
  /** How many counters it has. */
  size: number
  /** The revision of its last change. */
  modRevision: number
  /** Only if the call asks for them. */
  counters?: Record<string, Int64>
  /** When the counters expire. Only those that do. */
  expires?: Record<string, string>
}

/** A change that is undone when its time is over. */
export interface Hold {
  hold: string
  key: string
  /** By how much it has changed the counter. */
  value: Int64
  expires: string
}

/** What one user has given to a counter. */
export interface Contribution {
  /** The user's contribution, 0 if there is none. */
  value: Int64
  /** The value of the counter. */
  counter: Int64
  /** How many users have a contribution. Nodes tell only users, so it is 0 until the client has its guest. */
  contributors: number
  /** When the contribution is undone. */
  expires?: string
}

export interface ChangedContribution extends Contribution {
  /** The other counters in `exclusive`. */
  others?: Record<string, Contribution>
  /** Whether the value was taken. Only with `keep`. */
  changed?: boolean
}

/** A part of a ranking. Equal values share a rank; the one that was reached first comes first. */
export interface Page<Entry> {
  revision: number
  /** How many entries the whole ranking has. */
  count: number
  entries: (Entry & { value: Int64; rank: number })[]
  /** The `cursor` for the next page, if entries follow. */
  next?: string
}

export interface ContributorsPage extends Page<{ user: string }> {
  group: string
  key: string
}

/**
 * Ranks the groups whose IDs start with `prefix` by their counter `key`. A prefix that ends with `*` and
 * a separator, such as `'comment:*:'`, ranks each parent separately.
 */
export interface Ranking {
  name: string
  prefix: string
  key: string
}

export interface RankingPage extends Page<{ group: string }>, Ranking {
  /** The exact sum of all values. It can have more than 64 bits. */
  sum: number | bigint
}

/** Selects one parent of a ranking that ranks each parent separately. */
export interface Parent {
  /** The parent, such as `'comment:42:'` if the ranking was declared with `'comment:*:'`. */
  prefix: string
}

/** A page of one parent. Its `prefix` and `count` are those of the parent. */
export interface ParentPage extends Page<{ group: string }>, Ranking {}

/** Reads the counters of a group. */
export interface GroupPart {
  group: string
  /** Only these counters. */
  keys?: readonly string[]
  /** Adds this user's contributions. In a live query, changes by others then arrive only once per second. */
  user?: string
  /**
   * Adds the contributions of the client's own user, instead of `user`. They are 0 until there is
   * one. A live query follows the client to its guest, or to another user.
   */
  mine?: boolean
}

/** Reads the top contributors of a counter. */
export interface ContributorsPart extends RankOptions {
  group: string
  /** The key of the counter. */
  contributors: string
  /** The user in the middle of the page. */
  around?: string
  /** Only these users, with their ranks among all. It excludes `limit` and `around`. */
  users?: readonly string[]
}

/** Reads the top of a ranking of groups. */
export interface RankingPart extends RankOptions, Partial<Parent> {
  ranking: string
  /** The group in the middle of the page. */
  around?: string
  /** Only these groups, with their ranks among all. It excludes `limit` and `around`. */
  groups?: readonly string[]
}

/** Counts the user once in a counter while a live query runs. */
export interface PresencePart {
  group: string
  /** The key of the counter. */
  present: string
  /** How long the user still counts if the connection breaks, such as `'30s'`. The `ttl` of a rule replaces it. */
  ttl?: string
  /** The default is the caller. */
  user?: string
}

// A hold is no case of its own here, so that code which tells the four cases apart keeps compiling.
export type Part = (GroupPart & Partial<HoldPart>) | ContributorsPart | RankingPart | PresencePart

/** Reads one hold. If it does not exist, the part has the error `hold_not_found`. */
export interface HoldPart {
  group: string
  hold: string
}

export interface HoldResult {
  group: string
  revision: number
  /** One for each counter of the hold. */
  holds: Hold[]
}

export interface GroupResult {
  group: string
  revision: number
  /** The revision of its last change, 0 if it has no counters. */
  modRevision: number
  counters: Record<string, Int64>
  /** When the counters expire. Only those that do. */
  expires?: Record<string, string>
  /** Only with `user` or `mine`. */
  contributions?: Record<string, Contribution>
  /** Only with `mine` and one key, which is an answer of a poll: all answers, of which the user can choose one. */
  exclusive?: string[]
}

export interface PresenceResult {
  group: string
  key: string
  user: string
  ttl: string
}

/** A result, or only `error` if the part is refused or not ready. */
export type OrError<Result> = (Result & { error?: undefined }) | ({ [Field in keyof Result]?: undefined } & { error: TallyError })

export type ResultOf<P extends Part> = P extends { ranking: string } & Parent ? OrError<ParentPage>
  : P extends { ranking: string } ? OrError<RankingPage>
  : P extends { contributors: string } ? OrError<ContributorsPage>
  : P extends { present: string } ? OrError<PresenceResult>
  : P extends { hold: string } ? OrError<HoldResult>
  : 'hold' extends keyof P ? OrError<GroupResult & Partial<HoldResult>>
  : OrError<GroupResult>

/** The result of each part, in its place. */
export type Results<Parts extends readonly Part[]> = { readonly [I in keyof Parts]: ResultOf<Parts[I]> }

export interface QueryOptions {
  /** The `user` of all parts that read a group, and of presence. */
  user?: string
  /** `'stale'` is faster, but can be out of date. The values of a live query can then go back. */
  consistency?: 'linearizable' | 'stale'
}

export interface LiveOptions extends QueryOptions {
  /**
   * Called if the nodes refuse the whole query. With the reason `unauthenticated`, it continues with
   * the next token. Otherwise it has ended. By default, the error is logged.
   */
  failed?: (error: TallyError) => void
  /**
   * Instead of holding a stream, read each part at this interval, of at least 1,000 milliseconds. The
   * reads are stale and have no token, so a cache can answer them. Parts cannot be personal.
   */
  pollInterval?: number
}

export interface Member {
  id: string
  /** Where clients reach it. */
  url?: string
  peerAddr: string
  role?: 'leader' | 'follower' | 'candidate'
  voter: boolean
  /** Whether it has just answered. Otherwise its indexes are 0. */
  reachable: boolean
  highestLevel?: number
  /** Its `--leader-priority`, unless that is 0. */
  leaderPriority?: number
  /** From the node that has answered. */
  roundTripSeconds?: number
  lastIndex: number
  commitIndex: number
  appliedIndex: number
  stateHash?: { index: number; hash: string }
}

/** The cluster as one node sees it. */
export interface Cluster {
  clusterId: string
  /** The node that has answered. */
  node: string
  leader?: { id: string; url?: string }
  term: number
  level: number
  levelHeld?: boolean
  /** The continuous backup, if the nodes have one. */
  archive?: {
    series?: string
    revision: number
    lagSeconds: number
    intervalSeconds?: number
    error?: string
    maintenanceError?: string
    loss?: string
    lossTime?: string
  }
  members: Member[]
}

export interface Chat {
  /** Increases a counter by `value`, or by 1. A counter that does not exist starts at 0. */
  increase(group: string, key: string, options?: { value?: Int64 } & Conditions & ChangeOptions): Promise<Counter>
  decrease(group: string, key: string, options?: { value?: Int64 } & Conditions & ChangeOptions): Promise<Counter>
  /** Rejects with the reason `counter_in_use` if the counter has open holds, or if the value is 0 or below the sum of its contributions. */
  set(group: string, key: string, value: Int64, options?: Expiry & Existing & Best & ChangeOptions): Promise<Counter>
  /** Returns all counters of a group, from the cluster and never from a cache. */
  get(group: string, options?: CallOptions): Promise<Record<string, Int64>>
  /** Returns whether the counter existed. */
  delete(group: string, key: string, options?: ChangeOptions): Promise<boolean>
  /**
   * Ends a hold, and its change stays. Rejects with the reason `hold_not_found` if there is none,
   * because its time is up, and with `hold_confirmed` for ten minutes after a confirm.
   */
  confirmHold(group: string, hold: string, options?: Settlement & ChangeOptions): Promise<void>
  /**
   * Ends a hold, and undoes its change now. Returns whether it was open. After a confirm it returns false,
   * so it can stand in `finally`, whereas a batch with this operation rejects with `hold_confirmed`.
   */
  releaseHold(group: string, hold: string, options?: ChangeOptions): Promise<boolean>
  /**
   * Makes changes in order, all of them or none. It counts as one change towards the rate limit. A
   * user can have 20 operations, and a service 1,000.
   */
  batch<const Operations extends readonly (Operation | Requirement)[]>(operations: Operations, options?: ChangeOptions): Promise<BatchResults<Operations>>
  /**
   * Reads the past of a group's counters, with their peaks: `tally.timeline('live:1', { since: '1h' })`.
   * It is for services and admins. Its default `timeout` is 50 seconds longer than that of other calls.
   */
  timeline(group: string, options: TimelineOptions): Promise<Timeline>
  /** Lists the holds of a group: `for await (const { hold, key, value } of tally.holds('show'))`. */
  holds(group: string, options?: CallOptions): AsyncGenerator<Hold, void, void>
  /** Reads one hold on each of its counters. If it does not exist, the reason of the error is `hold_not_found`. */
  getHold(group: string, hold: string, options?: CallOptions): Promise<Hold[]>
  /**
   * Lists the groups whose IDs start with `prefix`, or all, sorted by the bytes of their IDs. It is
   * for callers that may list groups.
   */
  groups(prefix?: string, options?: { counters?: boolean } & CallOptions): AsyncGenerator<Group, void, void>
  /** Returns the members of the cluster and their status. It is for admins. */
  cluster(options?: CallOptions): Promise<Cluster>
  /**
   * Calls back with all counters of the group: once at the start, and after every change. It
   * continues on another node if one fails.
   *
   * @param callback `changes` says what changed since the last callback, in order
   * @param failed called if the nodes refuse the watch, also later after a `login`. The watch then
   * ends, and others continue. If they refuse the token, the reason is
   * `unauthenticated`, and the watch continues with the next token. By default, the error is logged.
   * @returns a function that ends the watch
   */
  watch(group: string, callback: (counters: Record<string, Int64>, changes: Change[]) => void, failed?: (error: TallyError) => void): () => void
  /**
   * Keeps a copy of all groups whose IDs start with `prefix`, also of those that are created later.
   * It calls back when the copy is complete, and after every change. It is for callers that may list
   * groups, and needs a connection of its own.
   *
   * @param callback `groups` has the counters of each group that has any. It is always the same map;
   * do not change it. `changes` says what changed since the last callback, in order.
   * @param failed as for `watch`
   * @returns a function that ends the watch
   */
  watchPrefix(prefix: string, callback: (groups: ReadonlyMap<string, Readonly<Record<string, Int64>>>, changes: GroupChange[]) => void, failed?: (error: TallyError) => void): () => void
  /** With `once: true`, `changes` also yields the IDs of `once`, from cluster level 7 on. */
  changes(prefix: string, options: ChangesOptions & { once: boolean }): AsyncGenerator<ChangePageWithIDs, void, void>
  /**
   * Yields every change of the groups whose IDs start with `prefix`, once and in order, and continues
   * on another node if one fails. It reads the next page only when the loop asks for it. If no node
   * has the changes after the cursor, it throws `position_too_old`. It is for callers that may list
   * groups.
   */
  changes(prefix: string, options?: ChangesOptions): AsyncGenerator<ChangePage, void, void>

  /** Reads many parts with one request, all at one revision. It counts as one read towards the rate limit. */
  query<const Parts extends readonly Part[]>(parts: Parts, options?: QueryOptions & CallOptions): Promise<{ revision: number; results: Results<Parts> }>
  /**
   * Calls back with the results of a query: once at the start, and whenever some change. Values in
   * between may be skipped. It continues on another node if one fails. The live queries of a client
   * share one connection for each 100 parts.
   *
   * @param callback `results` is a new array each time, in which unchanged results are the same
   * objects; do not change them. `changed` has the indexes of the others, at first of all.
   * @returns a function that ends the live query
   */
  live<const Parts extends readonly Part[]>(parts: Parts, callback: (results: Results<Parts>, changed: number[]) => void, options?: LiveOptions): () => void

  /** The client's own user: its `userID`, or else the `sub` of its token, or else its guest. */
  readonly user: string | undefined
  /** Sets the user's contribution to `value`, or to 1. The counter changes by the difference. */
  contribute(group: string, key: string, options?: ContributeOptions & Best): Promise<ChangedContribution>
  /** Adds `value`, or 1, to the user's contribution and to the counter. */
  increaseContribution(group: string, key: string, options?: ContributeOptions): Promise<ChangedContribution>
  /** Removes the user's contribution, if there is one, and subtracts it from the counter. */
  withdraw(group: string, key: string, options?: Contributor & ChangeOptions): Promise<Contribution>
  /**
   * Contributes with a `ttl`, and renews the contribution three times in each `ttl`.
   *
   * @returns a function that ends the renewals. It does not withdraw the contribution, because the
   * user may have another tab.
   */
  keepContribution(group: string, key: string, options?: KeepOptions): () => void
  /**
   * Follows a counter and the user's contribution for a like button or a vote, as the React hook
   * `useContribution` does. Each click is shown at once, and the last one wins.
   */
  liveContribution(group: string, key: string, callback: (shown: ShownContribution) => void): ContributionActions & { stop: () => void }
  contribution(group: string, key: string, options?: Contributor & CallOptions): Promise<Contribution>
  /** Returns all counters of a group, each with the user's contribution. */
  contributions(group: string, options?: Contributor & CallOptions): Promise<Record<string, Contribution>>
  /** Lists all contributions of a user. It is for services. `timeout` is for each step of the search. */
  contributionsOf(user: string, options?: CallOptions): AsyncGenerator<Contribution & { group: string; key: string }, void, void>
  /**
   * Withdraws all contributions of a user, in steps, and returns their number. It is for services.
   * `timeout` is for each step. After an error, call it again. The number lacks the contributions of
   * a step whose reply was lost. With `key`, it removes only the contributions to counters with that key.
   */
  withdrawAll(user: string, options?: { key?: string } & CallOptions): Promise<number>

  /** Returns a page of the ranking of a counter's contributors. */
  contributors(group: string, key: string, options?: PageOptions): Promise<ContributorsPage>
  /** Returns a page of one parent in a ranking of groups. */
  ranking(name: string, options: Parent & PageOptions): Promise<ParentPage>
  /** Returns a page of a ranking of groups. It waits while the nodes build the ranking. */
  ranking(name: string, options?: PageOptions): Promise<RankingPage>
  /** Watches the top of one parent in a ranking of groups. */
  watchRanking(name: string, callback: (page: ParentPage) => void, options: Parent & TopOptions): () => void
  /**
   * Calls back with the top of the ranking: once at the start, and whenever it changes. It continues
   * on another node if one fails, and never with an older page. It needs a connection of its own.
   *
   * @returns a function that ends the watch
   */
  watchRanking(name: string, callback: (page: RankingPage) => void, options?: TopOptions): () => void
  /** The same as `watchRanking`, for the contributors of a counter. */
  watchContributors(group: string, key: string, callback: (page: ContributorsPage) => void, options?: TopOptions): () => void
  /** Declares a ranking of groups, or replaces the one with this name. It is for services. */
  declareRanking(name: string, options: { prefix: string; key: string } & CallOptions): Promise<void>
  /** Deletes a ranking, if it exists. Its counters stay. It is for services. */
  deleteRanking(name: string, options?: CallOptions): Promise<void>
  /** Lists the rankings of groups. `ready` is false while the node that answers builds one. */
  rankings(options?: CallOptions): Promise<(Ranking & { ready: boolean; count: number })[]>

  setGroupCounters(options: SetGroupCountersOptions): Promise<IMResponse<CountersData>>
  increaseGroupCounter(options: ChangeGroupCounterOptions): Promise<IMResponse<CounterData>>
  decreaseGroupCounter(options: ChangeGroupCounterOptions): Promise<IMResponse<CounterData>>
  /** Always reads from the cluster, never from a cache. */
  getGroupCounters(options: GetGroupCountersOptions): Promise<IMResponse<CountersData>>
  /** The same as `getGroupCounters`. The original SDK's documentation has both spellings. */
  getGroupCounter(options: GetGroupCountersOptions): Promise<IMResponse<CountersData>>

  increaseGroupCounters(options: ChangeGroupCountersOptions): Promise<IMResponse<CountersData>>
  decreaseGroupCounters(options: ChangeGroupCountersOptions): Promise<IMResponse<CountersData>>
  deleteGroupCounters(options: DeleteGroupCountersOptions): Promise<IMResponse<DeletedData>>
  batchGroupCounters(options: BatchGroupCountersOptions): Promise<IMResponse<BatchData>>

  /** Resolves when no later change of the group can be missed. `type` and `applyMessage` are ignored. */
  joinGroup(options: { groupID: string; type?: string; applyMessage?: string } & CallOptions): Promise<IMResponse<{ status: 'JoinedSuccess' | 'AlreadyInGroup'; group: { groupID: string } }>>
  quitGroup(groupID: string): Promise<IMResponse<{ groupID: string }>>

  on(name: 'onGroupCounterUpdated', handler: (event: UpdatedEvent) => void, context?: unknown): void
  on(name: 'onGroupCounterDeleted', handler: (event: DeletedEvent) => void, context?: unknown): void
  on(name: 'kickedOut', handler: (event: KickedOutEvent) => void, context?: unknown): void
  on(name: 'netStateChange', handler: (event: NetStateEvent) => void, context?: unknown): void
  on(name: 'userChanged', handler: (event: UserChangedEvent) => void, context?: unknown): void
  on(name: SilentEventName, handler: (event: any) => void, context?: unknown): void
  on(name: 'sdkStateReady' | 'sdkStateNotReady' | 'sdkDestroy', handler: (event: StateEvent) => void, context?: unknown): void
  /** Without a context, removes the handler with any context. */
  off(name: EventName, handler: (event: any) => void, context?: unknown): void

  /**
   * Call it when a user has signed in or out. The client forgets its token at once, and asks the token
   * function again. Watches, live queries and hooks continue as the next user. It resolves when the
   * function has answered or failed. With a fixed token, call `login` instead.
   */
  userChanged(): Promise<void>
  /** Changes the user of all later calls. `userSig` is the token. */
  login(options: { userID: string; userSig?: string }): Promise<IMResponse<{ actionStatus: string; errorCode: number; errorInfo: string; userID: string; repeatLogin: boolean }>>
  /** Leaves all groups. Until the next login, calls are rejected with code 2999. */
  logout(): Promise<IMResponse<{}>>
  /** Ends the client and all its calls. */
  destroy(): Promise<void>
  isReady(): boolean
  /** 0 to 2: warnings and errors. 3: errors. 4: nothing. */
  setLogLevel(level: number): void
  /** Does nothing. */
  registerPlugin(plugins?: unknown): void
}

/** The error of every rejected promise. */
export interface TallyError extends Error {
  /** The original SDK's number, such as 2996 for too many calls. */
  code: number
  /**
   * An error code of docs/reference/errors.md, or `not_ready`, `unreachable`, `timeout`, `aborted`,
   * `invalid_user`, `needs_bigint`.
   */
  reason: string
  /**
   * Whether the call has certainly changed nothing. False for `outcome_unknown` and `needs_bigint`, for
   * `idempotency_key_expired` and `idempotency_key_reused` if an earlier attempt may have been applied,
   * and for `not_ready` if the call was given an `idempotencyKey`.
   */
  definite: boolean
  /** Retry an `outcome_unknown` call with this key until the outcome is known. */
  idempotencyKey?: string
  /** HTTP status; absent without a reply. */
  status?: number
  /** The log index at which the state machine refused the change. */
  revision?: number
  /** With `position_too_old` of `timeline`: the earliest `since` that the history covers. */
  earliest?: Date
  /** The group whose state has caused the refusal of a change, as with `out_of_bounds`. */
  group?: string
  /** With `out_of_bounds`: the counter, and its current value. */
  key?: string
  value?: Int64
  /** With `out_of_bounds`: when that counter expires, such as `'2027-01-01T00:00:00.000Z'`. */
  expires?: string
  serverTimeMs?: number
  /** The parameter, header or field that is wrong. */
  param?: string
  /** The operation of a batch or the part of a query that is wrong, from 0. */
  operation?: number
  requestId?: string
  retryAfterMs?: number
}

export type EventName = SDK['EVENT'][keyof SDK['EVENT']]

/** The events of Tencent Cloud Chat that a client never emits. */
export type SilentEventName = Exclude<
  EventName,
  | 'onGroupCounterUpdated' | 'onGroupCounterDeleted' | 'kickedOut' | 'netStateChange' | 'userChanged'
  | 'sdkStateReady' | 'sdkStateNotReady' | 'sdkDestroy'
>

/** The name of the client in Tencent Cloud Chat's types. */
export type ChatSDK = Chat

export interface SDK {
  readonly EVENT: {
    readonly GROUP_COUNTER_UPDATED: 'onGroupCounterUpdated'
    readonly GROUP_COUNTER_DELETED: 'onGroupCounterDeleted'
    readonly SDK_READY: 'sdkStateReady'
    readonly SDK_NOT_READY: 'sdkStateNotReady'
    readonly SDK_DESTROY: 'sdkDestroy'
    readonly KICKED_OUT: 'kickedOut'
    readonly NET_STATE_CHANGE: 'netStateChange'
    readonly USER_CHANGED: 'userChanged'
    readonly ALL_RECEIVE_MESSAGE_OPT_UPDATED: 'onAllReceiveMessageOptUpdated'
    readonly BLACKLIST_UPDATED: 'blacklistUpdated'
    readonly CONVERSATION_GROUP_LIST_UPDATED: 'onConversationGroupListUpdated'
    readonly CONVERSATION_IN_GROUP_UPDATED: 'onConversationInGroupUpdated'
    readonly CONVERSATION_LIST_UPDATED: 'onConversationListUpdated'
    readonly ERROR: 'error'
    readonly FRIEND_APPLICATION_LIST_UPDATED: 'onFriendApplicationListUpdated'
    readonly FRIEND_GROUP_LIST_UPDATED: 'onFriendGroupListUpdated'
    readonly FRIEND_LIST_UPDATED: 'onFriendListUpdated'
    readonly GROUP_ATTRIBUTES_UPDATED: 'groupAttributesUpdated'
    readonly GROUP_LIST_UPDATED: 'onGroupListUpdated'
    readonly MESSAGE_EXTENSIONS_DELETED: 'onMessageExtensionsDeleted'
    readonly MESSAGE_EXTENSIONS_UPDATED: 'onMessageExtensionsUpdated'
    readonly MESSAGE_MODIFIED: 'onMessageModified'
    readonly MESSAGE_REACTIONS_UPDATED: 'onMessageReactionsUpdated'
    readonly MESSAGE_READ_BY_PEER: 'onMessageReadByPeer'
    readonly MESSAGE_READ_RECEIPT_RECEIVED: 'onMessageReadReceiptReceived'
    readonly MESSAGE_RECEIVED: 'onMessageReceived'
    readonly MESSAGE_REVOKED: 'onMessageRevoked'
    readonly MUTUAL_FOLLOWERS_LIST_UPDATED: 'onMutualFollowersListUpdated'
    readonly MY_FOLLOWERS_LIST_UPDATED: 'onMyFollowersListUpdated'
    readonly MY_FOLLOWING_LIST_UPDATED: 'onMyFollowingListUpdated'
    readonly PINNED_GROUP_MESSAGE_UPDATED: 'onPinnedGroupMessageUpdated'
    readonly PROFILE_UPDATED: 'onProfileUpdated'
    readonly ROOM_CUSTOM_DATA_RECEIVED: 'onRoomCustomDataReceived'
    readonly SERVER_CONFIG_UPDATED: 'onServerConfigUpdated'
    readonly TOPIC_CREATED: 'onTopicCreated'
    readonly TOPIC_DELETED: 'onTopicDeleted'
    readonly TOPIC_UPDATED: 'onTopicUpdated'
    readonly TOTAL_UNREAD_MESSAGE_COUNT_UPDATED: 'onTotalUnreadMessageCountUpdated'
    readonly USER_STATUS_UPDATED: 'onUserStatusUpdated'
  }
  readonly TYPES: {
    readonly JOIN_STATUS_SUCCESS: 'JoinedSuccess'
    readonly JOIN_STATUS_ALREADY_IN_GROUP: 'AlreadyInGroup'
    readonly KICKED_OUT_USERSIG_EXPIRED: 'userSigExpired'
    readonly NET_STATE_CONNECTED: 'connected'
    readonly NET_STATE_DISCONNECTED: 'disconnected'
    readonly GRP_WORK: 'Private'
    readonly GRP_PUBLIC: 'Public'
    readonly GRP_MEETING: 'ChatRoom'
    readonly GRP_AVCHATROOM: 'AVChatRoom'
    readonly GRP_COMMUNITY: 'Community'
    readonly KICKED_OUT_MULT_ACCOUNT: 'multipleAccount'
    readonly KICKED_OUT_MULT_DEVICE: 'multipleDevice'
    readonly KICKED_OUT_REST_API: 'REST_API_Kick'
    readonly JOIN_STATUS_WAIT_APPROVAL: 'WaitAdminApproval'
    readonly NET_STATE_CONNECTING: 'connecting'
  }
  /** For `error instanceof TIM.TallyError`. */
  readonly TallyError: abstract new (...of: never) => TallyError
  create(options: CreateOptions): Chat
  /** The same as the function `connect`. */
  connect(url: string | readonly string[], options?: ConnectOptions): Chat
}

/**
 * Creates a client. Name all nodes of the cluster, or a proxy: any node can answer any call, and if
 * one fails, the client uses the next.
 */
export declare function connect(url: string | readonly string[], options?: ConnectOptions): Chat
export declare const TIM: SDK
export declare const TencentCloudChat: SDK
export declare const TallyError: SDK['TallyError']
export default TIM
