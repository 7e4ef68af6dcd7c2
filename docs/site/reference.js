// Renders the OpenAPI description as Markdown, so that the site's search and theme cover it.

/** @typedef {Record<string, any>} Node an object of the description */

const METHODS = ['get', 'put', 'post', 'patch', 'delete']
const CONSTRAINTS = ['const', 'enum', 'default', 'format', 'minimum', 'maximum', 'minLength', 'maxLength', 'minItems', 'maxItems',
  'minProperties', 'maxProperties', 'pattern']

const TITLES = { cluster: 'The cluster', original: 'Tencent Cloud Chat', process: 'The process' }

/** Returns the anchor of a heading as GitHub forms it, for which links are written. @param {string} title */
export const slugify = (title) => title.toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-')

/** Lists the pages of the reference: one for each tag, and the schemas. @param {Node} api */
export function topics(api) {
  return [...api.tags, { name: 'schemas' }].map(({ name, description }) =>
    ({ name, description, title: TITLES[name] ?? name[0].toUpperCase() + name.slice(1), file: `http/${name}.md` }))
}

/**
 * Returns the index of the reference, and its pages by their paths below docs/. The index has the
 * anchor of every operation and schema, so that links without a topic lead to its entry.
 *
 * @param {Node} api
 */
export function reference(api) {
  const index = ['# HTTP reference', 'Every node serves the source of these pages at `/openapi.yaml`.', api.info.description]
  /** @type {Map<string, string>} */
  const pages = new Map()
  const used = new Set()
  // Two topics can have an operation with the same title.
  const anchor = (/** @type {string} */ id) => {
    const unique = used.has(id) ? `${id}-1` : id
    used.add(unique)
    return unique
  }
  for (const { name, description, title, file } of topics(api)) {
    const entries = name === 'schemas' ? schemaEntries(api) : operationEntries(api, name)
    const blocks = entries.flatMap((entry) => [`## ${entry.title} {#${entry.id}}`, ...entry.blocks])
    pages.set(file, markdown([`# HTTP reference: ${title}`, description, ...blocks], '..'))
    index.push(`## ${title} {#${name}}`, list(entries.map((entry) => `[${entry.title}](${file}#${entry.id}){#${anchor(entry.id)}} ${entry.route}`)))
  }
  return { index: markdown(index, '.'), pages }
}

/** Joins blocks, and links the pages that they name. @param {string[]} blocks @param {string} docs the path to docs/ */
function markdown(blocks, docs) {
  return blocks.filter(Boolean).join('\n\n').replace(/\bdocs\/([\w/-]+\.md)(#[\w-]+)?/g, `[$1](${docs}/$1$2)`)
}

/** @param {Node} api @param {string} tag */
function operationEntries(api, tag) {
  return Object.entries(api.paths).flatMap(([route, item]) => METHODS.filter((method) => item[method]?.tags.includes(tag)).map((method) => {
    const title = item[method].summary
    return { title, id: slugify(title), route: `\`${method.toUpperCase()} ${route}\``, blocks: operationBlocks(api, route, method) }
  }))
}

/** @param {Node} api */
function schemaEntries(api) {
  return Object.entries(api.components.schemas)
    .map(([name, schema]) => ({ title: name, id: `schema-${name.toLowerCase()}`, route: '', blocks: [list([schemaItem('Type', schema)])] }))
}

/** @param {Node} api @param {string} route @param {string} method @returns {string[]} */
function operationBlocks(api, route, method) {
  const resolve = (/** @type {Node} */ node) => {
    if (!node.$ref) return node
    const [kind, name] = node.$ref.split('/').slice(-2)
    return api.components[kind][name]
  }
  const operation = api.paths[route][method]
  const role = operation['x-tally-role']
  const parameters = [...api.paths[route].parameters ?? [], ...operation.parameters ?? []].map(resolve)
    .map((p) => schemaItem(`\`${p.name}\` (${p.in}${p.required ? ', required' : ''})`, p.schema, p.description))
  const body = operation.requestBody && resolve(operation.requestBody)
  const responses = Object.entries(operation.responses).map(([status, node]) => {
    const { description, content, 'x-tally-other-content': otherContent, headers = {} } = resolve(node)
    const names = Object.keys(headers).map((name) => `\`${name}\``).join(', ')
    return nested(`${status}: ${oneLine(description)}`, [...contentItems({ ...content, ...otherContent }), ...names ? [`Headers: ${names}`] : []])
  })
  return [
    `\`${method.toUpperCase()} ${route}\`${role ? ` (role: ${role})` : ''}`,
    operation.description,
    ...parameters.length ? ['**Parameters**', list(parameters)] : [],
    ...body ? [body.required ? '**Body**' : '**Body** (optional)', body.description, list(contentItems(body.content))] : [],
    '**Responses**',
    list(responses),
  ]
}

/** @param {Node} content schemas by media type */
function contentItems(content = {}) {
  return Object.entries(content).map(([type, { schema }]) => schemaItem(`\`${type}\``, schema))
}

/** Returns a list item for a schema, with its parts nested. @param {string} label @param {Node} schema @returns {string} */
function schemaItem(label, schema = {}, description = schema.description) {
  const name = schema.$ref?.split('/').at(-1)
  const facts = [
    name ? `[${name}](schemas.md#schema-${name.toLowerCase()})` : [schema.type ?? []].flat().join(' or '),
    ...CONSTRAINTS.filter((key) => key in schema).map((key) => `${key} ${[schema[key]].flat().map((value) => `\`${value}\``).join(' ')}`),
  ].filter(Boolean).join(', ')

  const parts = Object.entries(schema.properties ?? {})
    .map(([field, part]) => schemaItem(`\`${field}\`${schema.required?.includes(field) ? ' (required)' : ''}`, part))
  if (schema.required && !schema.properties) parts.push(`requires \`${schema.required.join(', ')}\``)
  if (schema.items) parts.push(schemaItem('each item', schema.items))
  if (typeof schema.additionalProperties === 'object') parts.push(schemaItem('each value', schema.additionalProperties))
  for (const part of schema.allOf ?? []) parts.push(schemaItem('includes', part))
  for (const [i, part] of (schema.oneOf ?? schema.anyOf ?? []).entries()) parts.push(schemaItem(i === 0 ? 'either' : 'or', part))
  return nested(`${label}: ${[facts, oneLine(description)].filter(Boolean).join('. ')}`, parts)
}

const oneLine = (text = '') => text.trim().replaceAll('\n', ' ')
const list = (/** @type {string[]} */ items) => items.map((item) => `- ${item.replaceAll('\n', '\n  ')}`).join('\n')
const nested = (/** @type {string} */ line, /** @type {string[]} */ items) => `${line}\n${list(items)}`.trimEnd()
