// The Go client replays the same file. overload.test.js has the scenarios that justify the rules.

import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { test } from 'node:test'
import { Limit, holdMs } from '../src/batching/limit.js'

const file = JSON.parse(await readFile(new URL('../../../client/internal/flow/testdata/limit.json', import.meta.url), 'utf8'))

for (const [name, steps] of Object.entries(file.cases)) {
  test(name, (t) => {
    let nowMs = 0
    t.mock.method(Date, 'now', () => nowMs)
    const limit = new Limit()
    for (const step of steps) {
      nowMs += step.afterMs
      limit.record(step, step.load)
      assert.deepEqual([limit.calls, limit.isHard, limit.neededMs(file.timeoutMs)], [step.limit, step.hard, step.neededMs])
    }
  })
}

test('a soft limit holds a call as long as in Go', () => {
  for (const hold of file.holds) assert.equal(holdMs(hold.timeoutMs, hold.attemptMs), hold.holdMs)
})
