// A stand-in for WeChat and uni-app, with their documented API and limits, on the real network.

import { randomBytes } from 'node:crypto'
import { EventEmitter } from 'node:events'
import { WebSocket } from 'undici'
import { built, load, oldEngine } from './engine.js'

/** @typedef {Required<import('../../src/miniprogram/host.js').Host>} Host */

const REQUESTS_MAX = 10
const SOCKETS_MAX = 5

export class Phone {
  /** @type {Map<string, string>} */
  storage = new Map()
  /** @type {Set<AbortController>} those in flight */
  requests = new Set()
  /** @type {Set<WebSocket>} those that are not closed */
  sockets = new Set()
  /** How many messages its sockets have received. */
  messages = 0
  /** False if the program's server domains lack the socket's. */
  allowsSockets = true
  /** False if new requests and sockets fail. */
  online = true
  #hidden = false
  #events = new EventEmitter()

  /** @type {Host} */
  api = {
    request: (options) => this.#request(options),
    connectSocket: (options) => this.#connectSocket(options),
    getStorageSync: (key) => this.storage.get(key) ?? '',
    setStorageSync: (key, value) => this.storage.set(key, value),
    removeStorageSync: (key) => this.storage.delete(key),
    getRandomValues: ({ length, success }) => setImmediate(success, { randomValues: Uint8Array.from(randomBytes(length)).buffer }),
    onAppShow: (listener) => this.#events.on('show', listener),
    onAppHide: (listener) => this.#events.on('hide', listener),
    onNetworkStatusChange: (listener) => this.#events.on('network', listener),
  }

  /**
   * Starts a program, and loads the client into it.
   *
   * @param {{name?: 'wx' | 'uni', globals?: object, setup?: string}} [options]
   */
  launch({ name = 'wx', globals, setup = '' } = {}) {
    const context = oldEngine({ [name]: Object.freeze({ ...this.api }), ...globals }, `delete this.globalThis;${setup}`)
    return { context, TIM: load(context, built('miniprogram.js')) }
  }

  /** Sends the program to the background, where it has no network. */
  hide() {
    this.#events.emit('hide')
    this.#hidden = true
    for (const request of this.requests) request.abort(new Error('interrupted'))
    this.#silenceSockets()
  }

  show() {
    this.#hidden = false
    this.#events.emit('show')
  }

  changeNetwork() {
    this.online = true
    this.#silenceSockets()
    this.#events.emit('network', { isConnected: true })
  }

  #silenceSockets() {
    for (const socket of this.sockets) socket.onmessage = null
  }

  /** @type {Host['request']} */
  #request({ url, method, header, data, dataType = 'json', redirect, success, fail }) {
    const end = new AbortController()
    const send = async () => {
      if (this.#hidden || !this.online) throw new Error('interrupted')
      if (this.requests.size === REQUESTS_MAX) throw new Error('exceed max task count')
      this.requests.add(end)
      const headers = { 'Content-Type': 'application/json', ...header, Referer: 'https://servicewechat.com/app/1/page-frame.html' }
      const response = await fetch(url, { method, headers, body: data, redirect, signal: end.signal })
      // The case of the names depends on the phone and on the protocol.
      const received = [...response.headers].map(([name, value]) => [name.toUpperCase(), value])
      const body = await (dataType === 'json' ? response.json() : response.text())
      return { statusCode: response.status, header: Object.fromEntries(received), data: body }
    }
    end.signal.addEventListener('abort', () => this.requests.delete(end))
    send()
      .finally(() => this.requests.delete(end))
      .then(success, ({ message }) => fail({ errMsg: `request:fail ${message}` }))
    return { abort: () => end.abort() }
  }

  /** @type {Host['connectSocket']} */
  #connectSocket({ url, fail }) {
    const events = new EventEmitter()
    const allowed = this.allowsSockets && this.online && !this.#hidden && this.sockets.size < SOCKETS_MAX
    const socket = allowed ? this.#open(url, events) : undefined
    if (!socket) fail({ errMsg: 'connectSocket:fail' })
    return {
      onOpen: (listener) => events.on('open', listener),
      onMessage: (listener) => events.on('message', listener),
      onError: (listener) => events.on('failure', listener),
      onClose: (listener) => events.on('close', listener),
      send: ({ data, fail }) => (socket?.readyState === WebSocket.OPEN ? socket.send(data) : fail({ errMsg: 'send:fail' })),
      close: ({ fail }) => (socket?.readyState === WebSocket.OPEN ? socket.close() : fail({ errMsg: 'close:fail' })),
    }
  }

  /**
   * @param {string} url
   * @param {EventEmitter} events
   */
  #open(url, events) {
    const socket = new WebSocket(url)
    this.sockets.add(socket)
    socket.onopen = () => events.emit('open')
    socket.onerror = () => events.emit('failure')
    socket.onmessage = ({ data }) => {
      this.messages++
      events.emit('message', { data })
    }
    socket.onclose = () => {
      this.sockets.delete(socket)
      events.emit('close')
    }
    return socket
  }
}
