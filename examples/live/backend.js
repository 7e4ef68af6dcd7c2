// The backend opens and ends streams, signs users in, books gifts, and bans users.
// For everything else the page calls Tally.

import { timingSafeEqual } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { sign, signature } from '../token.js'
import { ANSWERS, GIFTS, STREAMS, walletOf } from './page/catalog.js'

export const BAN_PREFIX = 'ban:'
const WELCOME_COINS = 300
const WELCOME_TIMEOUT_MS = 300_000
const SIGN_IN_WAIT_MS = 1000

/**
 * Opens or reopens a stream. Its counters expire together, with everyone's likes, votes and gifts.
 * So does `open`, without which no later write can bring a counter back.
 *
 * @param {import('../../sdk/js/types/index.d.ts').Chat} tally with the token of a service
 * @param {string} stream
 * @param {string} ttl
 */
export function openStream(tally, stream, ttl) {
  const keys = ['viewers', 'likes', 'hearts', 'gifts', ...ANSWERS.keys(), ...GIFTS.keys()]
  return tally.batch([
    { op: 'set', group: stream, key: 'open', value: 1, ttl },
    ...keys.map((key) => /** @type {const} */ ({ op: 'increase', group: stream, key, value: 0, ttl })),
  ])
}

/**
 * Ends a stream. The rules then refuse likes, hearts and votes, and all results stay readable.
 *
 * @param {import('../../sdk/js/types/index.d.ts').Chat} tally with the token of a service
 * @param {string} stream
 */
export function endStream(tally, stream) {
  return tally.set(stream, 'open', 0)
}

/**
 * Bans a user for a day, and removes their hearts from all streams, including ended ones. Their paid
 * gifts stay. The ban comes first, so that no new heart follows the removal.
 *
 * @param {import('../../sdk/js/types/index.d.ts').Chat} tally with the token of a service
 * @param {string} user
 * @returns {Promise<number>} the number of streams that had hearts of the user
 */
export async function ban(tally, user) {
  await tally.set(BAN_PREFIX + user, 'banned', 1, { ttl: '24h' })
  return tally.withdrawAll(user, { key: 'hearts' })
}

/**
 * @param {import('../../sdk/js/types/index.d.ts').Chat} tally with the token of a service
 * @param {string} user
 * @returns {Promise<boolean>} whether the user was banned
 */
export function liftBan(tally, user) {
  return tally.delete(BAN_PREFIX + user, 'banned')
}

/**
 * Returns the backend's calls by their paths. They throw a RangeError for bad input.
 *
 * @param {import('../../sdk/js/types/index.d.ts').Chat} tally with the token of a service
 * @param {string} secret
 * @param {string[]} endpoints
 * @returns {Map<string, (body: any) => Promise<object>>}
 */
export function backend(tally, secret, endpoints) {
  return new Map(Object.entries({
    // A real backend checks a password here. Or the nodes accept the tokens of your provider.
    async '/sign-in'(/** @type {any} */ { name }) {
      if (typeof name !== 'string' || !/^.{1,24}$/su.test(name)) throw new RangeError('Enter a name of 1 to 24 characters.')
      // Persian, Indic scripts and emoji need the zero-width joiner and non-joiner.
      if (/(?!\p{Join_Control})\p{C}/u.test(name)) throw new RangeError('Enter a name without invisible control characters.')
      // A real backend adds coins after a payment, with the payment's ID.
      const welcome = tally.increase(walletOf(name), 'coins', { value: WELCOME_COINS, once: 'welcome', timeout: WELCOME_TIMEOUT_MS })
        .catch(ignoreRepeat).catch((error) => console.warn(`the coins of ${name}: ${error.message}`))
      // During an outage, the user signs in anyway, and the coins follow.
      await Promise.race([welcome, sleep(SIGN_IN_WAIT_MS)])
      return { token: sign(secret, name), endpoints, now: Date.now() }
    },

    async '/gifts'(/** @type {any} */ { token, id, stream, gift }) {
      const [head, claims = '', given = ''] = String(token).split('.')
      const [actual, expected] = [given, signature(secret, `${head}.${claims}`)].map((text) => Buffer.from(text))
      const valid = actual.length === expected.length && timingSafeEqual(actual, expected)
      const { sub, exp = 0 } = valid ? JSON.parse(Buffer.from(claims, 'base64url').toString()) : {}
      if (exp < Date.now() / 1000) throw new RangeError('Sign in again.')
      if (!STREAMS.has(stream) || !GIFTS.has(gift)) throw new RangeError('There is no such stream or gift.')
      if (typeof id !== 'string' || !/^[\w-]{1,64}$/.test(id)) throw new RangeError('The gift needs an ID.')
      await payGift(tally, { id, user: sub, stream, gift })
      return {}
    },
  }))
}

/**
 * Takes the coins, counts the gift and ranks its giver: all or nothing, and once for each ID.
 *
 * @param {import('../../sdk/js/types/index.d.ts').Chat} tally
 * @param {{id: string, user: string, stream: string, gift: string}} order
 */
async function payGift(tally, { id, user, stream, gift }) {
  const value = GIFTS.get(gift)
  try {
    await tally.batch([
      { op: 'require', group: stream, key: 'open', min: 1 }, // rules and bans apply only to users
      { op: 'require', group: BAN_PREFIX + user, key: 'banned', max: 0 },
      { op: 'decrease', group: walletOf(user), key: 'coins', value, min: 0 },
      { op: 'increase', group: stream, key: gift },
      { op: 'increaseContribution', group: stream, key: 'gifts', user, value },
    ], { once: { id: `gift:${id}`, group: walletOf(user), ttl: '24h' } })
  } catch (/** @type {any} */ error) {
    if (error.reason === 'out_of_bounds') throw new RangeError('You have too few coins.', { cause: error })
    if (error.reason === 'condition_failed' && error.key === 'banned') throw new RangeError('You are banned, so your gift was not sent.', { cause: error })
    if (error.reason === 'condition_failed') throw new RangeError('The stream has ended, so your gift was not sent.', { cause: error })
    ignoreRepeat(error)
  }
}

/** @param {{reason?: string}} error */
function ignoreRepeat(error) {
  if (error.reason !== 'already_applied') throw error
}
