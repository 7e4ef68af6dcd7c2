// Prints console/page/uplot.js: the package's minified build as a module, with its licence. The copy
// is in the repository, so that building a node needs only Go.

import { readFileSync } from 'node:fs'

const read = (/** @type {string} */ name) => readFileSync(new URL(`../node_modules/uplot/${name}`, import.meta.url), 'utf8').trim()

// uPlot throws while it loads if navigator.language is no language tag, such as "C" in WebKitGTK.
const language = "const navigator = { language: 'en' }; // the console's language, instead of the browser's"

console.log(`/*\n${read('LICENSE')}\n*/\n${language}\n${read('dist/uPlot.iife.min.js')}\nexport default uPlot`)
