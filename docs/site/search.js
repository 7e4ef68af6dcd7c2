// Configures the site's search, so that a topic leads to its guide, and a name to its definition.
//
// A name is an error code, a flag, a metric or a header. Each definition in the reference is an entry
// of the index, with the term "§" and the name. A query that is only a name asks for that term.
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
      return addDefinitions(html)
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
 * Ends each section with a heading for each of its definitions, because VitePress indexes only what
 * has a heading. The heading has the name and the first sentence of its meaning. A table of codes has
 * the term several times, so that it ranks above other tables with the same name.
 *
 * @param {string} html
 */
function addDefinitions(html) {
  return html.split(/(?=<h\d )/).map((section) => {
    const definitions = [...section.matchAll(/<(tr|li) id="(name\.([\w-]+)[^"]*)">(.*?)<\/\1>/gs)].map(([, , id, name, content]) => {
      const meaning = content.replace(/^.*<td[^>]*>|^.*?<\/code>:?/s, '').replace(/<[^>]*>/g, '').replace(/\s+/g, ' ').trim().split(/(?<=\.) /)[0]
      const terms = ` §${name.replace(/^--(?=.*-)/, '')} §${name}`.repeat(content.includes('data-column="code"') ? 3 : 1)
      return `<h6>${name}: ${meaning}<a href="#${id}"></a></h6>${terms}\n`
    })
    return section + definitions.join('')
  }).join('')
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
  if (id.includes('#name.')) return term.startsWith('§') ? 100 : 0 // its section has the other words
  if (/internals|decisions|ARCHITECTURE|CHANGELOG|CONTRIBUTING|OLD-VERSIONS|^\/(bench|examples)\/|\/http\/|-yaml|^\/docs\/#/.test(id)) return 0.3
  return id.includes('/reference/') ? 0.4 : 1
}
