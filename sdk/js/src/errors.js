// The error of every rejected promise.

// Codes of the original SDK.
const SDK_NOT_READY = 2999
const NETWORK_ERROR = 2800
const NETWORK_TIMEOUT = 2801
const INVALID_PARAMETER = 10004
const SERVER_ERROR = 10002

/** Codes of errors that occur only in the client, or that have none in the server API. */
const NUMBERS = new Map([
  ['not_ready', SDK_NOT_READY],
  ['unreachable', NETWORK_ERROR],
  ['timeout', NETWORK_TIMEOUT],
  ['aborted', 20], // DOMException.ABORT_ERR
  ['unauthenticated', 60004],
  ['invalid_group', 10015],
  ['invalid_user', 10012],
  ['revision_mismatch', 10056],
])

/**
 * @typedef {object} Details
 * @property {number} [code]
 * @property {boolean} [definite]
 * @property {number} [status] HTTP status, absent without a reply
 * @property {number} [revision] present if the state machine refused the change
 * @property {string} [group] whose state has caused the refusal
 * @property {string} [key] the counter that would be out of bounds
 * @property {number | bigint} [value] its current value
 * @property {string} [expires] when it expires
 * @property {Date} [earliest] the time from which a timeline is available
 * @property {number} [serverTimeMs]
 * @property {string} [param]
 * @property {number} [operation]
 * @property {string} [requestId]
 * @property {string} [idempotencyKey]
 * @property {number} [retryAfterMs]
 * @property {unknown} [cause]
 */

// An error lacks those of these fields that have no value.
const OPTIONAL_FIELDS = /** @type {const} */ (['status', 'revision', 'group', 'key', 'value', 'expires', 'earliest', 'serverTimeMs', 'param', 'operation', 'requestId', 'idempotencyKey', 'retryAfterMs'])

/**
 * `code` is a number of the original SDK. `reason` is an error code of docs/reference/errors.md, or one of
 * not_ready, unreachable, timeout, aborted, invalid_user, needs_bigint. `definite` means that the whole
 * call changed nothing.
 */
export class TallyError extends /** @type {new (message: string, options?: ErrorOptions) => Error & Details} */ (Error) {
  /**
   * @param {string} reason
   * @param {string} message
   * @param {Details} [details]
   */
  constructor(reason, message, details = {}) {
    const { cause, code, definite = true, status } = details
    super(message, cause === undefined ? undefined : { cause })
    // Engines before ES2022 ignore the option.
    if (cause !== undefined) this.cause = cause
    this.name = 'TallyError'
    this.reason = reason
    this.code = code ?? NUMBERS.get(reason) ?? ((status ?? 0) >= 500 ? SERVER_ERROR : INVALID_PARAMETER)
    this.definite = definite
    for (const field of OPTIONAL_FIELDS) if (details[field] !== undefined) Reflect.set(this, field, details[field])
  }

  /**
   * Returns a copy for the caller whose operation or part has this index in its own call.
   *
   * @param {number | undefined} operation
   */
  at(operation) {
    return new TallyError(this.reason, this.message, { ...this, cause: this.cause, operation })
  }

  /**
   * The error for invalid parameters, which are not sent.
   *
   * @param {string} reason
   * @param {string} message
   */
  static refused(reason, message) {
    return new TallyError(reason, message)
  }

  /**
   * The error of a call that may have changed something.
   *
   * @param {TallyError} last the error of the last attempt
   * @param {string} [idempotencyKey] missing if the call can be repeated without one
   */
  static outcomeUnknown(last, idempotencyKey) {
    return new TallyError('outcome_unknown', `the change may or may not have been made (${last.message}); repeat the call${idempotencyKey ? " with this error's idempotencyKey" : ''} until it is settled, or read`, {
      code: last.status === undefined ? last.code : SERVER_ERROR,
      definite: false,
      idempotencyKey,
      cause: last,
    })
  }

  /**
   * The error of a call whose outcome stays unknown because its key has expired, or because the cluster
   * takes its retry for another request. It is not outcome_unknown, because callers retry that.
   *
   * @param {TallyError} last the refusal of the key
   * @param {string} idempotencyKey
   */
  static forgotten(last, idempotencyKey) {
    return new TallyError(last.reason, 'the change may or may not have been made, and the cluster no longer knows; read the counters instead of repeating the call', {
      code: SERVER_ERROR,
      definite: false,
      idempotencyKey,
      cause: last,
    })
  }
}

// Bundlers rename the class.
Object.defineProperty(TallyError, 'name', { value: 'TallyError' })

/**
 * The error of a call that was aborted and changed nothing.
 *
 * @param {unknown} cause the signal's reason
 */
export function givenUp(cause) {
  // Such a cause says why the client ended. Any other TallyError belongs to another call.
  if (cause instanceof TallyError && cause.definite && ['not_ready', 'aborted'].includes(cause.reason)) return cause
  const error = new TallyError('aborted', 'the call was given up', { cause })
  error.name = 'AbortError'
  return error
}

/** @param {string} [idempotencyKey] of an earlier call, whose outcome stays unknown */
export function notReady(idempotencyKey) {
  return new TallyError('not_ready', 'the client was destroyed or is logged out; log in first', { definite: idempotencyKey === undefined, idempotencyKey })
}

/**
 * Reports whether Next.js has thrown this to stop prerendering a page. Next.js must get it back
 * unchanged.
 *
 * @param {any} error
 */
export function isNextInterruption(error) {
  return typeof error?.digest === 'string' || error?.code === 'NEXT_STATIC_GEN_BAILOUT' || error?.$$typeof === Symbol.for('react.postpone')
}
