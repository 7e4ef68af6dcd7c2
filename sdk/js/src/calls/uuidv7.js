// Idempotency keys: UUID version 7 (RFC 9562, section 5.7).
//
//    0                   1                   2                   3
//   +---------------------------------------------------------------+
//   |                    Unix time in milliseconds                  |
//   +-------------------------------+-------+-----------------------+
//   |      ... 48 bits of it        |   7   |        counter        |
//   +---+---------------------------+-------+-----------------------+
//   | 2 |                         random                            |
//   +---+-----------------------------------------------------------+
//   |                             random                            |
//   +---------------------------------------------------------------+

import { uniqueBytes } from '../platform.js'

// Random bytes cost more than the rest of a batched call. So the keys of one millisecond share theirs,
// and differ in the counter (section 6.2).
let lastMs = -1
let head = ''
let tail = ''
let versionAndCounter = 0

/**
 * @param {number} timeMs Unix milliseconds
 * @returns {string}
 */
export function mintUUIDv7(timeMs) {
  if (timeMs !== lastMs || versionAndCounter > 0x7fff) {
    const bytes = uniqueBytes()
    bytes[8] = (bytes[8] & 0x3f) | 0x80
    const random = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
    const time = Math.floor(timeMs).toString(16).padStart(12, '0')
    head = `${time.slice(0, 8)}-${time.slice(8)}-`
    tail = `-${random.slice(16, 20)}-${random.slice(20)}`
    lastMs = timeMs
    versionAndCounter = 0x7000
  }
  return head + (versionAndCounter++).toString(16) + tail
}

/**
 * @param {string} key
 * @returns {number} Unix milliseconds
 */
export function timeOfUUIDv7(key) {
  return Number.parseInt(key.slice(0, 8) + key.slice(9, 13), 16)
}
