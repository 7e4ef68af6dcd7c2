// Runs the functions of a recipe: node recipe.mjs FILE URL
// Each line of the input is a call without its client, and gets one line with its result.

import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { connect } from '../../sdk/js/src/index.js'

const [file, url] = process.argv.slice(2)
const recipe = await import(pathToFileURL(file).href)
const service = connect(url, { timeout: 120_000 })

for await (const call of createInterface({ input: process.stdin })) {
  const result = Function('recipe', 'service', `return recipe.${call.replace('(', '(service, ')}`)(recipe, service)
  console.log(await result.then(String, (error) => `error: ${error.message}`))
}
await service.destroy()
