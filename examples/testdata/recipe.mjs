// Runs the functions of a page of the manual: node recipe.mjs PAGE URL
// Each line of the input is a call, and gets one line with its result.

import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { connect } from '../../sdk/js/src/index.js'

const [page, url] = process.argv.slice(2)
const blocks = [...readFileSync(page, 'utf8').matchAll(/^```js\n(.*?)^```/gms)].map(([, code]) => code)
const functions = blocks.filter((code) => !code.includes('console.log')).join('')
const service = connect(url, { timeout: 120_000 })

for await (const call of createInterface({ input: process.stdin })) {
  const result = Function('service', `${functions}\nreturn ${call}`)(service)
  console.log(await result.then(String, (error) => `error: ${error.message}`))
}
await service.destroy()
