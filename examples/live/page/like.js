// The user's like. A click shows at once, before the cluster has it.

// After a saved click, the live query gets this long to bring it. Then its value is shown again,
// even if that differs, because another tab may have changed the like.
const CATCH_UP_MS = 3000

export class Like {
  #saved = { liked: false, count: 0 }
  /** @type {{liked: boolean, ended: boolean} | undefined} the last click, while it is shown */
  #click
  #send
  #show

  /**
   * @param {(liked: boolean) => Promise<unknown>} send
   * @param {(liked: boolean, count: number) => void} show
   */
  constructor(send, show) {
    this.#send = send
    this.#show = show
  }

  /** @param {{value: number | bigint, counter: number | bigint}} contribution from the live query */
  update({ value, counter }) {
    this.#saved = { liked: value > 0, count: Number(counter) }
    if (this.#click?.ended && this.#click.liked === this.#saved.liked) this.#click = undefined
    this.#draw()
  }

  async toggle() {
    const click = { liked: !(this.#click ?? this.#saved).liked, ended: false }
    this.#click = click
    this.#draw()
    try {
      await this.#send(click.liked)
      setTimeout(() => this.#forget(click), CATCH_UP_MS)
    } catch (/** @type {any} */ error) {
      if (error.definite === false) return // the client has stored the click, and sends it later
      this.#forget(click)
      throw error
    } finally {
      click.ended = true
    }
  }

  /** @param {object} click */
  #forget(click) {
    if (this.#click !== click) return
    this.#click = undefined
    this.#draw()
  }

  #draw() {
    const { liked } = this.#click ?? this.#saved
    this.#show(liked, this.#saved.count + Number(liked) - Number(this.#saved.liked))
  }
}
