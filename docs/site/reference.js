// Renders the OpenAPI description as Markdown, so that the site's search and theme cover it.

/** @typedef {Record<string, any>} Node an object of the description */

const METHODS = ['get', 'put', 'post', 'patch', 'delete']
const CONSTRAINTS = ['const', 'enum', 'default', 'format', 'minimum', 'maximum', 'minLength', 'maxLength', 'minItems', 'maxItems',
  'minProperties', 'maxProperties', 'pattern']

/** @param {Node} api */
export function reference(api) {
  const blocks = ['# HTTP reference', 'Every node serves the source of this page at `/openapi.yaml`.', api.info.description]
  for (const tag of api.tags) {
    blocks.push(`## ${tag.name}`, tag.description)
    for (const [route, item] of Object.entries(api.paths)) {
      for (const method of METHODS.filter((name) => item[name]?.tags.includes(tag.name))) {
        blocks.push(...operationBlocks(api, route, method))
      }
    }
  }
  blocks.push('## Schemas')
  for (const [name, schema] of Object.entries(api.components.schemas)) {
    blocks.push(`### ${name} {#schema-${name.toLowerCase()}}`, list([schemaItem('Type', schema)]))
  }
  return blocks.filter(Boolean).join('\n\n').replace(/\bdocs\/([\w/-]+\.md)(#[\w-]+)?/g, '[$1]($1$2)')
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
    const { description, content, headers = {} } = resolve(node)
    const names = Object.keys(headers).map((name) => `\`${name}\``).join(', ')
    return nested(`${status}: ${oneLine(description)}`, [...contentItems(content), ...names ? [`Headers: ${names}`] : []])
  })
  return [
    `### ${operation.summary}`,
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
    name ? `[${name}](#schema-${name.toLowerCase()})` : [schema.type ?? []].flat().join(' or '),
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
