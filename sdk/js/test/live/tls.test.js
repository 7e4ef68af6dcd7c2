// Node.js calls nodes whose certificates are signed by an authority of their own.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { test } from 'node:test'
import { Agent, fetch } from 'undici'
import { connect } from '../../src/index.js'
import { until } from '../fakenode.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'
import { codeIn } from './manual.js'

/**
 * Repeats a failing call with more time, until the time does not end during an attempt.
 *
 * @template T
 * @param {(timeoutMs: number) => Promise<T>} call
 * @param {(result: T) => string} reasonOf
 */
async function betweenAttempts(call, reasonOf) {
  for (let timeoutMs = 500; ; timeoutMs *= 2) {
    const result = await call(timeoutMs)
    if (!['timeout', 'outcome_unknown'].includes(reasonOf(result)) || timeoutMs > 30_000) return result
  }
}

test('the client trusts the authority in NODE_EXTRA_CA_CERTS, and no unknown one', skipFor(missingForCluster()), async (t) => {
  const cluster = await Cluster.start('--nodes', '1', '--tls')
  t.after(() => cluster.end())
  const program = `
    import { TIM } from ${JSON.stringify(new URL('../../src/index.js', import.meta.url))}
    const tim = TIM.create({ SDKAppID: 0, endpoints: [${JSON.stringify(cluster.nodes.n1.replace('http:', 'https:'))}], timeout: Number(process.env.TIMEOUT_MS) })
    const { data } = await tim.increaseGroupCounter({ groupID: 'room', key: 'likes', value: 1 }).catch(({ reason }) => ({ data: { value: reason } }))
    console.log(data.value)
    tim.destroy()`
  /** @param {Record<string, string>} environment */
  const run = async (environment) => {
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], { env: { ...process.env, ...environment } })
    return stdout.trim()
  }
  assert.equal(await run({ NODE_EXTRA_CA_CERTS: `${cluster.directory}/tls/ca.crt`, TIMEOUT_MS: '60000' }), '1')
  assert.equal(await betweenAttempts((timeout) => run({ NODE_EXTRA_CA_CERTS: '', TIMEOUT_MS: String(timeout) }), (reason) => reason), 'unreachable')

  await t.test('or in the fetch that it is given, as the README shows', async () => {
    const url = cluster.nodes.n1.replace('http:', 'https:')
    const ca = `${cluster.directory}/tls/ca.crt`
    const [example] = codeIn('docs/using/javascript.md', 'mjs', 'Certificates of your own CA')
    const code = example.replace("'ca.crt'", JSON.stringify(ca)).replace('https://127.0.0.1:8101', url)
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', code], { cwd: new URL('../..', import.meta.url) })
    assert.equal(stdout.trim(), '{ value: 1 }')

    const dispatcher = new Agent({ connect: { ca: readFileSync(ca) } })
    const tally = connect(url, { fetch: (url, init) => fetch(url, { ...init, dispatcher }) })
    /** @type {unknown[]} */
    const heard = []
    tally.watch('show', ({ likes }) => heard.push(likes))
    await until(() => heard.length === 1)
    await tally.increase('show', 'likes')
    await until(() => heard.length === 2)
    assert.deepEqual(heard, [1, 2])
    await tally.destroy()
    await dispatcher.close()

    const untrusting = connect(url)
    untrusting.setLogLevel(4)
    const error = await betweenAttempts((timeout) => untrusting.get('hall', { timeout }).catch((error) => error), ({ reason }) => reason)
    assert.equal(error.reason, 'unreachable')
    assert.match(error.message, /certificate/)
    await untrusting.destroy()
  })
})
