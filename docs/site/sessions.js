// Renders code blocks that have both commands and their output. The copy button of VitePress leaves
// out all that has the class vp-copy-ignore.

// A shell command continues after a backslash, and inside quotes.
const SHELL_COMMAND = /^(\$ )((?:'[^']*'|"[^"]*"|\\\n|[^\n])*)/m
const TYPED_LINE = /^(> )(.*)/m

/**
 * Makes the highlighter mark the prompts and the output of blocks that begin with "$ " or "> ".
 *
 * @param {import('vitepress').MarkdownRenderer} markdown
 */
export function markSessions(markdown) {
  const { highlight } = markdown.options
  const ignored = (/** @type {string} */ text) => `<span class="vp-copy-ignore">${markdown.utils.escapeHtml(text)}</span>`

  markdown.options.highlight = (text, language, attributes) => {
    if (!/^[$>] /.test(text)) return highlight(text, language, attributes)
    const isShell = text.startsWith('$')
    const [, ...parts] = text.split(isShell ? SHELL_COMMAND : TYPED_LINE)
    const steps = []
    while (parts.length > 0) {
      const [prompt, command, output] = parts.splice(0, 3)
      const [, colored] = /<code>(.*)<\/code>/s.exec(highlight(command, isShell ? 'sh' : language, ''))
      steps.push(ignored(prompt) + colored + ignored(output.replace(/\n$/, '')))
    }
    return `<pre class="vp-code" v-pre><code>${steps.join('\n')}</code></pre>`
  }
}
