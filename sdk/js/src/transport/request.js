// One request to one node, over its socket or HTTP, and what its failure means.

import { TallyError, isNextInterruption } from '../errors.js'
import { HAS_BIGINT, decodeInt64 } from '../int64.js'
import { inNextServer, inPage, inWorkers } from '../platform.js'
import { Scope } from '../scope.js'
import { corsAdvice } from './cors.js'

/**
 * @typedef {object} Request
 * @property {string} method
 * @property {string} path path and query, without the endpoint
 * @property {string} [body] JSON
 * @property {boolean} mutates
 * @property {Headers} [headers] of a change or a long poll, besides those of its caller
 * @property {boolean} [repeatable] the change takes no idempotency key
 * @property {boolean} [patient] the call waits if the caller is over the rate limit
 * @property {boolean} [cacheable] caches may keep the reply
 * @property {import('../calls/caller.js').Journal} [journal] stores the change for the next page
 * @property {boolean} [inBulk] the batch may share a bulk with other calls
 * @property {number} [extraMs] how much longer than usual the node may take; such a read waits in no queue, and uses no socket
 * @property {number} [calls] how many reads it combines
 * @property {(refusal: TallyError) => Promise<any>} [handOver] completes a patient call at the rate limit together with others, or returns false
 * @property {() => Partial<Request>} [single] returns what replaces the batch if it is sent alone
 * @property {(error: TallyError) => void} [retrying] called before each retry; it can throw to end a read
 * @property {(headers: FetchResponse['headers']) => void} [answered] called with the headers of each response
 * @property {(reply: any) => boolean} accepts reports whether a reply is valid for this request
 *
 * @typedef {Record<string, string>} Headers
 * @typedef {import('./endpoints.js').Endpoint} Endpoint
 * @typedef {import('../../types/index.d.ts').FetchResponse} FetchResponse
 */

// Browsers refuse keepalive if a page has 64 KiB of such requests under way. A character of a body
// has up to three bytes, and other scripts need some room, too.
const KEEPALIVE_CHARACTERS_MAX = 16_000
let keptAlive = 0

/** @type {Request} */
const PROBE = { method: 'GET', path: '/livez', mutates: false, accepts: () => true }
/** @type {WeakMap<Endpoint, {scope: Scope, done: Promise<void>, waiting: number}>} those under way */
const probes = new WeakMap()

/**
 * Sends a request and returns the reply's JSON. An error is a TallyError, whose `definite` is
 * about this attempt, or an exception of Next.js.
 *
 * @param {Endpoint} endpoint
 * @param {Request} request
 * @param {Headers} headers
 * @param {{signal: AbortSignal, remainingMs: number}} call
 * @param {number} timeoutMs
 * @returns {Promise<any>}
 */
export async function send(endpoint, request, headers, call, timeoutMs) {
  const scope = new Scope([call.signal], timeoutMs)
  // With keepalive, a change is completed even if its page is closed.
  const size = request.body?.length ?? 0
  const keepalive = request.mutates && inPage() && keptAlive + size <= KEEPALIVE_CHARACTERS_MAX
  if (keepalive) keptAlive += size
  try {
    const response = await open(endpoint, request, headers, scope, keepalive)
    try {
      const text = endpoint.download?.(response, scope, timeoutMs, call) ?? scope.wait(response.text())
      const reply = JSON.parse(await text)
      if (request.accepts(reply)) {
        endpoint.succeeded()
        endpoint.served[request.mutates ? 'change' : 'read']++
        return reply
      }
    } catch (cause) {
      throw broken(cause, endpoint, request, scope)
    }
    throw new TallyError('unreachable', `${endpoint} answered, but not as a Tally node does`, { definite: !request.mutates })
  } finally {
    if (keepalive) keptAlive -= size
    scope.end()
  }
}

/**
 * Sends a request and returns the response when it has started successfully.
 *
 * @param {Endpoint} endpoint
 * @param {Request} request
 * @param {Headers} headers
 * @param {Scope} scope
 * @param {boolean} [keepalive]
 * @returns {Promise<FetchResponse>}
 */
export async function open(endpoint, request, headers, scope, keepalive) {
  const { home } = endpoint
  if (request.mutates && home.doubts(endpoint)) {
    await confirmCluster(endpoint, scope)
    // Another page may have completed or abandoned the change meanwhile.
    request.journal?.sending(headers['Idempotency-Key'])
  }
  if (request.mutates) headers = { ...headers, ...home.headers(endpoint) }
  const response = await exchange(endpoint, request, headers, scope, keepalive)
  try {
    home.check(endpoint, response, request.mutates)
  } catch (error) {
    response.body?.getReader().cancel().catch(() => {})
    throw error
  }
  request.answered?.(response.headers)
  if (response.ok) return response
  let text
  try {
    text = await scope.wait(response.text())
    // A proxy can end a truncated reply as if it were complete.
    if (response.headers.get('Content-Type') === 'application/problem+json') JSON.parse(text)
  } catch (cause) {
    throw broken(cause, endpoint, request, scope)
  }
  throw refusal(response, text, endpoint, request)
}

