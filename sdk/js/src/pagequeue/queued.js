// The changes that the queue will still send, for the hooks and elements to show.

import { ZERO, decodeInt64, toExact } from '../int64.js'
import { hasOwn } from '../portable.js'

/**
 * @typedef {import('../../types/index.d.ts').Int64} Int64
 * @typedef {import('./operations.js').Operation} Operation
 * @typedef {{group: string, answers: readonly string[]}} Poll counters of which the nodes' rules let a user choose only one
 * @typedef {{item: {operations: Operation[], polls?: Poll[], madeMs: number, unsent?: boolean}, isLeftover: boolean, succeeded?: boolean, failure?: unknown}} Change stays current, even after it has left the queue
 */

// The hooks are another bundle, so these symbols are global.
/** The property of a client that has its Queued. */
export const QUEUED = Symbol.for('tally.queued')
/** Marks the error of a call whose change another page has settled. */
export const SETTLED = Symbol.for('tally.settled')

export class Queued {
  /** @type {Change[]} */
  #changes = []
  /** @type {Set<(changes: Change[]) => void>} */
  #listeners = new Set()
  /** @type {Set<Poll>} those that the page shows */
  #polls = new Set()

  /** @param {Change[]} changes of the current user, oldest first */
  publish(changes) {
    this.#changes = changes
    for (const listener of this.#listeners) listener(this.#changes)
  }

  /**
   * Reports the user's changes now, and whenever they may differ.
   *
   * @param {(changes: Change[]) => void} listener
   * @returns {() => void} ends the reports
   */
  subscribe(listener) {
    this.#listeners.add(listener)
    listener(this.#changes)
    return () => this.#listeners.delete(listener)
  }

  /**
   * Returns the poll that a counter belongs to. A page that is opened during an outage knows it only
   * from the stored votes.
   *
   * @param {string} group
   * @param {string} key
   */
  pollOf(group, key) {
    const known = [...this.#polls, ...this.#changes.flatMap(({ item }) => item.polls ?? [])]
    return known.find((poll) => poll.group === group && poll.answers.includes(key))
  }

  /**
   * Returns the polls in which operations vote, or undefined if there are none.
   *
   * @param {Operation[]} operations
   */
  pollsOf(operations) {
    const votes = operations.filter(({ op }) => op === 'contribute')
    const polls = votes.flatMap(({ group, counters = {} }) => Object.keys(counters).flatMap((key) => this.pollOf(group, key) ?? []))
    return polls.length > 0 ? polls : undefined
  }

  /**
   * Reports the user's last queued contribution to a counter, and undefined when none is left.
   * Reports begin only with a change that has outlasted its call. Otherwise each click would make
   * every tab read the counter.
   *
   * @param {string} group
   * @param {string} key
   * @param {(value: Int64 | undefined, failure?: unknown) => void} changed also receives the error of the last change
   * @param {readonly string[]} [answers] the keys whose votes withdraw this contribution under the nodes' rules, once a node has named them
   * @returns {() => void} ends the reports
   */
  follow(group, key, changed, answers) {
    const poll = { group, answers: answers ?? [] }
    if (answers) this.#polls.add(poll)
    /** @type {Int64 | undefined} */
    let reported
    /** @type {Change | undefined} */
    let newest
    const leave = this.subscribe((changes) => {
      const rivals = answers ?? this.pollOf(group, key)?.answers ?? []
      let begun = reported !== undefined
      let last
      for (const change of changes) {
        for (const operation of change.item.operations) {
          const value = contributionOf(operation, group, key, rivals)
          if (value === undefined) continue
          begun ||= change.isLeftover
          last = value
          newest = value === 0 && operation.op === 'contribute' ? undefined : change // a vote's error belongs to its own answer
        }
      }
      if (!begun || last === reported) return
      reported = last
      changed(last, newest?.failure)
    })
    return () => {
      this.#polls.delete(poll)
      leave()
    }
  }
}

/**
 * Returns the contribution that an operation leaves in a counter, if it decides that alone.
 *
 * @type {(operation: Operation, group: string, key: string, answers: readonly string[]) => Int64 | undefined}
 */
function contributionOf({ op, group, keys, counters = {}, keep, exclusive }, ofGroup, key, answers) {
  if (group !== ofGroup || keep !== undefined) return undefined
  if (op === 'contribute' && hasOwn(counters, key)) return decodeInt64(Reflect.get(counters, key))
  if (op === 'contribute' && answers.some((answer) => hasOwn(counters, answer))) return 0
  const withdrawn = op === 'withdraw' ? keys : exclusive
  return withdrawn?.includes(key) ? 0 : undefined
}

/**
 * Returns what the operations of some kinds add to a counter. With a bound, only the cluster knows.
 *
 * @type {(change: Change, kinds: string[], group: string, key: string) => bigint}
 */
export function amountOf({ item }, kinds, ofGroup, key) {
  let sum = ZERO
  for (const { op, group, counters = {}, min, max } of item.operations) {
    if (min !== undefined || max !== undefined) return ZERO
    if (group !== ofGroup || !kinds.includes(op) || !hasOwn(counters, key)) continue
    const amount = toExact(Reflect.get(counters, key))
    sum += op === 'decrease' ? -amount : amount
  }
  return sum
}
