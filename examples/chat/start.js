// Starts three nodes with tokens and rules, and serves the page: node examples/chat/start.js

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { parseArgs } from 'node:util'
import { startNodes } from '../nodes.js'
import { site } from '../site.js'
import { sign } from '../token.js'

const { values: options } = parseArgs({ options: { port: { type: 'string', default: '8000' }, help: { type: 'boolean' } } })
if (options.help) {
  console.log('usage: node examples/chat/start.js [--port 8000]')
  process.exit()
}

const nodes = await startNodes({ rules: new URL('rules.yaml', import.meta.url) })

// A real backend checks who calls, and can return the UserSig that it makes for Tencent's SDK.
async function signIn() {
  const userID = `user-${randomUUID().slice(0, 8)}`
  return { userID, userSig: sign(nodes.secret, userID), endpoints: nodes.endpoints }
}

const server = site(new URL('page/', import.meta.url), { calls: new Map([['/sign-in', signIn]]) }).listen(Number(options.port), '127.0.0.1')
await once(server, 'listening')
console.log(`
Open http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}/ in two windows.
Enter kills the leader, and Ctrl-C ends everything.`)

await nodes.killLeaderAtEnter()
