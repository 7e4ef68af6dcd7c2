// A service's fetch reads a switch through its own client before each change. A burst does not stall.

import assert from 'node:assert/strict'

// With OLD_NODE, the client sees a Node.js before 20.16.
if (process.env.OLD_NODE) delete process.getBuiltinModule
const { TIM } = await import(process.env.SDK)
const { TALLY_ENDPOINTS: url, SERVICE_TOKEN: token, OLD_NODE: old = '' } = process.env

/** @type {(length: number, share?: boolean) => Promise<void>} */
async function burst(length, share) {
  const tally = TIM.connect(url, {
    token,
    share,
    timeout: 120_000,
    attemptTimeout: 120_000,
    async fetch(input, init) {
      if (/increase|bulk/.test(input)) {
        await new Promise((resolve) => setTimeout(resolve, 50))
        assert.deepEqual(await tally.get('switches'), {})
      }
      return fetch(input, init)
    },
  })
  const group = `nested:${length}${old}`
  await Promise.all(Array.from({ length }, () => tally.increase(group, 'n')))
  assert.deepEqual(await tally.get(group), { n: length })
  await tally.destroy()
}

await burst(300)
await burst(1500, true)
if (!old) {
  const { execFileSync } = await import('node:child_process')
  execFileSync(process.execPath, [process.argv[1]], { env: { ...process.env, OLD_NODE: '1' }, stdio: 'inherit' })
}
