// Counts with ioredis or node-redis in Sentinel mode. Each line of input is a key to increase.
//
// The arguments are the client, the file of the CA, the token, and the addresses of the nodes.

import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'

const require = createRequire(new URL('../../sdk/js/', import.meta.url))
const [kind, file, password, ...addresses] = process.argv.slice(2)
const nodes = addresses.map((address) => address.split(':')).map(([host, port]) => ({ host, port: Number(port) }))
const ca = readFileSync(file)
const name = kind.endsWith('-defaults') ? 'shop' : 'mymaster'

function ioredis(options) {
  const { Redis } = require('ioredis')
  return new Redis({
    sentinels: nodes, name, password, sentinelPassword: password,
    tls: { ca }, sentinelTLS: { ca }, enableTLSForSentinelMode: true, ...options,
  }).on('error', () => {})
}

function nodeRedis(options, socket, sentinel) {
  const each = { password, ...options, socket: { tls: true, ca, ...socket } }
  return require('redis')
    .createSentinel({ sentinelRootNodes: nodes, name, nodeClientOptions: each, sentinelClientOptions: each, ...sentinel })
    .on('error', () => {})
    .connect()
}

async function retried(connect) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await connect()
    } catch (error) {
      if (attempt === 30) throw error
      await setTimeout(1000)
    }
  }
}

const client = await {
  'ioredis-defaults': () => ioredis(),
  'ioredis': () => ioredis({ failoverDetector: true, sentinelCommandTimeout: 1000, connectTimeout: 1000, maxRetriesPerRequest: 0 }),
  'node-redis-defaults': () => nodeRedis(),
  'node-redis': () => retried(() => nodeRedis({ pingInterval: 500 }, { socketTimeout: 2000, connectTimeout: 2000 }, { maxCommandRediscovers: 0 })),
}[kind]()

for await (const key of createInterface({ input: process.stdin })) {
  console.log(await client.incr(key).then(String, (error) => JSON.stringify(String(error))))
}
process.exit()
