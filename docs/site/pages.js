// Collects the pages of the site: the manual, and every file of the repository that it links to.

import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'

const CODE_OR_LINK = /^ *```.*?^ *```|`[^`]*`|\]\(([^)\s]+)\)/gms
const IMAGE = /\.(png|svg)$/

/**
 * Writes README.md and all that can be reached from it as pages. It throws if a link leads to no file.
 *
 * @param {string} root the repository
 * @param {string} output a folder, whose content is replaced
 * @param {Map<string, string>} generated Markdown by path, in place of the repository's files or beside them
 */
export function writePages(root, output, generated = new Map()) {
  rmSync(output, { recursive: true, force: true })
  const files = new Set(['README.md']) // grows while the loop runs
  for (const file of files) {
    const page = path.join(output, pageOf(file))
    mkdirSync(path.dirname(page), { recursive: true })
    if (IMAGE.test(file)) {
      cpSync(path.join(root, file), page)
    } else if (!generated.has(file) && isSource(root, file)) {
      writeFileSync(page, sourcePage(root, file))
    } else {
      const { text, targets } = resolveLinks(root, file, generated)
      writeFileSync(page, text)
      for (const target of targets) files.add(target)
    }
  }
}

/**
 * Returns the path of a file's page. Dots are replaced, because VitePress takes a link to "a.yaml" for a download.
 *
 * @param {string} file
 */
export function pageOf(file) {
  if (IMAGE.test(file)) return file
  if (file.endsWith('.md')) return file.replace(/README\.md$/, 'index.md')
  return `${file.replaceAll('.', '-')}.md`
}

/** @param {string} root @param {string} file */
function isSource(root, file) {
  return !file.endsWith('.md') && statSync(path.join(root, file)).isFile()
}

/** Shows a file as code. Of these pages, the search covers only the settings. @param {string} root @param {string} file */
function sourcePage(root, file) {
  const language = /\.(yaml|json|py)$/.exec(file)?.[1] ?? 'text' // highlighting all Go would slow the build
  const fence = '`'.repeat(6)
  const content = readFileSync(path.join(root, file), 'utf8').trimEnd()
  return `---\nsearch: ${file === 'docs/tally.yaml'}\n---\n# ${file}\n\n${fence}${language}\n${content}\n${fence}\n`
}

/**
 * Returns a file's Markdown with links to pages, and the files behind those links.
 *
 * @param {string} root @param {string} file @param {Map<string, string>} generated
 */
function resolveLinks(root, file, generated) {
  const folder = path.dirname(file)
  /** @type {string[]} */
  const targets = []
  const text = (generated.get(file) ?? markdownOf(root, file)).replace(CODE_OR_LINK, (whole, link) => {
    if (!link || link.startsWith('#') || link.includes('://')) return whole
    const [name, anchor] = link.split('#')
    const target = path.join(folder, name).replace(/\/$/, '')
    if (target.startsWith('..') || !(generated.has(target) || existsSync(path.join(root, target)))) {
      throw new Error(`${file} links to ${target}, which is not in the repository`)
    }
    targets.push(target)
    return `](./${path.relative(folder, pageOf(target))}${anchor ? `#${anchor}` : ''})`
  })
  return { text, targets }
}

/** @param {string} root @param {string} file a document or a folder */
function markdownOf(root, file) {
  const full = path.join(root, file)
  if (file.endsWith('.md')) return readFileSync(full, 'utf8')

  const items = readdirSync(full).sort().map((name) => {
    const document = name.endsWith('.md') ? name : `${name}/README.md`
    if (!existsSync(path.join(full, document))) return `- \`${name}\``
    const title = /^# (.*)/.exec(readFileSync(path.join(full, document), 'utf8'))?.[1] ?? name
    return `- [${title}](${path.basename(file)}/${document})`
  })
  return `# ${file}\n\n${items.join('\n')}\n`
}
