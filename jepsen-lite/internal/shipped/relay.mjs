// Cuts sockets at the worst moment: a node has made a change, and its response is on the way.

import { once } from 'node:events'
import net from 'node:net'
import { URL } from 'node:url'

// The frames of a node are neither masked nor compressed.
const READY = '"type":"ready"'
const SUCCESS = /"type":"response","id":\d+,"status":200/

/** Forwards the connections of one client, and resets them instead of every second success on a socket. */
export class Relays {
  /** @type {boolean | undefined} whether the nodes take requests; undefined until a socket is ready */
  announced
  cuts = 0
  #successes = 0

  /**
   * @param {string} endpoint
   * @returns {Promise<string>} the URL of its relay
   */
  async open(endpoint) {
    const { hostname: host, port } = new URL(endpoint)
    const relay = net.createServer({ noDelay: true }, (client) => this.#forward(client, net.connect({ host, port: Number(port), noDelay: true })))
    await once(relay.listen(0, '127.0.0.1'), 'listening')
    return `http://127.0.0.1:${relay.address().port}`
  }

  /**
   * @param {net.Socket} client
   * @param {net.Socket} node
   */
  #forward(client, node) {
    client.on('error', () => {}).on('close', () => node.destroy())
    node.on('error', () => client.destroy()).on('end', () => client.end())
    client.pipe(node)
    node.on('data', (chunk) => {
      const text = String(chunk)
      const success = SUCCESS.test(text)
      if (text.includes(READY)) this.announced ||= text.includes('"requests":')
      if (success) this.#successes++
      if (success && this.#successes % 2 === 0) {
        this.cuts++
        client.resetAndDestroy()
        node.resetAndDestroy()
      } else {
        client.write(chunk)
      }
    })
  }
}
