// Starts three nodes with tokens and rules, and the site: node examples/live/start.js

import { once } from 'node:events'
import { parseArgs } from 'node:util'
import { connect } from '../../sdk/js/src/index.js'
import { startNodes } from '../nodes.js'
import { site } from '../site.js'
import { sign } from '../token.js'
import { simulate } from './audience.js'
import { BAN_PREFIX, backend, ban, endStream, liftBan, openStream } from './backend.js'
import { keepChart } from './chart.js'
import { STREAMS } from './page/catalog.js'
import { reportOf } from './report.js'

const { values: options } = parseArgs({ options: { port: { type: 'string', default: '8100' }, ttl: { type: 'string', default: '24h' }, alone: { type: 'boolean' }, help: { type: 'boolean' } } })
if (options.help) {
  console.log('usage: node examples/live/start.js [--port 8100] [--ttl 24h] [--alone]\n--ttl says when the counters of the streams expire. --alone leaves out the simulated viewers.')
  process.exit()
}

const nodes = await startNodes({ rules: new URL('rules.yaml', import.meta.url), banPrefix: BAN_PREFIX })
const { endpoints, secret } = nodes

const tally = connect(endpoints, { token: sign(secret, 'backend', 'service') })
const openAll = () => Promise.all([...STREAMS.keys()].map((stream) => openStream(tally, stream, options.ttl)))
const endAll = () => Promise.all([...STREAMS.keys()].map((stream) => endStream(tally, stream)))
const opened = new Date(Date.now() - 1000) // the cluster's time can be a little behind
await openAll()
await tally.declareRanking('busiest', { prefix: 'live:', key: 'viewers' })
if (!options.alone) await simulate(tally)
void keepChart(tally, opened, options.ttl)

const server = site(new URL('page/', import.meta.url), { calls: backend(tally, secret, endpoints) }).listen(Number(options.port), '127.0.0.1')
await once(server, 'listening')
console.log(`
The console: ${endpoints[0]}/console/ with the token
${nodes.adminToken}

Open http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}/ in a few windows.
Enter kills the leader, and Ctrl-C ends everything.
Commands: "end" ends the streams and prints the hosts' reports, "open" reopens them,
"ban NAME" bans a user and removes their hearts, and "unban NAME" lifts the ban.`)

await nodes.killLeaderAtEnter(new Map([
  ['end', async () => {
    await endAll()
    const reports = await Promise.all([...STREAMS.keys()].map((stream) => reportOf(tally, stream, opened)))
    return [...reports, 'The streams have ended.'].join('\n\n')
  }],
  ['ban', async (/** @type {string} */ user) => (user ? `Banned for a day. Streams that had hearts of ${user}: ${await ban(tally, user)}` : 'Type a name after ban.')],
  ['unban', async (/** @type {string} */ user) => (await liftBan(tally, user) ? `The ban of ${user} is lifted.` : 'Type the name of a banned user after unban.')],
  ['open', () => openAll().then(() => 'The streams are open.')],
]))
