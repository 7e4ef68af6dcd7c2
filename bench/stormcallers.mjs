// The Node.js service of the benchmark "storm", like stormcallers.go. It runs in the project's root.

import { readdirSync } from 'node:fs'
import process from 'node:process'
import { setInterval } from 'node:timers'
import { pathToFileURL } from 'node:url'

const { connect } = await import(pathToFileURL('sdk/js/src/index.js').href)
const [callers, group, ...urls] = process.argv.slice(1)

// A client begins at a random endpoint. This one must call the leader, which is the first.
const { random } = Math
Math.random = () => 0
const tally = connect(urls)
Math.random = random
tally.setLogLevel(4)

let calls = 0
const report = { done: 0, failed: 0, slowestMs: 0, files: 0 }

async function callUntilInputEnds() {
  while (!process.stdin.readableEnded) {
    const beganMs = Date.now()
    await tally.increase(group, 'n').then(() => report.done++, () => report.failed++)
    report.slowestMs = Math.max(report.slowestMs, Date.now() - beganMs)
    if (++calls === 3 * Number(callers)) {
      report.slowestMs = 0 // the start of the process does not count
      process.stdout.write('warm\n')
    }
  }
}

// At the limit of open files, this throws and fails the benchmark.
setInterval(() => {
  report.files = Math.max(report.files, readdirSync('/dev/fd').length)
}, 50)

process.stdin.resume()
await Promise.all(Array.from({ length: Number(callers) }, callUntilInputEnds))
process.stdout.write(`${JSON.stringify(report)}\n`, () => process.exit())
