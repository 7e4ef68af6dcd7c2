// What the client reads from tokens. Only nodes verify them.

/**
 * @param {string | undefined} token
 * @returns {Record<string, unknown>} empty unless it is a JSON Web Token
 */
function claimsOf(token) {
  try {
    const bytes = atob(token?.split('.')[1].replaceAll('-', '+').replaceAll('_', '/') ?? '')
    return { ...JSON.parse(new TextDecoder().decode(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)))) }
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
