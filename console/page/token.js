/** What a token says about its holder. The page only shows it; the nodes check each call. */
export class Claims {
  #claims = {}

  /** @param {string} [token] */
  constructor(token) {
    try {
      const bytes = Uint8Array.from(atob(token.split('.')[1].replaceAll('-', '+').replaceAll('_', '/')), (letter) => letter.charCodeAt(0))
      this.#claims = Object(JSON.parse(new TextDecoder().decode(bytes)))
    } catch {
      // There is no token, or only the nodes can read it.
    }
  }

  /** @type {(verb: string) => boolean} */
  may = (verb) => !Array.isArray(this.#claims.may) || this.#claims.may.includes(verb)

  /** Who is signed in, or ''. */
  get holder() {
    const { sub, role } = this.#claims
    return sub ? `Signed in as ${sub}${role ? ` (${role})` : ''}` : ''
  }

  /** Sentences about what narrows the token. */
  get limits() {
    const { groups, may } = this.#claims
    return [
      ...(Array.isArray(groups) ? [`It is limited to the groups ${groups.join(', ')}.`] : []),
      ...(Array.isArray(may) ? [`It may only ${may.join(', ')}.`] : []),
    ]
  }
}
