// Serves the built site. "vitepress preview" would listen on every address of the machine.

import { once } from 'node:events'
import { createServer } from 'node:http'
import path from 'node:path'
import sirv from 'sirv'

export const dist = path.join(import.meta.dirname, '.vitepress/dist')

/** Listens on a free port of the loopback address. */
export async function serve() {
  const server = createServer(sirv(dist))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address())
  return { server, url: `http://127.0.0.1:${port}` }
}

if (process.argv[1] === import.meta.filename) {
  const { url } = await serve()
  console.log(`The manual is at ${url}. Ctrl-C stops the server.`)
}
