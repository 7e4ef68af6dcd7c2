// Replacements for standard functions that old phones, React Native or mini programs lack.

const BASE64 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'
const LONE_SURROGATES = /[\ud800-\udfff]/gu

/**
 * Replaces Object.hasOwn.
 *
 * @param {object} object
 * @param {PropertyKey} key
 */
export function hasOwn(object, key) {
  return Object.prototype.hasOwnProperty.call(object, key)
}

/**
 * Returns an object with the same keys. It is several times as fast as Object.fromEntries.
 *
 * @template From, To
 * @param {Record<string, From>} object
 * @param {(value: From, key: string) => To} convert
 * @returns {Record<string, To>}
 */
export function mapValues(object, convert) {
  /** @type {Record<string, To>} */
  let mapped = {}
  for (const key of Object.keys(object)) {
    const value = convert(object[key], key)
    // Assigning this key would set the prototype, and so would a spread after React Native's Babel.
    if (key === '__proto__') mapped = Object.fromEntries([...Object.entries(mapped), [key, value]])
    else mapped[key] = value
  }
  return mapped
}

/**
 * Returns a deep copy that has the same JSON, in a fraction of the time that parsing that would take.
 *
 * @template T
 * @param {T} value
 * @returns {T}
 */
export function copyJSON(value) {
  const data = /** @type {any} */ (value)
  if (typeof data !== 'object' || data === null) return value
  if (typeof data.toJSON === 'function') return data.toJSON() // a counter can have this name, too
  return Array.isArray(data) ? /** @type {any} */ (data.map(copyJSON)) : /** @type {any} */ (mapValues(data, copyJSON))
}

/**
 * Replaces URLSearchParams.
 *
 * @param {object} parameters
 * @returns {string} without the question mark
 */
export function encodeQuery(parameters) {
  return Object.entries(parameters)
    .map((pair) => pair.map((part) => encodeURIComponent(String(part).replace(LONE_SURROGATES, '\ufffd'))).join('='))
    .join('&')
}

/**
 * Replaces atob and TextDecoder. It skips padding and other characters that are no digits.
 *
 * @param {string} encoded UTF-8 in base64url or base64
 */
export function decodeBase64URL(encoded) {
  let bytes = ''
  let bits = 0
  let count = 0
  for (const digit of encoded.replace(/\+/g, '-').replace(/\//g, '_').match(/[\w-]/g) ?? []) {
    bits = (bits << 6) | BASE64.indexOf(digit)
    count += 6
    if (count < 8) continue
    count -= 8
    bytes += String.fromCharCode((bits >> count) & 0xff)
  }
  return bytes.replace(/[\x80-\xff]+/g, (run) => {
    try {
      return decodeURIComponent(escape(run))
    } catch {
      return '\ufffd' // it is not UTF-8
    }
  })
}
