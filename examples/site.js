// A small web server for an example's page and the JavaScript client.

import { readFile } from 'node:fs/promises'
import http from 'node:http'
import { json } from 'node:stream/consumers'

const BODY_BYTES_MAX = 4096
/** @type {Record<string, string>} */
const TYPES = { html: 'text/html', css: 'text/css', js: 'text/javascript' }

/**
 * @param {URL} page its directory
 * @param {object} options
 * @param {Map<string, (body: any) => Promise<object>>} [options.calls] of a backend, by their paths
 * @param {Map<string, string>} [options.files] to serve instead of those in the directory
 */
export function site(page, { calls, files }) {
  return http.createServer(async (request, response) => {
    const reply = (/** @type {number} */ status, /** @type {string} */ type, /** @type {string | Buffer} */ body) =>
      response.writeHead(status, { 'Content-Type': `${type}; charset=utf-8` }).end(body)
    const path = (request.url ?? '').replace(/\?.*/, '').replace(/^\/$/, '/index.html')

    const call = request.method === 'POST' && calls?.get(path)
    if (call) {
      try {
        if (!(Number(request.headers['content-length']) <= BODY_BYTES_MAX)) throw new RangeError('The request is too long.')
        return reply(200, 'application/json', JSON.stringify(await call(Object(await json(request)))))
      } catch (error) {
        return reply(error instanceof RangeError || error instanceof SyntaxError ? 400 : 503, 'text/plain', /** @type {Error} */ (error).message)
      }
    }
    const [, client, name, type] = /^\/(sdk\/js\/src\/)?((?:\w+\/)?\w+\.(html|css|js))$/.exec(path) ?? []
    const file = name && (files?.get(path) ?? await readFile(client ? new URL(`../${client}${name}`, import.meta.url) : new URL(name, page)).catch(() => undefined))
    return file ? reply(200, TYPES[type], file) : reply(404, 'text/plain', 'There is no such file.')
  })
}
