// ESLint's recommended rules, which find mistakes. Taste is left to review.

import js from '@eslint/js'
import globals from 'globals'

// A mini program has only ECMAScript, timers and a console. An old phone has only ES2019.
const everywhere = [...Object.keys(globals.es2019), 'setTimeout', 'clearTimeout', 'console']
const ofPlatforms = Object.keys({ ...globals.builtin, ...globals.browser, ...globals.node }).filter((name) => !everywhere.includes(name))

export default [
  { ignores: ['**/dist/', '**/.next/', '**/.vitepress/.temp/', '.cluster/', 'jepsen-runs/', 'console/page/uplot.js', '**/*.min.js'] },
  js.configs.recommended,
  { files: ['**/*.jsx'], languageOptions: { parserOptions: { ecmaFeatures: { jsx: true } } } },
  {
    languageOptions: { globals: { ...globals.browser, ...globals.node } },
    rules: { 'no-unused-vars': ['error', { ignoreRestSiblings: true, varsIgnorePattern: '^_$', argsIgnorePattern: '^_' }] },
  },
  {
    files: ['sdk/js/src/**/*.js'],
    // The script and the elements run only in browsers.
    ignores: ['sdk/js/src/{platform,runtime,nodehttp,workers,script}.js', 'sdk/js/src/elements/**'],
    rules: {
      'no-restricted-globals': ['error', ...ofPlatforms.map((name) => ({ name, message: 'Some platforms lack it: use platform.js, portable.js or int64.js.' }))],
      'no-restricted-syntax': ['error', { selector: 'Literal[bigint]', message: 'Old engines cannot parse it: use toExact of int64.js.' }],
      'no-restricted-imports': ['error', { patterns: [{ regex: '/(runtime|nodehttp|workers)\\.js$', message: 'Use platform.js, which mini programs replace.' }] }],
    },
  },
  // This file is older than the linter.
  { files: ['sdk/js/test/live/browser.test.js'], rules: { 'no-unused-vars': 'off' } },
]
