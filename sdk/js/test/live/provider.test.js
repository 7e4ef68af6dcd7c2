// Tests a node with a real identity provider on loopback, at which users sign in.

import assert from 'node:assert/strict'
import { createHash, generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import path from 'node:path'
import { test } from 'node:test'
import Provider from 'oidc-provider'
import { Cluster, missingForCluster, skipFor } from './cluster.js'

const algorithms = /** @type {const} */ (['ES256', 'RS256', 'PS256', 'EdDSA', 'Ed25519'])
const callback = 'http://127.0.0.1/callback' // is never requested

/**
 * Returns the handler of a provider with new keys. The resource urn:ES256 gets tokens with ES256.
 *
 * @param {string} issuer
 */
function provider(issuer) {
  const pairs = [generateKeyPairSync('ec', { namedCurve: 'P-256' }), generateKeyPairSync('rsa', { modulusLength: 2048 }), generateKeyPairSync('ed25519')]
  return new Provider(issuer, {
    jwks: { keys: pairs.map((pair) => pair.privateKey.export({ format: 'jwk' })) },
    clients: [{ client_id: 'page', token_endpoint_auth_method: 'none', redirect_uris: [callback] }],
    extraTokenClaims: () => ({ role: 'admin', groups: ['staff'] }),
    features: {
      resourceIndicators: {
        getResourceServerInfo: (_, resource) => ({
          audience: 'tally',
          scope: 'count',
          accessTokenFormat: 'jwt',
          jwt: { sign: { alg: algorithms.find((name) => resource === `urn:${name}`) } },
        }),
      },
    },
  }).callback()
}

/**
 * Signs in as a page does, with an authorization code and PKCE, and returns the access token.
 *
 * @param {string} issuer
 * @param {string} user
 * @param {string} algorithm
 * @returns {Promise<string>}
 */
async function signIn(issuer, user, algorithm) {
  const verifier = randomUUID() + randomUUID()
  const client = { client_id: 'page', redirect_uri: callback, resource: `urn:${algorithm}` }
  const challenge = { code_challenge: createHash('sha256').update(verifier).digest('base64url'), code_challenge_method: 'S256' }
  const forms = [{ prompt: 'login', login: user }, { prompt: 'consent', login: user }]
  const cookies = new Map()
  let url = new URL(`${issuer}/auth?${new URLSearchParams({ ...client, ...challenge, response_type: 'code', scope: 'count' })}`)
  while (url.origin === issuer) {
    const form = url.pathname.startsWith('/interaction/') ? { method: 'POST', body: new URLSearchParams(forms.shift()) } : {}
    const reply = await fetch(url, { ...form, redirect: 'manual', headers: { cookie: [...cookies.values()].join('; ') } })
    assert.equal(reply.status, 303, await reply.text())
    for (const cookie of reply.headers.getSetCookie()) cookies.set(cookie.split('=')[0], cookie.split(';')[0])
    url = new URL(String(reply.headers.get('location')), issuer)
  }
  const code = url.searchParams.get('code') ?? assert.fail(url.href)
  const reply = await fetch(`${issuer}/token`, { method: 'POST', body: new URLSearchParams({ ...client, grant_type: 'authorization_code', code, code_verifier: verifier }) })
  const token = (await reply.json()).access_token
  assert.equal(JSON.parse(Buffer.from(token.split('.')[0], 'base64url').toString()).alg, algorithm)
  return token
}

test('users of oidc-provider count under the rules, while its keys rotate and while it is down', skipFor(missingForCluster()), async (t) => {
  const server = http.createServer((request, response) => handle(request, response)).listen(0, '127.0.0.1')
  const stop = () => server.close().closeAllConnections()
  t.after(stop)
  await once(server, 'listening')
  const issuer = `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`
  let handle = provider(issuer)

  const cluster = await Cluster.prepare()
  const rules = path.join(cluster.directory, 'rules.yaml')
  writeFileSync(rules, '- {groups: ["live:*"], keys: [claps], may: [read, increase], max: 10}\n', { mode: 0o600 })
  Object.assign(cluster.environment, { TALLY_IDENTITY: 'jwt', TALLY_OIDC_ISSUER: issuer, TALLY_OIDC_AUDIENCE: 'tally', TALLY_USER_RULES_FILE: rules })
  await cluster.run('up', '--nodes', '1')
  const call = async (/** @type {string} */ token, /** @type {string} */ method, /** @type {string} */ target) =>
    (await fetch(cluster.nodes.n1 + target, { method, headers: { authorization: `Bearer ${token}` } })).status
  const clap = (/** @type {string} */ token) => call(token, 'POST', '/v1/groups/live:1/counters/claps/increase')

  let token = ''
  for (const algorithm of algorithms) {
    token = await signIn(issuer, 'ann', algorithm)
    assert.equal(await clap(token), 200, algorithm)
  }
  assert.equal(await call(token, 'GET', '/v1/cluster'), 403)
  assert.equal(await call(token, 'DELETE', '/v1/groups/live:1/counters?all=true'), 403)

  handle = provider(issuer)
  const [first, second] = [await signIn(issuer, 'bob', 'ES256'), await signIn(issuer, 'eve', 'RS256')]
  assert.equal(await clap(first), 200)
  assert.equal(await clap(token), 401)

  stop()
  assert.equal(await clap(second), 200)
  await cluster.run('down')
  await cluster.run('up')
  assert.equal(await clap(second), 503)
  assert.match(await (await fetch(`${cluster.nodes.n1}/metrics`)).text(), /^tally_identity_provider_failing 1$/m)
  assert.match(readFileSync(path.join(cluster.directory, 'n1', 'log'), 'utf8'), /cannot fetch the keys/)
})