/**
 * Returns the response from the endpoint's socket if that takes the request, or else from HTTP.
 *
 * @param {Endpoint} endpoint
 * @param {Request} request
 * @param {Headers} headers
 * @param {Scope} scope
 * @param {boolean} [keepalive]
 */
async function exchange(endpoint, request, headers, scope, keepalive) {
  const overHTTP = () => fetchResponse(endpoint, request, headers, scope, keepalive)
  const response = !request.extraMs && endpoint.socket?.trySend(request, headers, scope)
  if (!response) return overHTTP()
  try {
    return await scope.wait(response)
  } catch (cause) {
    if (scope.aborted) throw broken(cause, endpoint, request, scope)
    // A page that is left loses its socket, and has no time to retry. So a copy with the same key completes
    // the change. Its response cannot settle the attempt, because the original may have been applied.
    if (keepalive) overHTTP().then((copy) => copy.text()).catch(() => {})
    throw new TallyError('unreachable', `the socket to ${endpoint} has closed before the response`, { definite: !request.mutates, cause })
  }
}

/** @type {typeof open} */
async function fetchResponse(endpoint, request, headers, scope, keepalive) {
  const { fetch, home } = endpoint
  try {
    return await scope.wait(fetch(`${endpoint}${request.path}`, {
      method: request.method,
      headers: request.body === undefined ? headers : { ...headers, 'Content-Type': 'application/json' },
      body: request.body,
      signal: scope.signal,
      // Nodes never redirect, and a POST would arrive as a GET. Cloudflare Workers refuse 'error'.
      redirect: 'manual',
      ...(keepalive && { keepalive }),
      // A CDN may tell browsers to keep a public reply for hours. Other replies forbid caching, which
      // only Next.js ignores. For them, the option would make Chromium repeat each preflight request,
      // and React Native add a parameter to the query.
      ...((inNextServer() || (request.cacheable && inPage())) && { cache: /** @type {const} */ ('no-store') }),
    }))
  } catch (cause) {
    if (!scope.signal.aborted && isNextInterruption(cause)) throw cause
    if (!scope.signal.aborted || scope.timedOut) home.lost(endpoint)
    throw broken(cause, endpoint, request, scope)
  }
}

/**
 * Waits for a probe of the node. After a failover all changes need one, so they share it.
 *
 * @param {Endpoint} endpoint
 * @param {Scope} scope
 */
async function confirmCluster(endpoint, scope) {
  if (inWorkers() || inNextServer()) return probe(endpoint, scope)
  let shared = probes.get(endpoint)
  if (!shared) {
    const own = new Scope([], scope.remainingMs)
    shared = { scope: own, done: probe(endpoint, own), waiting: 0 }
    probes.set(endpoint, shared)
  }
  shared.waiting++
  try {
    await scope.wait(shared.done)
  } catch (error) {
    if (scope.signal.aborted) throw broken(error, endpoint, PROBE, scope)
    throw error instanceof TallyError ? error.at(undefined) : error
  } finally {
    shared.waiting--
    if (shared.waiting === 0) {
      probes.delete(endpoint)
      shared.scope.abort()
      shared.scope.end()
    }
  }
}

/**
 * Asks a node for its cluster, and throws if that is not the client's own, or if there is no reply.
 *
 * @param {Endpoint} endpoint
 * @param {Scope} scope
 */
async function probe(endpoint, scope) {
  try {
    const response = await open(endpoint, PROBE, {}, scope)
    await scope.wait(response.text()).catch(() => {})
  } catch (error) {
    // A proxy may hide this path.
    if (!(error instanceof TallyError) || error.reason === 'wrong_cluster' || (error.status ?? 500) >= 500) throw error
  }
}

/**
 * The error of an attempt without a complete reply.
 *
 * @param {unknown} cause
 * @param {Endpoint} endpoint
 * @param {Request} request
 * @param {Scope} scope
 */
function broken(cause, endpoint, request, scope) {
  // After an abort, cause is what the caller gave as its reason.
  const definite = !request.mutates || (!scope.signal.aborted && neverConnected(cause))
  if (scope.timedOut) return new TallyError('timeout', `${endpoint} did not answer in time`, { definite, cause })
  return new TallyError('unreachable', `${endpoint} could not be reached, or broke off${explain(cause, endpoint)}`, { definite, cause })
}

