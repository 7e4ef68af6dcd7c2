// The Node.js service of "scripts/bench.sh surge". The Go package offer describes what it reads and
// prints. Its arguments are the client's module and an offer.Callers.

import { once } from 'node:events'
import { performance } from 'node:perf_hooks'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'

const SLOT_MS = 100
const TIMEOUT_MS = 2000
const LATE_MAX_MS = 500
const GROUPS = 200
const REFUSED = 1
const UNKNOWN = 2

/** @type {typeof import('../../../sdk/js/src/index.js')} */
const { connect } = await import(pathToFileURL(process.argv[2]).href)
/** @type {{Addrs: string[]}} */
const callers = JSON.parse(process.argv[3])
const tally = connect(callers.Addrs.map((addr) => `http://${addr}`))
tally.setLogLevel(4)

const input = createInterface({ input: process.stdin })
input.on('close', () => process.exit())
process.stdout.write('"ready"\n')
/** @type {{Due: number[], Callers: number, From: number, To: number}} */
const plan = JSON.parse((await once(input, 'line'))[0])

const startMs = performance.now()
const endMs = plan.Due.length * SLOT_MS
const slots = plan.Due.map(() => ({ Offered: 0, Done: 0, Refused: 0, Prompt: 0, Answered: 0 }))
/** @type {number[]} */
const latenciesMs = []
/** @type {Record<number, string>} */
const examples = {}
let calls = 0
let ended = 0

const nowMs = () => performance.now() - startMs
/** @param {number} ms */
const slotOf = (ms) => Math.floor(ms / SLOT_MS)

/** @param {number} dueMs */
async function record(dueMs) {
  const slot = slots[slotOf(dueMs)]
  slot.Offered++
  calls++
  try {
    await tally.increase(`group${calls % GROUPS}`, 'likes', { timeout: TIMEOUT_MS })
    addSuccess(dueMs, nowMs())
  } catch (error) {
    const { reason, message } = /** @type {{reason?: string, message: string}} */ (error)
    const isUnknown = reason === 'outcome_unknown' || reason === 'internal'
    if (!isUnknown) slot.Refused++
    examples[isUnknown ? UNKNOWN : REFUSED] ??= message
  }
  ended++
}

/**
 * @param {number} dueMs
 * @param {number} answeredMs
 */
function addSuccess(dueMs, answeredMs) {
  const first = slotOf(dueMs)
  slots[first].Done++
  if (answeredMs - dueMs <= TIMEOUT_MS) slots[first].Prompt++
  if (answeredMs < endMs) slots[slotOf(answeredMs)].Answered++
  if (plan.From <= first && first < plan.To) latenciesMs.push(answeredMs - dueMs)
}

async function callInClosedLoop() {
  for (let dueMs = nowMs(); dueMs < endMs; dueMs = nowMs()) await record(dueMs)
}

async function pace() {
  let wokeMs = 0 // only a sleep advances it, so that responses are read even if calls are late
  for (const [slot, count] of plan.Due.entries()) {
    for (let i = 0; i < count; i++) {
      const dueMs = (slot + i / count) * SLOT_MS
      while (wokeMs < dueMs) {
        await sleep(1)
        wokeMs = nowMs()
      }
      if (nowMs() - dueMs <= LATE_MAX_MS) void record(dueMs)
    }
  }
}

await Promise.all([pace(), ...Array.from({ length: plan.Callers }, callInClosedLoop)])
while (ended < calls && nowMs() < endMs + TIMEOUT_MS + LATE_MAX_MS) await sleep(10)

const sortedMs = Float64Array.from(latenciesMs).sort()
/** @param {number} share */
const quantileNs = (share) => Math.round((sortedMs[Math.floor(sortedMs.length * share)] ?? 0) * 1e6)
const result = { Slots: slots, P50: quantileNs(0.5), P99: quantileNs(0.99), Examples: examples }
process.stdout.write(`${JSON.stringify(result)}\n`)
