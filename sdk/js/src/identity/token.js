// What the client reads from tokens. Only nodes verify them.

import { decodeBase64URL } from '../portable.js'

/**
 * @param {string | undefined} token
 * @returns {Record<string, unknown>} empty unless it is a JSON Web Token
 */
function claimsOf(token) {
  try {
    return { ...JSON.parse(decodeBase64URL(token?.split('.')[1] ?? '')) }
  } catch {
    return {}
  }
}

/**
 * Returns the user that a token names.
 *
 * @param {string | undefined} token
 */
export function subjectOf(token) {
  const { sub } = claimsOf(token)
  return typeof sub === 'string' ? sub : undefined
}

/**
 * Reports whether a token says that it is that of a service or an admin.
 *
 * @param {string | undefined} token
 */
export function isPrivileged(token) {
  return [claimsOf(token).role].flat().some((role) => role === 'service' || role === 'admin')
}

/**
 * Returns for how many milliseconds a token stays valid, or Infinity if that is unknown. The
 * device's clock may be wrong, so it counts only if it is within the token's lifetime.
 *
 * @param {string} token
 */
export function remainingMs(token) {
  const { exp, iat } = claimsOf(token)
  if (typeof exp !== 'number') return Infinity
  const lifetimeMs = typeof iat === 'number' ? (exp - iat) * 1000 : Infinity
  const leftMs = exp * 1000 - Date.now()
  return leftMs > 0 ? Math.min(leftMs, lifetimeMs) : lifetimeMs
}
