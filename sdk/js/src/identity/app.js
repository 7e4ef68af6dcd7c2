// What a guest needs outside a web page. /tally.js runs only in pages, so it does not include this file.

import { TallyError } from '../errors.js'
import { inPage, inServerRuntime, storage } from '../platform.js'
import { withPlainKeys } from './plainkeys.js'

/**
 * @typedef {import('../../types/index.d.ts').GuestStorage} GuestStorage
 *
 * @typedef {object} App
 * @property {GuestStorage} [storage] replaces localStorage
 * @property {() => void} checkRuntime throws unless one guest would be one visitor here
 */

/**
 * @param {GuestStorage} [given] the storage of the program
 * @returns {App}
 */
export function appWith(given) {
  if (given && ![given.getItem, given.setItem, given.removeItem].every((method) => typeof method === 'function')) {
    throw new TypeError('storage needs the methods getItem, setItem and removeItem')
  }
  return {
    storage: given && withPlainKeys(given),
    checkRuntime() {
      if (inPage()) return
      if (inServerRuntime()) throw TallyError.refused('invalid_user', 'on a server, all visitors would be one guest; write from the browser, or connect with a token')
      if (!given && !hasStorage()) throw TallyError.refused('invalid_user', 'without a storage, each launch would be a new guest; connect with the option storage, or with a token')
    },
  }
}

function hasStorage() {
  try {
    return Boolean(storage())
  } catch {
    return false
  }
}
