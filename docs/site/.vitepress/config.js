import { readFileSync } from 'node:fs'
import path from 'node:path'
import { defineConfig } from 'vitepress'
import { sidebar } from '../sidebar.js'

export default defineConfig({
  title: 'Tally',
  description: 'A replicated store for counters',
  srcDir: '.pages',
  metaChunk: true,
  vite: { build: { chunkSizeWarningLimit: 2000 } }, // the search index is one file
  markdown: {
    // Links are written for the anchors that GitHub forms.
    anchor: { slugify: (title) => title.toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-') },
    attrs: { allowedAttributes: ['id'] },
    languages: ['js'],
    languageAlias: { mjs: 'js', socket: 'js' },
    config(markdown) {
      // Vue would evaluate {{ }} in inline code.
      markdown.renderer.rules.code_inline = (tokens, i) => `<code v-pre>${markdown.utils.escapeHtml(tokens[i].content)}</code>`
    },
  },
  themeConfig: {
    nav: [{ text: 'Manual', link: '/docs/' }, { text: 'HTTP reference', link: '/docs/openapi-yaml' }],
    sidebar: sidebar(readFileSync(path.join(import.meta.dirname, '../../README.md'), 'utf8')),
    outline: [2, 3],
    search: { provider: 'local', options: { detailedView: true } },
  },
})
