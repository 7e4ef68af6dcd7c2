// Lists what the JavaScript client exports. The working directory is the root of a source tree.

import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'

const read = (file) => readFileSync(`sdk/js/${file}`, 'utf8')
const load = (file) => import(pathToFileURL(`sdk/js/${file}`))

// Lists a value with its properties, including the methods of classes.
function listValue(path, value, outer = []) {
  console.log(path)
  if (typeof value === 'string') console.log(`${path} = ${value}`)
  if (Object(value) !== value || outer.includes(value)) return
  if (typeof value === 'function' && !String(value).startsWith('class')) return
  const builtIn = [null, Object.prototype, Function.prototype, Error, Error.prototype]
  const implicit = typeof value === 'function' ? ['name', 'length'] : ['constructor']
  for (let holder = value; !builtIn.includes(holder); holder = Object.getPrototypeOf(holder)) {
    for (const [name, property] of Object.entries(Object.getOwnPropertyDescriptors(holder))) {
      if (!implicit.includes(name)) listValue(`${path}.${name}`, property.value, [...outer, value])
    }
  }
}

function readDeclarations(file) {
  const text = read(`types/${file}`).replace(/\/\*.*?\*\/|\/\/.*?$/gms, '')
  const start = /^\s*(?:export |declare )*(?:interface|type|const|function|class|namespace) (?=\w)/m
  return { text, declarations: text.split(start).slice(1).map((body) => ({ name: body.match(/\w+/)[0], body })) }
}

// Lists the names and string literals in each declaration, under the member that contains them. It
// compares no types, so that a type can be widened.
function listDeclarations(file) {
  const { text, declarations } = readDeclarations(file)
  const visible = [...declarations, ...readDeclarations('index.d.ts').declarations]
  const list = (path, body) => {
    let member = ''
    for (const line of body.split('\n')) {
      member = line.match(/^ {2}(?:readonly )?(\w+)\??[:(<]/)?.[1] ?? member
      const at = member ? `${path}.${member}` : path
      console.log(at)
      // Only the names in braces are properties. Parameters can be renamed.
      const properties = line.startsWith('    ') ? line : (line.match(/\{[^}]*/g) ?? []).join(' ')
      for (const [word] of properties.matchAll(/\w+(?=\??[:(])/g)) console.log(at, word)
      for (const [literal] of line.matchAll(/'[^']*'/g)) console.log(at, literal)
    }
    const bases = body.match(/^\w+ extends ([\w<>, ]+) \{/)?.[1].split(', ') ?? []
    for (const base of visible.filter(({ name }) => bases.includes(name))) list(path, base.body)
  }
  for (const { name, body } of declarations) list(`${file}: ${name}`, body)
  for (const [, name] of text.matchAll(/^\s*export (?:declare )?(?:\w+ )?(\w+|=)/gm)) console.log(`${file}: export ${name}`)
}

const sdk = await load('src/index.js')
for (const [name, value] of Object.entries(sdk)) listValue(`export ${name}`, value)
listValue('connect()', sdk.connect('http://127.0.0.1')) // it sends nothing before the first call
for (const name of Object.keys(new sdk.TallyError('internal', ''))) console.log(`new TallyError().${name}`)

for (const name of Object.keys((await load('src/require.cjs')).default)) console.log(`require().${name}`)

const globals = Object.keys(globalThis)
await load('src/script.js')
for (const name of Object.keys(globalThis)) if (!globals.includes(name)) console.log(`global ${name}`)

for (const [path, conditions] of Object.entries(JSON.parse(read('package.json')).exports)) {
  for (const condition of Object.keys(conditions)) console.log(`package.json: exports ${path} for ${condition}`)
}
for (const file of ['index.d.ts', 'require.d.cts', 'script.d.ts']) listDeclarations(file)

// The hooks import React, which is not installed, so their source is only read.
listDeclarations('react.d.ts')
for (const [, name] of read('src/react/index.js').matchAll(/^export (?:function|const) (\w+)/gm)) console.log(`react: export ${name}`)
