// Stand-ins for the JavaScript engines of phones.

import { readFileSync } from 'node:fs'
import vm from 'node:vm'

const BACK_TO_ES2019 = `
  for (const name of ['BigInt', 'BigInt64Array', 'BigUint64Array', 'WeakRef', 'AggregateError', 'Intl']) delete this[name]
  for (const name of ['at', 'findLast', 'findLastIndex', 'toSorted', 'toReversed', 'with']) delete Array.prototype[name]
  for (const name of ['at', 'matchAll', 'replaceAll', 'isWellFormed', 'toWellFormed']) delete String.prototype[name]
  for (const name of ['allSettled', 'any', 'withResolvers']) delete Promise[name]
  for (const name of ['hasOwn', 'groupBy']) delete Object[name]`

/** @param {string} name of a file in dist/ */
export const built = (name) => readFileSync(new URL(`../../dist/${name}`, import.meta.url), 'utf8')

/** @param {unknown} value is copied from another context, so that it can be compared */
export const plain = (value) => structuredClone(value)

/**
 * Returns a context with the library of ES2019, timers, a console and these globals. It has no eval.
 *
 * @param {object} globals
 * @param {string} [setup] a script that runs first
 */
export function oldEngine(globals, setup = '') {
  const context = vm.createContext({ setTimeout, clearTimeout, console, ...globals }, { codeGeneration: { strings: false } })
  vm.runInContext(`${BACK_TO_ES2019};${setup}`, context)
  return context
}

/**
 * Runs a CommonJS module, and returns its exports.
 *
 * @param {vm.Context} context
 * @param {string} code
 * @param {(name: string) => unknown} [require]
 * @returns {any}
 */
export function load(context, code, require) {
  const module = { exports: {} }
  vm.runInContext(`(function (module, exports, require) {${code}\n})`, context)(module, module.exports, require)
  return module.exports
}

/** Returns the globals of React Native 0.79. */
export function reactNative() {
  class PartialURL {
    /** @param {string} text */
    constructor(text) {
      this.href = text.endsWith('/') ? text : `${text}/`
    }

    get protocol() {
      throw new Error('URL.protocol is not implemented')
    }
  }

  class ControllerWithoutReason {
    signal = Object.assign(new EventTarget(), { aborted: false })

    abort() {
      if (this.signal.aborted) return
      this.signal.aborted = true
      this.signal.dispatchEvent(new Event('abort'))
    }
  }

  /** @type {(url: string, init: RequestInit) => Promise<object>} */
  const fetchWhole = async (url, init) => {
    const end = new AbortController()
    init.signal?.addEventListener('abort', () => end.abort())
    const response = await fetch(url, { ...init, signal: end.signal })
    const text = await response.text()
    return { ok: response.ok, status: response.status, headers: response.headers, text: async () => text }
  }

  return { URL: PartialURL, AbortController: ControllerWithoutReason, Response: class {}, fetch: fetchWhole, performance }
}
