import { fetchCanStream, inWorkers, textDecoderClass, webSocketClass } from '../platform.js'
import { SocketFirst } from './fallback.js'
import { LongPolls } from './poll.js'
import { fitsSocket } from './socket.js'
import { Streams } from './stream.js'

/**
 * What a subscription asks for on one connection.
 *
 * @typedef {object} Channel
 * @property {import('./request.js').Request} request its path has a query, but no time to wait
 * @property {(reply: any) => void} take gets each reply that the request accepts, but none after an abort; it can throw
 * @property {'query' | 'groups'} [topic] the request is a live query, or a watch of groups
 * @property {object} [part] the request is the read of one ranking, and a query of this part has the same result
 * @property {string} [version] of the last reply; a long poll waits for another one
 * @property {number} [waitMs] asks for one reply, for which the node waits at most this long
 */

/**
 * Brings the replies of a channel from one node. `receive` resolves when the connection has ended,
 * and rejects if it has failed or was refused. In both cases it has chosen the next node.
 *
 * @typedef {object} Carrier
 * @property {(channel: Channel, identity: Identity, signal: AbortSignal) => Promise<void>} receive
 *
 * @typedef {import('../identity/credentials.js').Identity} Identity
 *
 * @typedef {object} CarrierConfig
 * @property {import('./endpoints.js').Endpoints} endpoints
 * @property {number} attemptMs how long to wait for the start of a node's reply
 * @property {number} slowAttemptMs replaces attemptMs for a socket if the last one was late
 * @property {'socket' | 'stream' | 'poll'} [form] the option `watch`
 * @property {boolean} [customFetch] the program has passed its own fetch
 */

/** Chooses the carrier for each connection of a client. */
export class Carriers {
  #polls
  #streams
  #sockets

  /** @param {CarrierConfig} config */
  constructor(config) {
    const form = config.form === 'socket' ? undefined : config.form
    // A custom fetch may add credentials, or choose a proxy or a CA. A socket would bypass it.
    // In Workers, the socket that all subscriptions share would end with the request that has opened it.
    const sockets = !inWorkers() && (config.form === undefined ? !config.customFetch : config.form === 'socket')
    const streams = form ? form !== 'poll' : config.customFetch || fetchCanStream()
    const Decoder = textDecoderClass()
    this.#polls = new LongPolls(config)
    this.#streams = streams && Decoder ? new Streams(config, Decoder) : undefined
    this.#sockets = sockets && webSocketClass() ? new SocketFirst(config, this.#overHTTP) : undefined
  }

  /** @type {Carrier['receive']} */
  receive(channel, identity, signal) {
    return this.#sockets && fitsSocket(channel) ? this.#sockets.receive(channel, identity, signal) : this.#overHTTP(channel, identity, signal)
  }

  /** @type {Carrier['receive']} */
  #overHTTP = (channel, identity, signal) => {
    const carrier = channel.waitMs === undefined && this.#streams?.usable ? this.#streams : this.#polls
    return carrier.receive(channel, identity, signal)
  }

  /**
   * Is called for each new token or user. Streams and long polls keep their token until they end.
   *
   * @param {Identity} identity
   */
  identityChanged(identity) {
    this.#sockets?.identityChanged(identity)
  }

  /** Is called when the page is left or comes online, and when the client logs out or ends. */
  disconnect() {
    this.#sockets?.disconnect()
  }
}
