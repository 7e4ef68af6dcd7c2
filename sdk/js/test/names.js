import assert from 'node:assert/strict'

/**
 * Checks the names that programs and consoles see in a build.
 *
 * @param {any} sdk
 */
export function assertNames({ TallyError, connect, create }) {
  const { constructor } = connect('https://tally.invalid')
  const named = [TallyError, new TallyError('timeout', ''), constructor, Object.getPrototypeOf(constructor), connect, create]
  assert.deepEqual(named.map(({ name }) => name), ['TallyError', 'TallyError', 'Chat', 'Client', 'connect', 'create'])
}
