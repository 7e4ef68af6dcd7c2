// Each request needs a connection. Three nodes with both numbers stay below 1,024 open files.
export const REQUESTS_MAX = 256
// A queue can have so many requests even if another one has reached the cap, or if timers are faked.
export const REQUESTS_RESERVED = 64

/** Bounds the requests of all queues of a client. */
export class Cap {
  #requests = 0
  /** Node.js frees a connection a moment after its response, so an immediate request would open another. */
  #justEnded = 0

  /** @param {number} own the requests in flight of the queue that wants to start another */
  allows(own) {
    return own < REQUESTS_RESERVED || this.#requests + this.#justEnded < REQUESTS_MAX
  }

  begin() {
    this.#requests++
  }

  /** @param {() => void} freed called if the request's connection counts as free only later */
  end(freed) {
    const wereFew = this.#requests < REQUESTS_RESERVED
    this.#requests--
    if (wereFew) return
    this.#justEnded++
    setTimeout(() => {
      this.#justEnded = 0 // the timers of the others may have been fake
      freed()
    }, 0)
  }
}
