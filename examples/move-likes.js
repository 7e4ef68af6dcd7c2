// Moves a guest's likes to their account: docs/using/recipes.md.

/**
 * Yields each group whose like was moved. If the move is interrupted, run it again.
 *
 * @param {import('../sdk/js/types/index.d.ts').Chat} service a client with the role service
 * @param {string} url the address of a node
 * @param {string} guestToken
 * @param {string} account
 */
export async function* moveLikes(service, url, guestToken, account) {
  // The node verifies the token, and names its guest.
  const response = await fetch(`${url}/v1/guests`, { method: 'POST', headers: { Authorization: `Bearer ${guestToken}` } })
  if (!response.ok) throw new Error(await response.text())
  const { user: guest } = await response.json()

  for await (const { group, key } of service.contributionsOf(guest)) {
    if (key !== 'likes') continue
    await service.batch([
      { op: 'contribute', group, key, user: account },
      { op: 'withdraw', group, key, user: guest },
    ])
    yield group
  }
}
