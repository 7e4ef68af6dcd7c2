import { send } from '../transport/request.js'

/**
 * @typedef {import('../transport/endpoints.js').Visit} Visit
 *
 * @typedef {object} Attempt one try of a call. Its node is chosen when it is sent.
 * @property {import('../transport/request.js').Request} request
 * @property {import('../transport/request.js').Headers} headers of the caller
 * @property {string} [key] the idempotency key
 * @property {import('../scope.js').Scope} scope of the call
 * @property {number} timeoutMs how long to wait for the response
 * @property {boolean} isRetry
 * @property {Visit} [visit] set once it is sent
 */

/**
 * Returns how long a node would have for an attempt that is sent now.
 *
 * @param {Attempt} attempt
 */
export function timeLeftMs({ timeoutMs, scope }) {
  return Math.max(1, Math.min(timeoutMs, scope.remainingMs))
}

/**
 * A node that finds no leader must say so before the attempt ends. Otherwise the outcome is unknown.
 * A tenth of the time is left for the network.
 *
 * @param {number} leftMs
 */
export function timeoutHeader(leftMs) {
  return { 'X-Tally-Timeout': `${Math.max(1, Math.floor(0.9 * leftMs))}ms` }
}

/**
 * Sends an attempt in its own request.
 *
 * @param {Attempt} attempt
 * @param {import('../transport/endpoints.js').Endpoints} endpoints
 * @param {import('../transport/request.js').Request} [request] replaces the attempt's
 */
export function sendAlone(attempt, endpoints, request = attempt.request) {
  const { headers, key, scope, timeoutMs } = attempt
  attempt.visit = endpoints.visit(request.mutates)
  // Reads do not send the time limit, because browsers would need a preflight request for it.
  const all = request.mutates ? Object.assign({}, headers, request.headers, key && { 'Idempotency-Key': key }, timeoutHeader(timeLeftMs(attempt))) : headers
  return send(attempt.visit.endpoint, Object.assign({}, request, request.single?.()), all, scope, timeoutMs)
}
