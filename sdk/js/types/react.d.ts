// The types of tally-sdk/react. Each hook keeps its numbers current while its component is mounted.

import type { Chat, ContributionActions, ContributorsPage, Int64, Parent, RankOptions, RankingPage, ShownContribution, TallyError } from './index.d.ts'

export interface CounterOptions {
  /** The counter until the first result arrives, and on a server. A server component can read it. */
  initial?: Int64
  /** Adds the user's increases and decreases at once, before the cluster has them. */
  includeQueued?: boolean
}

export interface CounterState {
  /** `undefined` until it is loaded. A counter that does not exist is 0. */
  value: Int64 | undefined
  /** Why the nodes refuse to show it. `value` then stays as it was. */
  error: TallyError | undefined
}

export interface ContributionState extends ShownContribution, ContributionActions {}

export interface RankingOptions<Page extends RankingPage | ContributorsPage> extends RankOptions {
  /** The user or group in the middle of the page. */
  around?: string
  /** The page until the first result arrives, and on a server. */
  initial?: Pick<Page, 'entries' | 'count'>
}

export interface RankingState<Page extends RankingPage | ContributorsPage> {
  /** `undefined` until they are loaded. */
  entries: Page['entries'] | undefined
  /** How many entries the whole ranking has. */
  count: number | undefined
  /** Why the ranking is refused or not ready. */
  error: TallyError | undefined
}

/** Returns the value of a counter. */
export declare function useCounter(tally: Chat, group: string, key: string, options?: CounterOptions): CounterState
/** Returns a counter with the user's contribution to it, and functions that change the contribution. */
export declare function useContribution(tally: Chat, group: string, key: string, options?: CounterOptions): ContributionState
/** Returns the top of a ranking of groups, or of the parent that `prefix` names. */
export declare function useRanking(tally: Chat, name: string, options?: RankingOptions<RankingPage> & Partial<Parent>): RankingState<RankingPage>
/** Returns the top contributors of a counter. */
export declare function useContributors(tally: Chat, group: string, key: string, options?: RankingOptions<ContributorsPage>): RankingState<ContributorsPage>
