// Items that the clients of a page share. They are in the storage, where other tabs and later visits
// find them. If the storage is missing, blocked or full, they are in memory and end with the page.

import { fastStorage } from './platform.js'

/** @type {Map<string, string>} */
const memory = new Map()

/** @returns {string[]} */
export function names() {
  const stored = tryStorage((storage) => Array.from({ length: storage.length }, (_, i) => storage.key(i) ?? ''))
  return [...(stored ?? []), ...memory.keys()]
}

/** @param {string} name */
export function get(name) {
  return memory.get(name) ?? tryStorage((storage) => storage.getItem(name)) ?? undefined
}

/**
 * @param {string} name
 * @param {string} text
 */
export function set(name, text) {
  // An item never returns from memory, because other tabs have seen it disappear.
  const stored = !memory.has(name) && tryStorage((storage) => {
    storage.setItem(name, text)
    return true
  })
  if (stored) return
  remove(name) // another page would act on the old text
  memory.set(name, text)
}

/** @param {string} name reports whether it is in memory because the storage is blocked or full */
export function wasRefused(name) {
  return fastStorage !== undefined && memory.has(name)
}

/** @param {string} name */
export function remove(name) {
  memory.delete(name)
  tryStorage((storage) => storage.removeItem(name))
}

/**
 * @template T
 * @param {(storage: Storage) => T} use
 * @returns {T | undefined} undefined if there is no storage, or it refuses
 */
function tryStorage(use) {
  try {
    const storage = fastStorage?.()
    return storage && use(storage)
  } catch {
    return undefined
  }
}
