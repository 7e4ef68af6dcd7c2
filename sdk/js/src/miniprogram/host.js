// The API of the app that hosts the program. test/platforms/typings compares Host with the vendors' typings.
/* global uni, wx */

/**
 * @typedef {(failure: {errMsg: string}) => void} Fail
 *
 * @typedef {object} RequestOptions
 * @property {string} url
 * @property {'GET' | 'POST' | 'PUT' | 'DELETE'} method
 * @property {Record<string, string>} header
 * @property {string} [data]
 * @property {'text'} dataType
 * @property {'manual'} redirect only WeChat has it
 * @property {number} timeout
 * @property {(result: RequestResult) => void} success
 * @property {Fail} fail
 *
 * @typedef {{statusCode: number, header?: Record<string, unknown>, data: unknown}} RequestResult
 *
 * @typedef {object} SocketTask
 * @property {(listener: () => void) => void} onOpen
 * @property {(listener: (message: {data: unknown}) => void) => void} onMessage
 * @property {(listener: () => void) => void} onError
 * @property {(listener: () => void) => void} onClose
 * @property {(options: {data: string, fail: Fail}) => void} send
 * @property {(options: {code?: number, fail: Fail}) => void} close
 *
 * Old versions of WeChat and some targets of uni-app lack the optional functions.
 * @typedef {object} Host
 * @property {(options: RequestOptions) => {abort: () => void}} request
 * @property {(options: {url: string, fail: Fail}) => SocketTask} [connectSocket]
 * @property {(key: string) => any} getStorageSync
 * @property {(key: string, value: string) => void} setStorageSync
 * @property {(key: string) => void} removeStorageSync
 * @property {(options: {length: number, success: (result: {randomValues: ArrayBuffer}) => void}) => void} [getRandomValues]
 * @property {(listener: () => void) => void} [onAppShow]
 * @property {(listener: () => void) => void} [onAppHide]
 * @property {(listener: (status: {isConnected: boolean}) => void) => void} [onNetworkStatusChange]
 */

export const host = findHost()

/** @returns {Host} */
function findHost() {
  if (typeof uni === 'object') return uni
  if (typeof wx === 'object') return wx
  throw new Error('this build of tally-sdk needs wx or uni; outside a mini program, import "tally-sdk"')
}
