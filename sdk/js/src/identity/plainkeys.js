// Fits the keys of a guest to storages such as Expo's SecureStore, which allow only letters, digits,
// ".", "-" and "_". Other storages get the keys unchanged, so the guests in them stay the same.

/** @typedef {import('../../types/index.d.ts').GuestStorage} GuestStorage */

// No item has this key, so reading it cannot fail because of a corrupt item.
const PROBE = 'tally-guest ://'

/** @type {(key: string) => string} different keys stay different */
const plain = (key) => key.replace(/[^a-z\d.-]/gi, (character) => `_${character.charCodeAt(0).toString(16)}_`)

/**
 * Returns a storage that repeats a failed call with a plain key, if the failure is about the key's
 * characters. After any other failure, the plain key would hide the stored guest.
 *
 * @param {GuestStorage} storage
 * @returns {GuestStorage}
 */
export function withPlainKeys(storage) {
  const canRead = (/** @type {string} */ key) => Promise.resolve().then(() => storage.getItem(key)).then(() => true, () => false)
  /** @type {(key: string, call: (key: string) => any) => Promise<any>} */
  const use = async (key, call) => {
    try {
      return await call(key)
    } catch (error) {
      if (await canRead(plain(PROBE)) && !(await canRead(PROBE))) return call(plain(key))
      throw error
    }
  }
  return {
    getItem: (key) => use(key, (name) => storage.getItem(name)),
    setItem: (key, text) => use(key, (name) => storage.setItem(name, text)),
    removeItem: (key) => use(key, (name) => storage.removeItem(name)),
  }
}
