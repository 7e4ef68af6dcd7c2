// A program's fetch can replace the token of each call, so such calls must not share a request. But a
// user's calls need to be combined to stay within the rate limit. A node's refusal has a hash of the
// credentials that it received, which proves for that one call that they were the client's own.

import { sha256 } from '../platform.js'

/** @typedef {import('../identity/credentials.js').Identity} Identity */

const HASH_BYTES = 16

/** @type {WeakMap<Identity, Promise<string | undefined>>} */
const hashes = new WeakMap()

/**
 * Reports whether a refused request is known to have reached the node with these credentials.
 *
 * @param {Error & {credentialsHash?: string}} refusal
 * @param {Identity} identity
 */
export async function provesIdentity({ credentialsHash }, identity) {
  if (credentialsHash === undefined) return false
  if (!hashes.has(identity)) hashes.set(identity, hashOf(identity))
  return credentialsHash === await hashes.get(identity)
}

/** @param {Identity} identity */
async function hashOf({ headers }) {
  const text = `${headers.Authorization ?? ''}\n${headers['X-Tally-User'] ?? ''}`
  const digest = await sha256(text)
  return digest && Array.from(new Uint8Array(digest, 0, HASH_BYTES), (byte) => byte.toString(16).padStart(2, '0')).join('')
}
