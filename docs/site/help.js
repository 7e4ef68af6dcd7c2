// Renders the help pages of the program as Markdown, so that the manual needs no lists of flags.

import { execFileSync } from 'node:child_process'

const FLAG = /^ +((?:-\w, )?--[\w-]+(?: \S+)?) {2,}(.*)$/gm
const WRAPPED = /\n {7,}/g // a flag itself is indented by at most six spaces
const COMMAND = /^ {2}([a-z-]+) +[A-Z]/gm

/**
 * Returns a section for a command, and for each command below it.
 *
 * @param {string} program the path of tally
 * @param {string[]} command
 * @returns {string}
 */
export function helpPages(program, command = []) {
  const page = execFileSync(program, [...command, command[0] === 'serve' ? '--help-all' : '--help'], { encoding: 'utf8' })
  const [description, rest] = page.split(/^(?=Usage:$)/m)
  const blocks = [`### ${['tally', ...command].join(' ')}`, ...description.trim().split('\n\n').map(paragraph)]
  const below = []
  for (const [, title, text] of rest.matchAll(/^([A-Z].*):\n((?: .*\n|\n)*)/gm)) {
    if (title === 'Usage' || title === 'Examples') {
      blocks.push(code(text, title === 'Usage' ? 'text' : 'sh'))
    } else if (title !== 'Global Flags' && /^ +-/.test(text)) {
      // The many flags of "tally serve" are in groups, whose titles can end with a remark.
      const [, group, remark] = /^(.*?)(?: \((.*)\))?$/.exec(title)
      if (group !== 'Flags') blocks.push(`#### ${escape(group)}`, remark && `(${escape(remark)})`)
      const flags = [...text.replace(WRAPPED, ' ').matchAll(FLAG)].filter(([, flag]) => flag !== '-h, --help')
      blocks.push(flags.map(([, flag, meaning]) => `- \`${flag}\`: ${escape(meaning)}`).join('\n'))
    } else {
      below.push(...[...text.matchAll(COMMAND)].map(([, name]) => helpPages(program, [...command, name])))
    }
  }
  return [...blocks, ...below].filter(Boolean).join('\n\n')
}

/** Indented lines are a table or a command. @param {string} text */
const paragraph = (text) => /^\s/m.test(text) ? code(text, 'text') : escape(text)
const code = (/** @type {string} */ text, /** @type {string} */ language) => `\`\`\`${language}\n${text.replace(/^ {2}/gm, '').trimEnd()}\n\`\`\``
const escape = (/** @type {string} */ text) => text.replace(/[\\`*_[\]<{]/g, '\\$&').replace(/--[a-z][a-z-]*/g, '`$&`')
