// Node.js calls a node through each proxy in deploy/, over HTTPS. All three proxies offer HTTP/2.

import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import path from 'node:path'
import { after, before, describe, test } from 'node:test'
import tls from 'node:tls'
import { connect } from '../../src/index.js'
import { until } from '../fakenode.js'
import { Cluster, missingForCluster, root, skipFor } from './cluster.js'
import { codeIn } from './manual.js'

const shipped = (file) => readFileSync(path.join(root, 'deploy', file), 'utf8')

// Each returns the proxy's arguments, whose last is the text of its settings.
const proxies = {
  nginx: (directory, port, node) => ['-g', 'daemon off; master_process off;', '-c', shipped('nginx/nginx.conf')
    .replace('listen 80;', codeIn('docs/operating/proxies.md', 'nginx', 'How do I turn on HTTPS and HTTP/2?')[0])
    .replace('listen 443', `listen 127.0.0.1:${port}`)
    .replaceAll('/etc/nginx/tally.', `${directory}/tally.`)
    .replace(/worker_rlimit_nofile.*/, `pid ${directory}/nginx.pid;`)
    .replace('/var/cache', directory)
    .replace('http {', `http { access_log off; keepalive_requests 50; ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${directory};`).join(' ')}`)
    .replace(/10\.0\.0\.\d:\d+/g, node)],
  haproxy: (directory, port, node) => ['-db', '-n', '200', '-f', shipped('haproxy/haproxy.cfg')
    .replace(/# For Redis clients.*/s, '')
    .replace('timeout check 3s', 'timeout check 1m') // a busy machine is slow to answer
    .replace('bind :80', `bind 127.0.0.1:${port} ssl crt ${directory}/tally.pem alpn h2,http/1.1`)
    .replace(/10\.0\.0\.\d:\d+/g, node)],
  caddy: (directory, port, node) => ['run', '--adapter', 'caddyfile', '--config', '{\nadmin off\nauto_https off\ndefault_bind 127.0.0.1\nservers {\nprotocols h1 h2\n}\n}\n' +
    shipped('caddy/Caddyfile')
      .replace('likes.example.org {', `:${port} {\ntls ${directory}/tally.crt ${directory}/tally.key`)
      .replaceAll('127.0.0.1:8101', node)],
}

/** Relays connections to a port. `forget` silences those that exist, as a NAT does. New ones work. */
async function startRouter(t, port) {
  const sockets = []
  const server = net.createServer((near) => {
    const far = net.connect(port, '127.0.0.1')
    near.pipe(far).pipe(near)
    for (const socket of [near, far]) sockets.push(socket.on('error', () => {}))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return { url: `https://127.0.0.1:${server.address().port}`, forget: () => sockets.forEach((socket) => socket.unpipe().pause()) }
}

const missing = [...Object.keys(proxies), 'openssl'].find((name) => spawnSync(name, ['-v']).error)

describe('Node.js behind HTTPS', skipFor(missing ? `${missing} is missing` : missingForCluster()), () => {
  let cluster, certificate
  before(async () => {
    cluster = await Cluster.prepare()
    cluster.environment.TALLY_INSECURE = 'true'
    await cluster.run('up', '--nodes', '1')
    const file = (type) => path.join(cluster.directory, `tally.${type}`)
    certificate = file('crt')
    execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', '/CN=proxy',
      '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', file('key'), '-out', certificate], { stdio: 'ignore' })
    writeFileSync(file('pem'), Buffer.concat([readFileSync(certificate), readFileSync(file('key'))]))
    tls.setDefaultCACertificates([readFileSync(certificate)])
  })
  after(() => cluster?.end())

  for (const [index, name] of Object.keys(proxies).entries()) {
    describe(name, () => {
      let port, proxy, ended
      before(async () => {
        const { directory, environment, nodes } = cluster
        port = Number(environment.TALLY_HTTP_PORT) + 15 + index
        const options = proxies[name](directory, port, new URL(nodes.n1).host)
        const settings = path.join(directory, `${name}.conf`)
        writeFileSync(settings, options.pop())
        proxy = spawn(name, [...options, settings], { stdio: ['ignore', 'ignore', 'pipe'], env: { PATH: process.env.PATH, HOME: directory } })
        ended = once(proxy, 'close')
        process.once('exit', () => proxy.kill('SIGKILL'))
        let log = ''
        proxy.stderr.on('data', (text) => (log += text))
        while (true) {
          assert.equal(proxy.exitCode, null, log)
          const probe = tls.connect({ host: '127.0.0.1', port, ALPNProtocols: ['h2'] })
          const protocol = await once(probe, 'secureConnect').then(() => probe.alpnProtocol, () => undefined)
          probe.destroy()
          if (protocol !== undefined) return assert.equal(protocol, 'h2')
          await new Promise((resolve) => setTimeout(resolve, 20))
        }
      })
      after(() => (proxy?.kill('SIGKILL'), ended))

      test('a write gets through after its connection has died silently', async (t) => {
        const router = await startRouter(t, port)
        const tally = connect(router.url, { timeout: 60_000, attemptTimeout: 2000 })
        t.after(() => tally.destroy())
        await tally.increase(`${name}-dead`, 'likes')
        router.forget()
        assert.deepEqual(await tally.increase(`${name}-dead`, 'likes'), { value: 2 })
      })

      test('a proxy that ends connections in good order is no outage', async (t) => {
        const tally = connect(`https://127.0.0.1:${port}`, { timeout: 120_000, attemptTimeout: 60_000 })
        t.after(() => tally.destroy())
        const alarms = []
        tally.on('netStateChange', ({ data }) => data.state === 'disconnected' && alarms.push(data.error.message))
        await Promise.all(Array.from({ length: 8 }, async () => {
          for (let i = 0; i < 60; i++) await tally.increase(`${name}-busy`, 'likes', { idempotencyKey: crypto.randomUUID() })
        }))
        assert.deepEqual([await tally.get(`${name}-busy`), alarms], [{ likes: 480 }, []])
      })

      for (const watch of ['socket', 'stream', 'poll']) {
        test(`a program exits after destroy(), although the connection of its ${watch} is dead`, async (t) => {
          const router = await startRouter(t, port)
          const group = `${name}-${watch}`
          const program = spawn(process.execPath, ['--input-type=module', '--eval', `
            import { connect } from ${JSON.stringify(new URL('../../src/index.js', import.meta.url))}
            const tally = connect('${router.url}', { watch: '${watch}' })
            tally.watch('${group}', ({ likes = 0 }) => console.log(likes))
            for await (const _ of process.stdin);
            await tally.destroy()`,
          ], { env: { NODE_EXTRA_CA_CERTS: certificate }, stdio: ['pipe', 'pipe', 'inherit'], timeout: 60_000 })
          const exited = once(program, 'exit')
          let output = ''
          program.stdout.on('data', (text) => (output += text))
          await until(() => output === '0\n')
          await fetch(`${cluster.nodes.n1}/v1/groups/${group}/counters/likes/increase`, { method: 'POST' })
          await until(() => output === '0\n1\n')
          router.forget()
          program.stdin.end()
          assert.deepEqual(await exited, [0, null])
        })
      }
    })
  }
})
