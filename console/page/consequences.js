// What a change does to holds and contributions. Each function reads them anew, because the page
// shows only some of them, and may have read those a while ago.

import { format, plural, showName } from './dom.js'
import { CONTRIBUTIONS_PATH } from './rankings.js'

export const HOLDS_PATH = '/v1/groups/-/holds'
const HOLDS_READ_MAX = 1000
const NAMES_MAX = 3

/**
 * @param {import('./nodes.js').Get} get
 * @param {string} group
 * @param {string} key
 * @returns {Promise<string>} empty if the counter has no contributors
 */
export async function consequenceOfSet(get, group, key) {
  try {
    const { count } = await get(CONTRIBUTIONS_PATH, { group, key, limit: 1 })
    return count === 0 ? '' : `The counter has ${plural(count, 'contributor')}. Their contributions stay, and are subtracted when they are removed.`
  } catch (error) {
    if (error.reason === 'invalid_request') return '' // the change gets the same answer
    return 'Its contributors cannot be read. If it has any, their contributions stay.'
  }
}

/**
 * @param {import('./nodes.js').Get} get
 * @param {string} group
 * @param {string} key
 * @returns {Promise<string>[]} each is empty if there is nothing to say
 */
export function consequencesOfDelete(get, group, key) {
  return [
    get(HOLDS_PATH, { group, limit: HOLDS_READ_MAX }).then(
      ({ holds, next }) => describeHolds(holds.filter((hold) => hold.key === key).map(({ hold }) => hold), next === undefined),
      () => 'Its holds cannot be read. If it has any, they are deleted too.'),
    get(CONTRIBUTIONS_PATH, { group, key, limit: NAMES_MAX }).then(
      ({ count, entries }) => (count === 0 ? '' : `This also deletes the contributions of ${plural(count, 'user')}: ${nameSome(entries.map(({ user }) => user), count)}.`),
      () => 'Its contributors cannot be read. If it has any, their contributions are deleted too.'),
  ]
}

/**
 * @param {string[]} ids of the counter's holds
 * @param {boolean} complete whether all holds of the group were read
 */
function describeHolds(ids, complete) {
  return [
    ...(ids.length === 0 ? [] : [`This also deletes ${plural(ids.length, 'open hold')}, which then cannot be confirmed: ${nameSome(ids, ids.length)}.`]),
    ...(complete ? [] : [`Only the first ${format(HOLDS_READ_MAX)} holds of the group were read. Any further holds of this counter are deleted too.`]),
  ].join(' ')
}

/** @type {(names: string[], count: number) => string} count includes those that are not in names */
function nameSome(names, count) {
  const shown = names.slice(0, NAMES_MAX)
  return shown.map(showName).join(', ') + (count > shown.length ? ` and ${format(count - shown.length)} more` : '')
}
