// Builds the site in .vitepress/dist.

import path from 'node:path'
import { build } from 'vitepress'
import { writePages } from './pages.js'

const here = import.meta.dirname
writePages(path.join(here, '../..'), path.join(here, '.pages'))
await build(here)
