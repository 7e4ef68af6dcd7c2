// Configures the site's search, so that a topic leads to its guide, and a name to its definition.
//
// A name is an error code, a flag, a metric or a header. The index has an extra term, "§" and the
// name, for the section of the reference that defines it. A query that is only a name asks for that term.
//
// VitePress sends the functions in miniSearch to the browser as text. Those that run for a query can
// therefore use nothing outside themselves.

import path from 'node:path'
import { pageOf } from './pages.js'

/**
 * Returns the options of VitePress' local search.
 *
 * @param {string} index the text of docs/README.md
 */
export function search(index) {
  const topics = topicsOfPages(index)
  return {
    detailedView: true,
    _render(/** @type {string} */ source, /** @type {Record<string, any>} */ env, /** @type {import('vitepress').MarkdownRenderer} */ markdown) {
      const html = markdown.render(source, env)
      if (env.frontmatter?.search === false) return ''
      return env.relativePath.startsWith('docs/reference/') ? markDefinitions(html) : html
    },
    miniSearch: {
      options: {
        fields: ['title', 'titles', 'text', 'page', 'topic'],
        // The first section stands for the whole page, so it also has the page's title and topics.
        extractField(/** @type {Record<string, any>} */ section, /** @type {string} */ field) {
          const ofPage = section.titles.length === 0 && { page: section.title, topic: topics.get(section.id.split('#')[0]) }
          return { ...section, ...ofPage }[field]
        },
        tokenize: termsOfText,
        processTerm,
      },
      searchOptions: {
        tokenize: termsOfQuery,
        boost: { page: 16, topic: 32, title: 4, text: 2, titles: 1 },
        prefix: (/** @type {string} */ term) => !term.startsWith('§'),
        fuzzy: (/** @type {string} */ term) => !term.startsWith('§') && 0.2,
        boostTerm: (/** @type {string} */ term) => term.includes('-') ? 10 : 1, // "compare-and-set" says more than "set"
        boostDocument,
      },
    },
  }
}

/** Returns what the manual's index says about each page, by the page's URL. @param {string} index */
function topicsOfPages(index) {
  const url = (/** @type {string} */ file) => `/${pageOf(path.join('docs', file))}`.replace(/index\.md$/, '').replace(/\.md$/, '.html')
  return new Map([...index.matchAll(/^\| \[.+?\]\((.+?)\) \| (.*) \|$/gm)].map(([, file, topic]) => [url(file), topic]))
}

/**
 * Adds the term for each name that begins a table row or a list item. A plain word, such as
 * "forbidden", is a name only in a table of codes, because "revision" or "key" is also a topic. Such
 * a table has the term several times, so that it ranks above other tables with the same name.
 *
 * @param {string} html
 */
function markDefinitions(html) {
  return html
    .replace(/<th>code<\/th>.*?<\/table>/gs, (table) => table.replace(/<tr>\s*<td><code[^>]*>(\w+)(?=<)/g, '$& §$1 §$1'))
    .replace(/(?:<tr>\s*<td>|<li>)<code[^>]*>(?:-\w, )?(\w*[_-][\w-]+)/g, (start, name) => `${start} §${name.replace(/^--(?=.*-)/, '')} §${name}`)
}

/** Splits text into words. A name such as not_leader is a term both as a whole and in parts. @param {string} text */
function termsOfText(text) {
  return (text.match(/§?(?:--)?[\p{L}\p{N}]+(?:[_-][\p{L}\p{N}]+)*/gu) ?? [])
    .flatMap((word) => /^(?!§).*[_-]/.test(word) ? [word, ...word.split(/[_-]+/)] : word)
}

/** Keeps error codes and flags whole, because their parts are on almost every page. @param {string} query */
function termsOfQuery(query) {
  const words = query.match(/(?:--)?[\p{L}\p{N}]+(?:[_-][\p{L}\p{N}]+)*/gu) ?? []
  return words.flatMap((word) => {
    if (/^--|_/.test(word)) return [word, `§${word}`]
    return [...new Set([word, ...word.split('-')]), ...words.length === 1 ? [`§${word}`] : []]
  })
}

/**
 * Drops the filler words of a question, which would rank the longest sections first. It also drops
 * endings, so that "rate limiting" finds "Rate limits". Short words such as "CORS" keep theirs.
 *
 * @param {string} term
 */
function processTerm(term) {
  if (/^(a|an|and|are|can|do|does|for|how|i|in|is|it|my|of|on|the|to|what|which)$/i.test(term)) return null
  return term.toLowerCase()
    .replace(/^([a-z]{2,})ies$/, '$1y')
    .replace(/^([a-z]+(?:tch|ss|x))es$/, '$1')
    .replace(/^([a-z]{3,}[^isu])s$/, '$1')
    .replace(/^([a-z]{5,})ing$/, '$1')
}

/**
 * Ranks definitions first, then guides, then the reference, and finally long listings, the examples
 * and the pages for maintainers.
 *
 * @param {string} id @param {string} term
 */
function boostDocument(id, term) {
  if (term.startsWith('§')) return 100
  if (/internals|decisions|ARCHITECTURE|CHANGELOG|CONTRIBUTING|OLD-VERSIONS|^\/(bench|examples)\/|\/http\/|-yaml|^\/docs\/#/.test(id)) return 0.3
  return id.includes('/reference/') ? 0.4 : 1
}
