// Turns the index of the manual into the site's navigation.

import path from 'node:path'
import { pageOf } from './pages.js'
import { topics } from './reference.js'

/** @typedef {{ text: string, link?: string, collapsed?: boolean, items?: Item[] }} Item */

/**
 * Headings become groups, and the first link of each table row becomes an entry.
 *
 * @param {string} index the text of docs/README.md
 * @param {Record<string, any>} api the OpenAPI description, whose topics go below its entry
 * @returns {Item[]}
 */
export function sidebar(index, api) {
  const all = groups(index, '##')
  const reference = all.flatMap((group) => group.items).find((item) => item.link === `/${pageOf('docs/openapi.yaml')}`)
  reference.items = topics(api).map(({ title, file }) => ({ text: title, link: `/docs/${file}` }))
  return all.map((group, i) => ({ ...group, collapsed: i > 0 })) // a new reader begins with the first group
}

/** @param {string} text @param {string} level @returns {Item[]} */
function groups(text, level) {
  return text.split(`\n${level} `).slice(1).map((section) => {
    const [own] = section.split('\n#')
    const entries = [...own.matchAll(/^\| \[(.+?)\]\((.+?)\)/gm)]
      .map(([, title, file]) => ({ text: title, link: `/${pageOf(path.join('docs', file))}` }))
    return { text: own.split('\n')[0], items: [...entries, ...groups(section, `${level}#`)] }
  })
}