/**
 * Says why fetch has failed, as far as this is known. Node.js wraps the reason, and browsers hide it.
 *
 * @param {any} error
 * @param {Endpoint} endpoint
 */
function explain(error, endpoint) {
  const cause = error?.cause?.errors?.[0] ?? error?.cause
  if (cause?.message) return `: ${cause.message}`
  const cors = corsAdvice(endpoint)
  return error?.message ? `${cors}: ${error.message}` : cors
}

// Errors of Node's fetch before anything is sent. Browsers do not distinguish them.
const BEFORE_SENDING = new Set([
  'ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'UND_ERR_CONNECT_TIMEOUT',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY', 'SELF_SIGNED_CERT_IN_CHAIN', 'DEPTH_ZERO_SELF_SIGNED_CERT',
  'CERT_HAS_EXPIRED', 'ERR_TLS_CERT_ALTNAME_INVALID',
])

/** @param {any} error of fetch */
function neverConnected(error) {
  const cause = error?.cause
  // If a name has several addresses, this is a list with an error for each.
  const all = Array.isArray(cause?.errors) && cause.errors.length > 0 ? cause.errors : [cause]
  return all.every((/** @type {any} */ each) => BEFORE_SENDING.has(each?.code))
}

/**
 * The error in a reply: a node's problem document (RFC 9457), or any text of a proxy.
 *
 * @param {FetchResponse} response
 * @param {string} text
 * @param {Endpoint} endpoint
 * @param {Request} request
 */
function refusal(response, text, endpoint, request) {
  const { status } = response
  const seconds = Number(response.headers.get('Retry-After') ?? Number.NaN)
  const retryAfterMs = seconds >= 0 ? seconds * 1000 : undefined
  const problem = parseProblem(text, retryAfterMs)
  if (problem) {
    endpoint.answered(problem)
    return problem
  }
  const definite = !request.mutates || isRefusal(status)
  return new TallyError('unreachable', `${endpoint} answered ${status}, but not as a Tally node does`, { status, definite, retryAfterMs })
}

/**
 * Reports whether a node or a proxy refuses the request permanently. Some proxies answer 404 while
 * their node is down.
 *
 * @param {unknown} error
 * @returns {error is TallyError & {status: number}}
 */
export function isRefused(error) {
  if (!(error instanceof TallyError) || error.status === undefined) return false
  return isRefusal(error.status) && !(error.status === 404 && error.reason === 'unreachable')
}

/**
 * Reports whether another endpoint may succeed. That includes a proxy's refusal, because other
 * endpoints may be behind other proxies.
 *
 * @param {unknown} error
 */
export function isEndpointFailure(error) {
  return !isRefused(error) || error.reason === 'unreachable'
}

/**
 * Reports whether a status refuses the request permanently. After 408, 421, 425 and 429, the
 * same request may succeed later, or on another node.
 *
 * @param {number} status
 */
function isRefusal(status) {
  return status >= 400 && status < 500 && ![408, 421, 425, 429].includes(status)
}

/**
 * Parses a node's problem document. Returns undefined if the text is not one.
 *
 * @param {string} text
 * @param {number} [retryAfterMs]
 */
export function parseProblem(text, retryAfterMs) {
  try {
    return decodeProblem(JSON.parse(text), retryAfterMs)
  } catch {
    return undefined
  }
}

/**
 * Returns the error in a parsed problem document, or undefined if it is not one.
 *
 * @param {any} problem
 * @param {number} [retryAfterMs]
 */
export function decodeProblem(problem, retryAfterMs) {
  const { type, code, detail, title, status, errorCode, definite, revision, key, value, expires, earliest, serverTimeMs, param, operation, requestId } = problem ?? {}
  if (typeof code !== 'string' || type !== `urn:tally:error:${code}` || typeof status !== 'number') return undefined
  // A refusal stays definite, even if the engine cannot represent its value.
  const hasValue = value !== undefined && (HAS_BIGINT || Number.isSafeInteger(Number(value)))
  const error = new TallyError(code, detail ?? title ?? code, {
    code: errorCode, status, definite: definite === true, revision, key, expires, serverTimeMs, param, operation, requestId, retryAfterMs,
    value: hasValue ? decodeInt64(value) : undefined, earliest: earliest && new Date(earliest),
  })
  // It is not enumerable, so that it stays out of logs.
  if (problem.credentialsHash) Object.defineProperty(error, 'credentialsHash', { value: problem.credentialsHash })
  return error
}
