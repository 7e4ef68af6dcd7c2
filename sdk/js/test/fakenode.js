// A fake node that fails in any way. Each request gets the next function of a script. Other tests
// use a real cluster.

import http from 'node:http'
import { once } from 'node:events'

/**
 * @typedef {object} Received
 * @property {string} method
 * @property {string} url
 * @property {http.IncomingHttpHeaders} headers
 * @property {any} body parsed, undefined if there was none
 *
 * @typedef {(request: Received, response: http.ServerResponse) => void} Answer
 */

export class FakeNode {
  /** @type {Received[]} */
  received = []
  /** @type {Answer[]} */
  script
  /** @type {Answer | undefined} */
  otherwise
  #server

  /**
   * @param {Answer[]} script
   * @param {Answer} [otherwise] when the script is over
   */
  constructor(script = [], otherwise) {
    this.script = script
    this.otherwise = otherwise
    this.#server = http.createServer(async (request, response) => {
      let text = ''
      for await (const chunk of request) text += chunk
      const received = { method: request.method ?? '', url: request.url ?? '', headers: request.headers, body: text ? JSON.parse(text) : undefined }
      this.received.push(received)
      const answer = this.script.shift() ?? this.otherwise
      if (answer) answer(received, response)
      else problem('internal', { status: 500, detail: 'the script is over' })(received, response)
    })
    // It has no sockets, like a node of 0.11.0.
    this.#server.on('upgrade', (_, connection) => connection.on('error', () => {}).end('HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n'))
  }

  /**
   * @param {import('node:test').TestContext} t
   * @param {Answer[]} script
   * @param {Answer} [otherwise]
   */
  static async start(t, script, otherwise) {
    const node = new FakeNode(script, otherwise)
    node.#server.listen(0, '127.0.0.1')
    await once(node.#server, 'listening')
    t.after(() => node.stop())
    return node
  }

  get url() {
    return `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (this.#server.address()).port}`
  }

  /** The idempotency keys, in order. */
  get keys() {
    return this.received.map(({ headers }) => /** @type {string | undefined} */ (headers['idempotency-key']))
  }

  stop() {
    this.#server.close()
    this.#server.closeAllConnections()
  }
}

/** @param {unknown} body @returns {Answer} */
export function json(body) {
  return (_, response) => response.writeHead(200, { 'Content-Type': 'application/json' }).end(JSON.stringify(body) + '\n')
}

/**
 * An error in the format of a node.
 *
 * @param {string} code
 * @param {{status: number, retryAfter?: number} & Record<string, unknown>} fields
 * @returns {Answer}
 */
export function problem(code, { status, retryAfter, ...fields }) {
  const body = { type: `urn:tally:error:${code}`, title: code, status, code, definite: true, ...fields }
  return (_, response) =>
    response.writeHead(status, { 'Content-Type': 'application/problem+json', ...(retryAfter !== undefined && { 'Retry-After': String(retryAfter) }) }).end(JSON.stringify(body))
}

/** @type {Answer} takes the request and breaks the connection */
export const reset = (_, response) => response.destroy()

/** @type {Answer} takes the request and says nothing */
export const silence = () => {}

/**
 * Waits until the condition is true.
 *
 * @param {() => boolean} condition
 */
export async function until(condition) {
  const deadline = Date.now() + 20_000
  while (!condition()) {
    if (Date.now() > deadline) throw new Error(`never: ${condition}`)
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}

/**
 * A stream that sends these messages and stays open.
 *
 * @param {...{cursor: string, events: unknown[]}} messages
 * @returns {Answer}
 */
export function stream(...messages) {
  return (_, response) => {
    response.writeHead(200, { 'Content-Type': 'text/event-stream' })
    response.write('retry: 10\n\n')
    for (const message of messages) response.write(`id: ${message.cursor}\ndata: ${JSON.stringify(message)}\n\n`)
  }
}

/**
 * Chooses how many seeds or which sizes a test tries: `full` with TEST_TIER=all, and otherwise `quick`.
 *
 * @template T
 * @param {T} quick
 * @param {T} full
 * @returns {T}
 */
export function byTier(quick, full) {
  return process.env.TEST_TIER === 'all' ? full : quick
}

/**
 * Returns the seed in TALLY_SEED, or some fixed seeds. `scripts/test.sh long` gets others by setting TEST_SEED.
 *
 * @param {number} count
 */
export function seedsOf(count) {
  if (process.env.TALLY_SEED) return [Number(process.env.TALLY_SEED)]
  const chance = chanceOf(Number(process.env.TEST_SEED ?? 0x9e3779b9))
  return Array.from({ length: count }, () => 1 + Math.floor(chance() * 2 ** 31))
}

/** @param {number} seed @returns {() => number} from 0 to 1 */
export function chanceOf(seed) {
  let state = seed >>> 0
  return () => {
    // Marsaglia's xorshift32.
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    return (state >>> 0) / 2 ** 32
  }
}

/**
 * Returns a JSON Web Token without a signature.
 *
 * @param {object} claims
 */
export function tokenWith(claims) {
  return `e30.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.x`
}
