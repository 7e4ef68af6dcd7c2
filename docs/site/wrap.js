// Lets JSON wrap on a narrow screen. It has few spaces, so a browser would break it inside a word.

const TAG_OR_BREAK = /<[^>]*>|([,:/[])(?=\S)/g

/**
 * Allows a line break after the punctuation in all code that contains JSON.
 *
 * @param {import('vitepress').MarkdownRenderer} markdown
 */
export function wrapJSON(markdown) {
  const { rules } = markdown.renderer
  for (const name of ['fence', 'code_inline']) {
    const render = rules[name]
    rules[name] = (tokens, i, ...rest) => {
      const html = render(tokens, i, ...rest)
      return /":\S/.test(tokens[i].content) ? html.replace(TAG_OR_BREAK, (whole, mark) => mark ? `${mark}<wbr>` : whole) : html
    }
  }
}
