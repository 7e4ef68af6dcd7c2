// Takes the place of ../runtime.js in /tally.js, which runs only in browsers.

export const inWorkers = () => false
const PROGRAM = {}
export const currentOwner = () => PROGRAM
export const newWorkSet = () => new Set()
export const inNextServer = () => false
export const inServerRuntime = () => false
export const mayResend = () => true
export const newAsyncContext = () => undefined

/** @type {typeof import('../runtime.js').globalFetch} */
export const globalFetch = () => (url, init) => globalThis.fetch(url, init)
export const nodeWebSocketClass = () => undefined
