// Tokens that nodes with --jwt-secret-file accept.

import { createHmac } from 'node:crypto'

/** @type {(secret: string, text: string) => string} */
export const signature = (secret, text) => createHmac('sha256', secret).update(text).digest('base64url')

/**
 * Makes a JSON Web Token for a day.
 *
 * @param {string} secret which the nodes have, too
 * @param {string} sub the user
 * @param {string} [role]
 */
export function sign(secret, sub, role = 'user') {
  const iat = Math.floor(Date.now() / 1000) // without it, a user who was revoked once stays locked out
  const claims = { sub, role, iat, exp: iat + 86_400 }
  const text = [{ alg: 'HS256', typ: 'JWT' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `${text}.${signature(secret, text)}`
}
