// ESLint's recommended rules, which find mistakes. Taste is left to review.

import js from '@eslint/js'
import globals from 'globals'

export default [
  { ignores: ['**/dist/', '**/.next/', '**/.vitepress/.temp/', '.cluster/', 'jepsen-runs/', 'console/page/uplot.js', '**/*.min.js'] },
  js.configs.recommended,
  {
    languageOptions: { globals: { ...globals.browser, ...globals.node } },
    rules: { 'no-unused-vars': ['error', { ignoreRestSiblings: true, varsIgnorePattern: '^_$', argsIgnorePattern: '^_' }] },
  },
  // These files are older than the linter.
  { files: ['console/page/main.js'], rules: { 'no-empty': 'off' } },
  { files: ['sdk/js/src/caller.js', 'sdk/js/test/live/browser.test.js'], rules: { 'no-unused-vars': 'off' } },
]
