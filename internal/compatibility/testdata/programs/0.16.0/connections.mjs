// A tap counts once although its socket goes silent. Then the node drains: it keeps serving a pooled
// connection, and asks the client to close it.

import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'

if (!globalThis.WebSocket) { // Node.js 20
  execFileSync(process.execPath, ['--experimental-websocket', process.argv[1]], { stdio: 'inherit' })
  process.exit(0)
}

const { TIM } = await import(process.env.SDK)
const node = spawn('tally', [
  'serve', '--data-dir', 'data', '--http-addr', '127.0.0.1:0', '--peer-addr', '127.0.0.1:0',
  '--socket-requests', '--drain-time', '1m',
], { env: { PATH: process.env.PATH, TALLY_STORAGE_TIMEOUT: process.env.STORAGE_TIMEOUT } })
process.on('exit', () => node.kill('SIGKILL'))
setTimeout(() => assert.fail('the program hangs'), 120_000)
const url = await new Promise((resolve) => {
  createInterface(node.stderr).on('line', (line) => {
    if (line.includes('"serving"')) resolve(JSON.parse(line).url)
  })
})
while (!(await fetch(`${url}/readyz`)).ok) await sleep(50)

let silenced = false
globalThis.WebSocket = class extends WebSocket {
  send(message) {
    super.send(message)
    if (silenced || JSON.parse(message).type !== 'request') return
    silenced = true
    this.onmessage = null
  }
}
const tally = TIM.connect(url, { watch: 'socket', timeout: 60_000, attemptTimeout: 1000 })
await new Promise((resolve) => tally.watch('room', resolve))
let taps = 0
while (!silenced) {
  const { value } = await tally.increase('room', 'likes')
  taps++
  assert.equal(value, taps)
}

node.kill('SIGTERM')
for (;;) {
  const response = await fetch(`${url}/v1/groups/room/counters/likes/increase`, { method: 'POST' })
  taps++
  assert.equal((await response.json()).value, taps)
  if (response.headers.get('Connection') === 'close') process.exit(0)
}
