import { Client } from './client.js'
import { EVENT, TYPES } from './constants.js'
import { TallyError } from './errors.js'
import { Chat } from './tencent.js'

/**
 * @param {string | readonly string[]} url
 * @param {import('../types/index.d.ts').ConnectOptions} [options]
 */
export function connect(url, options) {
  return new Chat({ ...options, endpoints: typeof url === 'string' ? [url] : url })
}

// Bundlers rename classes and functions, but programs and consoles read these names.
for (const [name, named] of Object.entries({ Chat, Client, connect })) {
  Object.defineProperty(named, 'name', { value: name })
}

/**
 * The exports of the original SDK, under both of its names.
 *
 * @type {import('../types/index.d.ts').SDK}
 */
export const TIM = Object.freeze({
  EVENT,
  TYPES,
  TallyError,
  create: (/** @type {import('../types/index.d.ts').CreateOptions} */ options) => new Chat(options),
  connect,
})

export const TencentCloudChat = TIM
export { TallyError }
export default TIM
