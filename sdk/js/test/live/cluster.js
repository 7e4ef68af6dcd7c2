// A real cluster on its own ports, and helpers for the tests that need one.

import { execFile, execFileSync } from 'node:child_process'
import dgram from 'node:dgram'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import net from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

export const root = fileURLToPath(new URL('../../../../', import.meta.url))
const script = path.join(root, 'scripts', 'cluster.sh')

/** Three nodes, run by scripts/cluster.sh. */
export class Cluster {
  /** @type {Record<string, string>} URLs by node ID */
  nodes
  /** @type {string} of its files */
  directory
  /** @type {NodeJS.ProcessEnv} of the script and the nodes */
  environment
  #ended = false

  /**
   * @param {string} directory
   * @param {number} port
   */
  constructor(directory, port) {
    this.directory = directory
    // Nodes would read the tests' own variables as settings.
    const environment = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('TALLY_')))
    this.environment = { ...environment, TALLY_CLUSTER_DIR: directory, TALLY_HTTP_PORT: String(port), TALLY_REDIS_PORT: String(port + 5), TALLY_PEER_PORT: String(port + 10) }
    this.nodes = Object.fromEntries([1, 2, 3].map((i) => [`n${i}`, `http://127.0.0.1:${port + i - 1}`]))
  }

  /** Prepares a cluster that ends with this process, even if it is killed. */
  static async prepare() {
    const cluster = new Cluster(mkdtempSync(path.join(os.tmpdir(), 'tally-sdk-')), await freePorts())
    // Go does not link the program again if it finds a current one.
    if (process.env.TEST_TALLY) copyFileSync(process.env.TEST_TALLY, path.join(cluster.directory, 'tally'))
    process.once('exit', () => cluster.end())
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))
    return cluster
  }

  /** @param {...string} options of the command up */
  static async start(...options) {
    const cluster = await Cluster.prepare()
    await cluster.run('up', ...options)
    return cluster
  }

  get endpoints() {
    return Object.values(this.nodes)
  }

  /** @param {...string} words a command of scripts/cluster.sh */
  async run(...words) {
    const { stdout } = await promisify(execFile)(script, words, { env: this.environment })
    return stdout
  }

  /** @returns {Promise<string>} the ID of the node that was killed */
  async killLeader() {
    const killed = /^(n\d) was killed/.exec(await this.run('kill', 'leader'))
    if (!killed) throw new Error('no leader was killed')
    return killed[1]
  }

  end() {
    if (this.#ended) return
    this.#ended = true
    execFileSync(script, ['clean'], { env: this.environment, stdio: 'ignore' })
    rmSync(this.directory, { recursive: true, force: true })
  }
}

/** Returns why no cluster can run here, or undefined. */
export function missingForCluster() {
  try {
    execFileSync('go', ['version'], { stdio: 'ignore' })
    return undefined
  } catch {
    return 'Go is missing, with which the nodes are built'
  }
}

/**
 * Returns the reason to skip a test, and throws if no test may be skipped.
 *
 * @param {string | undefined} reason
 */
export function skipFor(reason) {
  if (reason && process.env.TEST_TIER === 'all') throw new Error(reason)
  return reason ? { skip: reason } : {}
}

/** Finds 20 consecutive free ports. */
export async function freePorts() {
  for (let attempt = 0; attempt < 50; attempt++) {
    // Above the ports of the Go tests, and below the ephemeral ports.
    const first = 20_000 + Math.floor(Math.random() * 500) * 20
    if (!(await reserve(first))) continue
    const free = await Promise.all(Array.from({ length: 20 }, (_, i) => isFree(first + i)))
    if (free.every(Boolean)) return first
  }
  throw new Error('no free ports were found')
}

/**
 * Holds the UDP port with this number until the process ends. So other tests skip the block of
 * ports, although no node listens yet.
 *
 * @param {number} port
 * @returns {Promise<boolean>}
 */
function reserve(port) {
  return new Promise((resolve) => {
    const socket = dgram.createSocket('udp4')
    socket.once('error', () => socket.close(() => resolve(false)))
    socket.bind(port, '127.0.0.1', () => {
      socket.unref()
      resolve(true)
    })
  })
}

/** @param {number} port @returns {Promise<boolean>} */
function isFree(port) {
  return new Promise((resolve) => {
    const server = net.createServer()
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}
