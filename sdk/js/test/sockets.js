// WebSockets to the nodes of a Simulation. Each subscription is one of its streams, so it has the same faults.

import { MessageReader } from '../src/transport/sse.js'

/**
 * Replaces the global WebSocket during a test.
 *
 * @param {import('node:test').TestContext} t
 * @param {import('./simulation.js').Simulation} cluster
 */
export function withSockets(t, cluster) {
  const network = {
    /** @type {'passes' | 'refuses' | 'swallows' | 'throws'} what happens to an upgrade */
    proxy: 'passes',
    /** @type {Set<FakeSocket>} those that have not been closed */
    open: new Set(),
    attempts: 0,
    /** @type {any[]} the messages of clients */
    sent: [],
    /** @type {number[]} the codes with which the client has closed sockets */
    closeCodes: [],
    /** @type {Map<string, string>} the cluster of each host */
    clusters: new Map(),
  }

  class FakeSocket {
    OPEN = 1
    readyState = 0
    /** @type {(() => void) | null} */
    onopen = null
    /** @type {(() => void) | null} */
    onclose = null
    /** @type {((event: {data: string}) => void) | null} */
    onmessage = null
    /** @type {Record<string, string>} shared by its streams, so that they get a renewed token */
    #headers = { Accept: 'text/event-stream', Upgrade: 'websocket' }
    /** @type {Map<number, AbortController>} */
    #subscriptions = new Map()
    #url

    /** @param {string} url */
    constructor(url) {
      network.attempts++
      if (network.proxy === 'throws') throw new Error('insecure content')
      this.#url = new URL(url.replace('ws', 'http'))
      network.open.add(this)
      setTimeout(() => this.#handshake().catch(() => this.close()), cluster.tripMs)
    }

    get host() {
      return this.#url.host
    }

    /** A node that refuses subscriptions still accepts a socket. */
    async #handshake() {
      if (network.proxy === 'swallows') return
      const response = await cluster.faults.get(this.host)?.(/** @type {any} */ ({}))
      if (network.proxy === 'refuses' || (response && response.headers.get('Content-Type') !== 'application/problem+json')) return this.close()
      if (this.readyState !== 0) return
      this.readyState = this.OPEN
      this.onopen?.()
      this.#progress()
    }

    #progress() {
      setTimeout(() => {
        if (this.readyState !== this.OPEN || cluster.faults.has(this.host)) return
        this.emit({ type: 'progress' })
        this.#progress()
      }, 10_000)
    }

    /** @param {string} text */
    send(text) {
      const message = JSON.parse(text)
      network.sent.push(message)
      if (message.type === 'auth') this.#authenticate(message.token)
      else if (message.type === 'end') this.#subscriptions.get(message.id)?.abort()
      else this.#subscribe(message).catch(() => this.#subscriptions.get(message.id)?.signal.aborted || this.close())
    }

    /** @param {string | undefined} token */
    #authenticate(token) {
      if (token) this.#headers.Authorization = `Bearer ${token}`
      else delete this.#headers.Authorization
      const error = cluster.refused.has(this.#headers.Authorization) && { type: 'urn:tally:error:unauthenticated', code: 'unauthenticated', status: 401 }
      const name = network.clusters.get(this.host)
      setTimeout(() => this.emit(error ? { type: 'error', error, cluster: name } : { type: 'ready', cluster: name }), cluster.tripMs)
    }

    /** @param {{type: string, id: number, body: object}} message */
    async #subscribe({ type, id, body }) {
      const end = new AbortController()
      this.#subscriptions.set(id, end)
      const init = { method: 'POST', headers: this.#headers, body: JSON.stringify(body), signal: end.signal, redirect: /** @type {const} */ ('manual') }
      const response = await cluster.fetch(`${this.#url.origin}/v1/${type}`, init)
      if (!response.ok) return this.emit({ type: 'error', id, retryAfter: Number(response.headers.get('Retry-After') ?? 0), error: await response.json() })
      const [chunks, reader] = [/** @type {ReadableStream} */ (response.body).getReader(), new MessageReader()]
      for (let chunk = await chunks.read(); !chunk.done; chunk = await chunks.read()) {
        for (const { type, data } of reader.push(new TextDecoder().decode(chunk.value))) {
          if (type === 'expired') this.emit({ type: 'error', error: JSON.parse(data) })
          if (type === 'message') this.emit({ type: 'data', id, data: JSON.parse(data) })
        }
      }
      this.close()
    }

    /** @param {object} message */
    emit(message) {
      if (this.readyState === this.OPEN) this.onmessage?.({ data: JSON.stringify(message) })
    }

    /** @param {number} [code] */
    close(code) {
      if (!network.open.delete(this)) return
      if (code) network.closeCodes.push(code)
      this.readyState = 3
      for (const subscription of this.#subscriptions.values()) subscription.abort()
      this.onclose?.()
    }
  }

  const real = Object.getOwnPropertyDescriptor(globalThis, 'WebSocket')
  Object.defineProperty(globalThis, 'WebSocket', { value: FakeSocket, configurable: true })
  t.after(() => (real ? Object.defineProperty(globalThis, 'WebSocket', real) : Reflect.deleteProperty(globalThis, 'WebSocket')))
  return network
}
