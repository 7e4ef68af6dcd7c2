// The one cluster that a client uses, even if its endpoints lead to several. client/home.go has the
// same rules.

import { TallyError } from '../errors.js'
import { currentOwner, monotonicMs, newAbortController } from '../platform.js'
import { Scope, pause } from '../scope.js'

/**
 * @typedef {import('./endpoints.js').Endpoint} Endpoint
 * @typedef {import('../../types/index.d.ts').FetchResponse} FetchResponse
 * @typedef {{id: string, restored: boolean, source?: string, ready: boolean}} Origin the cluster that a reply names; its id is '' if
 *   there is none. source is the cluster that the request has named, if this one was restored from it.
 */

const HEADER = 'X-Tally-Cluster'
// After this time without a leader, a cluster counts as lost. Elections take less time.
const SURVEY_MS = 5000
const SURVEY_PAUSE_MS = 250
const SURVEY_TIMEOUT_MS = 1000
const SURVEY_REST_MS = 1000
// No step of a survey takes this long, unless the survey has ended with its owner.
const SURVEY_STEP_MAX_MS = SURVEY_MS + 2 * SURVEY_REST_MS

/** The first cluster that answers. The client moves only to a cluster that has replaced it. */
export class Home {
  #list
  #moved
  /** @type {string | undefined} */
  #id
  /** @type {Map<Endpoint, string>} the cluster in the last reply; missing if the last attempt got none */
  #seen = new Map()
  /** True if home has made a change since the survey began. */
  #served = false
  /** @type {{owner: object, stepMs: number} | undefined} the running survey, and when it has last made progress */
  #surveying
  /** @type {Origin | undefined} the last cluster that has said that it was restored from home */
  #successor
  #end = newAbortController()

  /**
   * @param {readonly Endpoint[]} list with a single endpoint there is no choice, so nothing is checked
   * @param {() => void} moved
   */
  constructor(list, moved) {
    this.#list = list
    this.#moved = moved
  }

  /**
   * Returns whether a node must be asked for its cluster before it gets a change.
   *
   * @param {Endpoint} endpoint
   */
  doubts(endpoint) {
    return this.#id !== undefined && !this.#seen.has(endpoint)
  }

  /**
   * Returns the header with which nodes of other clusters refuse a change. The preflight of a node
   * that names no cluster would refuse the header itself.
   *
   * @param {Endpoint} endpoint
   * @returns {Record<string, string>}
   */
  headers(endpoint) {
    return this.#id !== undefined && this.#seen.get(endpoint) ? { [HEADER]: this.#id } : {}
  }

  /** @param {Endpoint} endpoint whose attempt got no reply, so that another node may answer there next */
  lost(endpoint) {
    this.#seen.delete(endpoint)
  }

  /**
   * Throws if another cluster has sent a reply.
   *
   * @param {Endpoint} endpoint
   * @param {Pick<FetchResponse, 'status' | 'headers'>} response
   * @param {boolean} mutates
   */
  check(endpoint, response, mutates) {
    if (this.#list.length === 1) return
    const origin = originOf(response)
    // An error of a proxy says nothing about the node behind it.
    if (origin.id === '' && response.status !== 200) return this.lost(endpoint)
    this.#seen.set(endpoint, origin.id)
    if (origin.id === '') return
    if (response.status < 500) this.#id ??= origin.id
    if (this.#id === undefined) return
    if (this.#id === origin.id) {
      this.#served ||= mutates && origin.ready
      return
    }
    if (origin.source === this.#id) this.#successor = origin
    void this.#survey(endpoint, origin)
    // A proxy may have dropped the header of the request, so that the node did not refuse it.
    const definite = !mutates || response.status === 421
    throw new TallyError('wrong_cluster', `${endpoint} belongs to cluster ${origin.id}, but this client uses cluster ${this.#id}; give it the endpoints of one cluster`, { status: 421, definite })
  }

  close() {
    this.#end.abort()
  }

  /**
   * Moves to the other cluster if it has replaced home. Calls keep trying meanwhile.
   *
   * @param {Endpoint} at
   * @param {Origin} other
   */
  async #survey(at, other) {
    const last = this.#surveying
    if (last && (last.owner === currentOwner() || monotonicMs() - last.stepMs < SURVEY_STEP_MAX_MS)) return
    const survey = (this.#surveying = { owner: currentOwner(), stepMs: monotonicMs() })
    this.#served = false
    if (await this.#isReplaced(at, other, () => (survey.stepMs = monotonicMs()))) {
      this.#id = other.id
      this.#successor = undefined
      this.#moved()
    } else {
      await pause(SURVEY_REST_MS, this.#end.signal)
    }
    this.#surveying = undefined
  }

  /**
   * Reports whether other clusters have taken all endpoints, or home is lost and the other cluster
   * was restored from it. An outage alone never moves a client to an unrelated cluster.
   *
   * @param {Endpoint} at
   * @param {Origin} other
   * @param {() => void} stepped called after each round of questions
   */
  async #isReplaced(at, other, stepped) {
    const { signal } = this.#end
    for (const endMs = monotonicMs() + SURVEY_MS; monotonicMs() < endMs;) {
      const answers = await Promise.all(this.#list.map((endpoint) => askReady(endpoint, signal)))
      stepped()
      if (this.#served || signal.aborted || answers.some(({ id, ready }) => id === this.#id && ready)) return false
      if (answers.every(({ id }, i) => id !== this.#id && (id !== '' || this.#list[i] === at))) return true
      await pause(SURVEY_PAUSE_MS, signal)
    }
    if (!other.restored) return false
    // Reads and sockets do not name home, so their replies have no source. A busy process needs time
    // for the question, and stays with a lost cluster until it gets the answer.
    const { source } = this.#successor?.id === other.id ? this.#successor : await askReady(at, signal, SURVEY_MS, { [HEADER]: String(this.#id) })
    return source === this.#id && !this.#served
  }
}

/**
 * @param {Pick<FetchResponse, 'status' | 'headers'>} response
 * @returns {Origin}
 */
function originOf({ status, headers }) {
  const [id, more = ''] = (headers.get(HEADER) ?? '').split(';')
  return { id, restored: more.includes('restored'), source: /restored from (.*)/.exec(more)?.[1], ready: status === 200 }
}

/**
 * @param {Endpoint} endpoint
 * @param {AbortSignal} signal
 * @param {number} [timeoutMs]
 * @param {Record<string, string>} [headers]
 * @returns {Promise<Origin>}
 */
async function askReady(endpoint, signal, timeoutMs = SURVEY_TIMEOUT_MS, headers = {}) {
  const { fetch } = endpoint
  const scope = new Scope([signal], timeoutMs)
  try {
    const response = await scope.wait(fetch(`${endpoint}/readyz`, { method: 'GET', headers, signal: scope.signal, redirect: 'manual' }))
    await scope.wait(response.text())
    return originOf(response)
  } catch {
    return { id: '', restored: false, ready: false }
  } finally {
    scope.end()
  }
}
