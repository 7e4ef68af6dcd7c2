import { readFileSync } from 'node:fs'
import path from 'node:path'
import { defineConfig } from 'vitepress'
import { parse } from 'yaml'
import { anchorDefinitions } from '../definitions.js'
import { slugify } from '../reference.js'
import { search } from '../search.js'
import { markSessions } from '../sessions.js'
import { sidebar } from '../sidebar.js'
import { wrapJSON } from '../wrap.js'

const read = (/** @type {string} */ file) => readFileSync(path.join(import.meta.dirname, '../..', file), 'utf8')

export default defineConfig({
  title: 'Tally',
  description: 'A replicated store for counters',
  srcDir: '.pages',
  metaChunk: true,
  vite: { build: { chunkSizeWarningLimit: 2000 } }, // the search index is one file
  markdown: {
    anchor: { slugify },
    attrs: { allowedAttributes: ['id'] },
    languages: ['js'],
    languageAlias: { cjs: 'js', mjs: 'js', socket: 'js' },
    config(markdown) {
      // Vue would evaluate {{ }} in inline code.
      markdown.renderer.rules.code_inline = (tokens, i) => `<code v-pre>${markdown.utils.escapeHtml(tokens[i].content)}</code>`
      anchorDefinitions(markdown)
      markSessions(markdown)
      wrapJSON(markdown)
    },
  },
  themeConfig: {
    nav: [{ text: 'Manual', link: '/docs/' }, { text: 'HTTP reference', link: '/docs/openapi-yaml' }],
    sidebar: sidebar(read('README.md'), parse(read('openapi.yaml'))),
    outline: [2, 3],
    search: { provider: 'local', options: search(read('README.md')) },
  },
})
