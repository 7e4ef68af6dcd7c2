/** One timer for the earliest of many deadlines. */
export class Alarm {
  #atMs = Infinity
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer

  /** @type {(ms: number, run: () => void) => void} does nothing if an earlier run is planned */
  runWithin(ms, run) {
    const atMs = Date.now() + ms
    if (atMs >= this.#atMs) return
    this.stop()
    this.#atMs = atMs
    this.#timer = setTimeout(() => {
      this.stop()
      run()
    }, ms)
  }

  stop() {
    clearTimeout(this.#timer)
    this.#atMs = Infinity
  }
}
