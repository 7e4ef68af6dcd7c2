// Builds the site in .vitepress/dist. The argument is the path of the program tally.

import { readFileSync } from 'node:fs'
import path from 'node:path'
import { build } from 'vitepress'
import { parse } from 'yaml'
import { helpPages } from './help.js'
import { writePages } from './pages.js'
import { reference } from './reference.js'

const here = import.meta.dirname
const read = (/** @type {string} */ file) => readFileSync(path.join(here, '..', file), 'utf8')

const { index, pages } = reference(parse(read('openapi.yaml'), { intAsBigInt: true, merge: true }))
const generated = new Map([
  ['docs/openapi.yaml', index],
  ...[...pages].map(([file, text]) => [`docs/${file}`, text]),
  ['docs/reference/cli.md', `${read('reference/cli.md')}\n## All commands\n\n${helpPages(process.argv[2])}\n`],
])
writePages(path.join(here, '../..'), path.join(here, '.pages'), generated)
await build(here)
