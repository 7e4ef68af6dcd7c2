// A node with a higher priority joins, and takes over the leadership. The nodes set other timeouts, which
// must stay valid with a longer default of --storage-timeout.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'

setTimeout(() => assert.fail('the program hangs'), 120_000)

function serve(id, ...flags) {
  const node = spawn('tally', [
    'serve', '--node-id', id, '--data-dir', id, '--http-addr', '127.0.0.1:0', '--peer-addr', '127.0.0.1:0',
    '--request-timeout', '8s', '--shutdown-timeout', '8s', ...flags,
  ], { env: { PATH: process.env.PATH, TALLY_STORAGE_TIMEOUT: process.env.STORAGE_TIMEOUT } })
  process.on('exit', () => node.kill('SIGKILL'))
  node.on('close', () => assert.fail(`${id} has exited`))
  return new Promise((resolve) => {
    createInterface(node.stderr).on('line', (line) => {
      console.log(line)
      if (line.includes('"serving"')) resolve(JSON.parse(line).url)
    })
  })
}

async function awaitLeader(url, id) {
  for (;;) {
    const { leader, members } = await (await fetch(`${url}/v1/cluster`)).json()
    const member = members?.find((member) => member.id === id)
    // A node records its chosen port soon after the bootstrap.
    if (leader?.id === id && member?.reachable && !member.peerAddr.endsWith(':0')) return member
    await sleep(50)
  }
}

const far = await awaitLeader(await serve('far'), 'far')
const near = await awaitLeader(await serve('near', '--join', far.peerAddr, '--leader-priority', '1'), 'near')
assert.equal(near.leaderPriority, 1)
process.exit(0)
