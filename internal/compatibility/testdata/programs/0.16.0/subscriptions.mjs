// A dashboard has hundreds of subscriptions on one socket. Its first socket never opens.

import { execFileSync } from 'node:child_process'

if (!globalThis.WebSocket) { // Node.js 20
  execFileSync(process.execPath, ['--experimental-websocket', process.argv[1]], { stdio: 'inherit' })
  process.exit(0)
}

const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, SERVICE_TOKEN: token } = process.env

const { WebSocket } = globalThis
globalThis.WebSocket = class {
  close() {
    globalThis.WebSocket = WebSocket
  }
}
const withoutHTTP = () => Promise.reject(new Error('only sockets get through'))
const tally = TIM.connect(url, { token, watch: 'socket', fetch: withoutHTTP })
await Promise.all(Array.from({ length: 300 }, (_, i) => new Promise((resolve) => {
  tally.watchContributors(`dashboard:${i}`, 'coins', resolve)
})))
process.exit(0)
