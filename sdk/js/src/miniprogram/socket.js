import { host } from './host.js'

/** @typedef {import('../platform.js').Connection} Connection */

const CONNECTING = 0
const OPEN = 1
const CLOSED = 3

/** As much of a WebSocket as the client uses, on the host's connectSocket. */
export class HostSocket {
  OPEN = OPEN
  readyState = CONNECTING
  /** @type {Connection['onopen']} */
  onopen = null
  /** @type {Connection['onmessage']} */
  onmessage = null
  /** @type {Connection['onerror']} */
  onerror = null
  /** @type {Connection['onclose']} */
  onclose = null
  #task

  /** @param {string} url */
  constructor(url) {
    // Without a callback, uni-app returns a promise instead of the task.
    const task = host.connectSocket?.({ url, fail: this.#fail })
    if (!task) throw new Error('connectSocket has returned no task')
    this.#task = task
    task.onOpen(() => this.#opened())
    task.onMessage((message) => this.onmessage?.(message))
    task.onError(this.#fail)
    task.onClose(() => {
      this.readyState = CLOSED
      this.onclose?.()
    })
  }

  /** @param {string} data */
  send(data) {
    this.#task.send({ data, fail: this.#fail })
  }

  /** @param {number} [code] */
  close(code) {
    this.readyState = CLOSED
    this.#task.close({ code, fail() {} }) // it has ended already, or #opened tries again
  }

  #opened() {
    // A socket cannot always be closed while it connects, and a program has only five.
    if (this.readyState === CLOSED) return this.close()
    this.readyState = OPEN
    this.onopen?.()
  }

  /** Waits first, because the host may fail before the caller has set its handlers. */
  #fail = async () => {
    await undefined
    this.onerror?.()
  }
}
