import { currentOwner } from './platform.js'

/**
 * Returns a function that returns the current owner's value, which it makes at the first use.
 * workers.js explains owners.
 *
 * @template {object} Value
 * @param {() => Value} make
 * @returns {() => Value}
 */
export function perOwner(make) {
  /** @type {WeakMap<object, Value>} */
  const values = new WeakMap()
  return () => {
    const owner = currentOwner()
    const value = values.get(owner) ?? make()
    values.set(owner, value)
    return value
  }
}
