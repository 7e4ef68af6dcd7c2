// The part of runtime.js for Cloudflare Workers. There, a promise, timer or connection ends without
// notice when the incoming request that has started it ends, so no request may wait for the work of
// another. The parts of a client share plain data, such as the token, with all code, but share work
// only with code of the same owner.

/** Reports whether the client runs in Cloudflare Workers. */
export function inWorkers() {
  return globalThis.navigator?.userAgent === 'Cloudflare-Workers'
}

const PROGRAM = {}
/** @type {object | undefined} */
let running

/**
 * Returns the owner of the work that the running code starts. That is the whole program, except in
 * Workers. They do not say which request runs, so there an owner lasts only until the code awaits.
 *
 * @returns {object} only its identity has a meaning
 */
export function currentOwner() {
  if (!inWorkers()) return PROGRAM
  if (!running) void Promise.resolve().then(() => (running = undefined))
  return (running ??= {})
}

/**
 * @template Work
 * @typedef {Iterable<Work> & {add: (work: Work) => unknown, delete: (work: Work) => boolean}} WorkSet
 */

/**
 * Returns a set for work in progress, which removes itself when it ends. The work of a request that
 * has ended never does, so in Workers the set leaves it to the garbage collector.
 *
 * @template {object} Work
 * @returns {WorkSet<Work>}
 */
export function newWorkSet() {
  /** @typedef {{deref: () => Work | undefined}} Ref */
  /** @type {(new (work: Work) => Ref) | undefined} */
  const WeakRef = Reflect.get(globalThis, 'WeakRef')
  if (!inWorkers() || !WeakRef) return new Set()
  /** @type {Set<Ref>} */
  const members = new Set()
  /** @type {WeakMap<Work, Ref>} */
  const refs = new WeakMap()
  let sweepSize = 0
  return {
    add(work) {
      const ref = new WeakRef(work)
      refs.set(work, ref)
      members.add(ref)
      if (members.size < sweepSize) return
      for (const member of members) if (!member.deref()) members.delete(member)
      sweepSize = 2 * members.size
    },
    delete(work) {
      const ref = refs.get(work)
      return ref !== undefined && members.delete(ref)
    },
    *[Symbol.iterator]() {
      for (const member of members) {
        const work = member.deref()
        if (work) yield work
      }
    },
  }
}
