const ANSWER_MS = 1500
const READ_MS = 6000
// Without a leader, reads hang. They would take all six connections that a browser opens to a node.
const UNREADY_READ_MS = 1000
const CLUSTER_READ_MS = 3000
const BEST_FIRST = ['ready', 'waiting', 'foreign', 'unlisted', 'down']

/** @type {Set<string>} origins that the page's content security policy lacks, such as that of a member added since */
const unlisted = new Set()
addEventListener('securitypolicyviolation', ({ blockedURI }) => unlisted.add(URL.parse(blockedURI)?.origin))

/**
 * Reads a path once. An error has the `reason` of the node, and is `refused` if asking again will
 * not help.
 *
 * @typedef {(path: string, query?: Record<string, unknown>, signal?: AbortSignal) => Promise<any>} Get
 *
 * @typedef {'ready' | 'waiting' | 'foreign' | 'unlisted' | 'down'} State a foreign node answers, but not to pages of this origin,
 *   and the page may not call an unlisted node
 */

/**
 * The nodes of the cluster. All calls go to one of them, and to another as soon as that one is not
 * ready. So the page also leaves a node that still answers, but is cut off from the others.
 */
export class Nodes {
  /** @type {string[]} their URLs, as the current node has last reported them */
  #members = []
  #left = new AbortController()
  #reads = new AbortController()
  /** @type {State} of the current node, at the last check */
  state = 'down'

  /** @param {string} url of the node that serves this page */
  constructor(url) {
    this.first = this.current = trim(url)
  }

  /**
   * Returns the signal that ends one read.
   *
   * @param {AbortSignal} [signal] of the caller
   * @param {number} [timeoutMs]
   */
  limitRead(signal, timeoutMs = this.state === 'ready' ? READ_MS : UNREADY_READ_MS) {
    return AbortSignal.any([AbortSignal.timeout(timeoutMs), this.#reads.signal, ...(signal ? [signal] : [])])
  }

  /** Sends a request of the client, which knows only the first node, to the current one. */
  fetch = (url, init) => fetch(this.current + url.slice(this.first.length), { ...init, signal: AbortSignal.any([init.signal, this.#left.signal]) })

  /**
   * Returns a function for what the page polls. The client would retry, and would read whole lists.
   *
   * @param {string | undefined} token
   * @param {(why: string) => void} rejected called if the nodes do not accept the token
   * @returns {Get}
   */
  reader(token, rejected) {
    const headers = token ? { Authorization: `Bearer ${token}` } : {}
    return async (path, query = {}, signal = undefined) => {
      const search = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== undefined))
      // A node describes the cluster without a leader, too.
      const timeoutMs = /^\/v1\/cluster(\/overview)?$/.test(path) ? CLUSTER_READ_MS : undefined
      const [reply, body] = await this.fetch(`${this.first}${path}?${search}`, { headers, signal: this.limitRead(signal, timeoutMs) })
        .then(async (reply) => [reply, await reply.json()])
        .catch(() => Promise.reject(new Error(this.state === 'waiting' ? 'The node is not ready.' : 'The node does not answer.')))
      if (reply.ok) return body
      const message = body.detail ?? body.title
      if (body.code === 'unauthenticated') rejected(message)
      throw Object.assign(new Error(message), { reason: body.code, param: body.param, refused: reply.status < 500 && reply.status !== 429 })
    }
  }

  /** Moves to another node if that is in a better state than the current one. */
  async check() {
    const [own, members] = await Promise.all([ask(this.current), askForMembers(this.current)])
    // A node that is not ready may have restarted, and then knows only some of the members.
    if (members) this.#members = [...new Set(own === 'ready' ? members : [...this.#members, ...members])]
    const urls = [...new Set([this.first, ...this.#members, this.current])]
    const states = new Map([[this.current, own]])
    const isSilent = states.get(this.current) === 'down'
    if (isSilent) {
      // Reads that began while the node was ready may hold all connections. Ask again without them.
      this.#reads.abort()
      this.#reads = new AbortController()
    }
    if (states.get(this.current) !== 'ready') {
      await Promise.all(urls.filter((url) => isSilent || url !== this.current).map(async (url) => states.set(url, await ask(url))))
    }
    const [[best, state]] = [...states].sort(([, a], [, b]) => BEST_FIRST.indexOf(a) - BEST_FIRST.indexOf(b))
    this.state = state
    if (best === this.current) return
    this.current = best
    this.#left.abort() // ends the streams from the old node
    this.#left = new AbortController()
  }
}

/** @type {(url: string) => string} */
const trim = (url) => url.replace(/\/+$/, '')

/** @type {(url: string) => Promise<string[] | undefined>} */
const askForMembers = (url) => fetch(`${url}/console/members.json`, { signal: AbortSignal.timeout(ANSWER_MS), cache: 'no-store' })
  .then(async (reply) => (await reply.json()).members.map(trim))
  .catch(() => undefined)

/** @type {(url: string) => Promise<State>} */
async function ask(url) {
  if (unlisted.has(URL.parse(url)?.origin)) return 'unlisted'
  const init = { signal: AbortSignal.timeout(ANSWER_MS), cache: 'no-store' }
  try {
    return (await fetch(`${url}/readyz`, init)).ok ? 'ready' : 'waiting'
  } catch {
    // A browser reports a refused origin like a broken network, unless the page forgoes the response.
    return fetch(`${url}/livez`, { ...init, mode: 'no-cors' }).then(({ type }) => (type === 'opaque' ? 'foreign' : 'down'), () => 'down')
  }
}
