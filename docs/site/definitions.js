// Gives an anchor to each table row or list item of the reference that defines a name: an error
// code, a flag, a metric or a header. The search leads to these anchors.

/** @typedef {ReturnType<import('vitepress').MarkdownRenderer['parse']>} Tokens */

/**
 * Adds the anchors, and labels the cells of such tables, so that a phone can show each row as a block.
 *
 * @param {import('vitepress').MarkdownRenderer} markdown
 */
export function anchorDefinitions(markdown) {
  markdown.core.ruler.push('definitions', ({ tokens, env }) => {
    if (!env.relativePath?.startsWith('docs/reference/')) return
    /** @type {Map<string, number>} several commands can have the same flag */
    const uses = new Map()
    let [table] = tokens
    /** @type {string[]} */
    let columns = []
    let column = 0
    for (const [i, token] of tokens.entries()) {
      if (token.type === 'table_open') [table, columns] = [token, []]
      if (token.type === 'th_open') columns.push(tokens[i + 1].content.replaceAll('`', ''))
      if (token.type === 'tr_open') column = 0
      if (token.type === 'td_open') token.attrSet('data-column', columns[column++])

      const isRow = token.type === 'tr_open' && tokens[i + 1].type === 'td_open'
      const isCode = isRow && columns[0] === 'code'
      const name = (isRow || token.type === 'list_item_open') && nameIn(tokens[i + 2], isCode)
      if (!name) continue
      const earlier = uses.get(name) ?? 0
      uses.set(name, earlier + 1)
      token.attrSet('id', `name.${name}${earlier ? `.${earlier}` : ''}`)
      if (isRow) table.attrSet('class', 'definitions')
    }
  })
  // The rule of VitePress drops the attributes.
  markdown.renderer.rules.table_open = (tokens, i) => `<table tabindex="0"${markdown.renderer.renderAttrs(tokens[i])}>\n`
}

/**
 * Returns the name that a text begins with. A plain word, such as "forbidden", is a name only in a
 * table of codes, because "revision" or "key" is also a topic.
 *
 * @param {Tokens[0] | undefined} inline
 * @param {boolean} isCode
 */
function nameIn(inline, isCode) {
  const first = inline?.children?.[0]
  if (first?.type !== 'code_inline') return undefined
  return (isCode ? /^(\w+)$/ : /^(?:-\w, )?(\w*[_-][\w-]+)/).exec(first.content)?.[1]
}
