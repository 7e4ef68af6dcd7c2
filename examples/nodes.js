// Three nodes for an example, with tokens and rules. They have a directory and ports of their own,
// so they run beside other clusters. Their data and secrets last until the program ends.

import { execFile, execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import dgram from 'node:dgram'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import os from 'node:os'
import path from 'node:path'
import readline from 'node:readline'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { sign } from './token.js'

const script = fileURLToPath(new URL('../scripts/cluster.sh', import.meta.url))

process.on('uncaughtException', (error) => {
  console.error(/** @type {{stderr?: string}} */ (error).stderr || error.message)
  process.exit(1)
})

/** @param {{rules: URL, guests?: boolean, banPrefix?: string}} options */
export async function startNodes({ rules, guests, banPrefix }) {
  const port = await freePorts()
  const directory = mkdtempSync(path.join(os.tmpdir(), 'tally-example-'))
  const secret = randomBytes(32).toString('hex')
  writeFileSync(path.join(directory, 'secret'), secret, { mode: 0o600 })
  if (guests) writeFileSync(path.join(directory, 'guest-secret'), randomBytes(32).toString('hex'), { mode: 0o600 })
  const env = {
    ...process.env,
    TALLY_CLUSTER_DIR: directory,
    TALLY_HTTP_PORT: String(port),
    TALLY_PEER_PORT: String(port + 3),
    TALLY_REDIS_PORT: String(port + 6),
    TALLY_SOCKET_REQUESTS: 'true',
    TALLY_IDENTITY: 'jwt',
    TALLY_JWT_SECRET_FILE: path.join(directory, 'secret'),
    TALLY_GUEST_SECRET_FILE: guests ? path.join(directory, 'guest-secret') : undefined,
    TALLY_USER_RULES_FILE: fileURLToPath(rules),
    TALLY_BAN_PREFIX: banPrefix,
    TALLY_TOKEN: sign(secret, 'operator', 'admin'),
    TALLY_TOKEN_FILE: undefined,
  }
  const cluster = async (/** @type {string[]} */ ...words) => (await promisify(execFile)(script, words, { env })).stdout
  process.on('exit', () => {
    execFileSync(script, ['clean'], { env, stdio: 'ignore' })
    rmSync(directory, { recursive: true, force: true })
  })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit())

  console.log('Building and starting three nodes ...')
  await cluster('up')
  const endpoints = [0, 1, 2].map((i) => `http://127.0.0.1:${port + i}`)
  console.log(`The nodes: ${endpoints.join(' ')}`)

  /**
   * Kills the leader at each empty line of input, or starts it again.
   *
   * @param {Map<string, (rest: string) => Promise<string>>} [commands] by the first word of other lines; each returns what to print
   */
  async function killLeaderAtEnter(commands = new Map()) {
    let killed = ''
    for await (const line of readline.createInterface({ input: process.stdin })) {
      try {
        const [word, ...rest] = line.trim().split(' ')
        if (word !== '') {
          console.log(await commands.get(word)?.(rest.join(' ')) ?? `Type ${[...commands.keys(), 'nothing'].join(' or ')} before Enter.`)
          continue
        }
        if (killed) await cluster('start', killed)
        killed = killed ? '' : (await cluster('kill', 'leader')).split(' ')[0]
        console.log(killed ? `The leader ${killed} was killed. Enter starts it again.` : 'All nodes run. Enter kills the leader.')
      } catch (/** @type {any} */ error) {
        console.error(error.stderr || error.message)
      }
    }
  }
  return { endpoints, secret, adminToken: env.TALLY_TOKEN, killLeaderAtEnter }
}

/**
 * Returns the first of nine free ports. It holds the UDP port of that number, so that another
 * example skips the block while this one is still building.
 */
async function freePorts() {
  for (let first = 8211; first < 8900; first += 10) {
    const marker = dgram.createSocket('udp4').unref()
    if (await starts(marker.bind(first, '127.0.0.1'))) {
      const servers = Array.from({ length: 9 }, (_, i) => net.createServer().listen(first + i, '127.0.0.1'))
      const free = await Promise.all(servers.map(starts))
      for (const server of servers) server.close()
      if (free.every(Boolean)) return first
    }
    marker.close()
  }
  throw new Error('no nine ports in a row are free between 8211 and 8900; stop other examples')
}

/** @type {(socket: import('node:events').EventEmitter) => Promise<boolean>} */
const starts = (socket) => new Promise((resolve) => socket.once('listening', () => resolve(true)).once('error', () => resolve(false)))
