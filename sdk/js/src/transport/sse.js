// Parses a stream of server-sent events (WHATWG HTML, section 9.2.6).

/**
 * @typedef {object} Message
 * @property {string} data
 * @property {string} id
 * @property {string} type
 * @property {number} [retryMs] how long to wait before reconnecting, if the server says so
 */

/** Builds messages from chunks of text, which may be cut anywhere. */
export class MessageReader {
  #rest = ''
  /** The text ended with a carriage return; a line feed that follows belongs to it. */
  #afterReturn = false
  /** @type {string[]} */
  #data = []
  #id = ''
  #type = ''
  /** @type {number | undefined} */
  #retryMs

  /**
   * @param {string} text
   * @returns {Message[]} the messages that are now complete
   */
  push(text) {
    if (text === '') return []
    const messages = []
    // Search only the new text, because a large message has many chunks.
    const lines = text.slice(this.#afterReturn && text[0] === '\n' ? 1 : 0).split(/\r\n|\n|\r/)
    this.#afterReturn = text.endsWith('\r')
    lines[0] = this.#rest + lines[0]
    this.#rest = lines.pop() ?? ''
    for (const line of lines) {
      if (line !== '') {
        this.#field(line)
      } else if (this.#data.length > 0) {
        messages.push({ data: this.#data.join('\n'), id: this.#id, type: this.#type || 'message', retryMs: this.#retryMs })
        this.#data = []
        this.#type = ''
      } else {
        this.#type = ''
      }
    }
    return messages
  }

  /** @param {string} line */
  #field(line) {
    const colon = line.indexOf(':')
    const name = colon < 0 ? line : line.slice(0, colon)
    const value = colon < 0 ? '' : line.slice(colon + 1).replace(/^ /, '')
    if (name === 'data') this.#data.push(value)
    if (name === 'event') this.#type = value
    if (name === 'id' && !value.includes('\0')) this.#id = value
    if (name === 'retry' && /^[0-9]+$/.test(value)) this.#retryMs = Number(value)
  }
}
