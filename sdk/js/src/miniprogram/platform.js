// Takes the place of ../platform.js, which describes each function, in WeChat mini programs and uni-app.

import { fetch } from './fetch.js'
import { host } from './host.js'
import { HostSocket } from './socket.js'

/** @typedef {typeof import('../platform.js')} Platform */

export { newAbortController } from './abort.js'
export { isHidden, onPageEvent } from './lifecycle.js'

// A mini program has one visitor, whose taps are ordered and combined like those of a page.
export const inPage = () => true
export const mayResend = () => true
export const globalFetch = () => fetch
export const webSocketClass = () => host.connectSocket && HostSocket
export const resolveURL = (/** @type {string} */ text) => text

// It has none of these.
export const inWorkers = () => false
const PROGRAM = {}
export const currentOwner = () => PROGRAM
export const newWorkSet = () => new Set()
export const inNextServer = () => false
export const inServerRuntime = () => false
export const fetchCanStream = () => false
export const textDecoderClass = () => undefined
export const newAsyncContext = () => undefined
export const pageLocation = () => undefined
export const tabLocks = () => undefined
export const sha256 = () => undefined

/** @type {Platform['storage']} */
export function storage() {
  return {
    getItem: (key) => host.getStorageSync(key) || null, // a missing value is ''
    setItem: (key, value) => host.setStorageSync(key, value),
    removeItem: (key) => host.removeStorageSync(key),
  }
}

// Each access to the storage waits for the host.
export const fastStorage = undefined

let lastMs = Date.now()
let elapsedMs = 0

/** @type {Platform['monotonicMs']} */
export function monotonicMs() {
  const nowMs = Date.now()
  elapsedMs += Math.max(0, nowMs - lastMs)
  lastMs = nowMs
  return elapsedMs
}

// Two devices may seed Math.random alike, so each has a mask. The host's random values arrive
// asynchronously. Until then, the mask is the time at which the program started.
let mask = new Uint8Array(16).map((_, i) => Date.now() / 256 ** (15 - i))
host.getRandomValues?.({ length: mask.length, success: ({ randomValues }) => (mask = new Uint8Array(randomValues)) })

/** @type {Platform['uniqueBytes']} */
export function uniqueBytes() {
  return mask.map((byte) => byte ^ (Math.random() * 256))
}
