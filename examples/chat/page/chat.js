// Every call of the page, with the names of Tencent Cloud Chat's Web SDK.

import TIM from '../../../sdk/js/src/index.js'

const groupID = '@TGS#aRoom'
const key = 'likes'
const LOG_LINES_MAX = 20
const RETRY_MS = 1000
const CHECK_INTERVAL_MS = 5000
const CHECK_TIMEOUT_MS = 5000 // longer than an election

/** @type {(id: string) => any} */
const $ = (id) => document.getElementById(id)

let waiting = 0
let lastCall = Promise.resolve()

// Tencent's methods keep no call beyond the life of the page. So the page warns before it is left.
// Phones often skip that warning, so the next page in this tab also says what was waiting.
addEventListener('beforeunload', (event) => waiting > 0 && event.preventDefault())
const leftBehind = Number(sessionStorage.getItem('waiting'))
sessionStorage.removeItem('waiting')
if (leftBehind > 0) showProblem(`Calls that were waiting when you left, and may not have been saved: ${leftBehind}`)

await enter()

async function enter() {
  const { userID, userSig, endpoints } = await keepTrying(async () => (await fetch('sign-in', { method: 'POST', body: '{}' })).json())
  const tim = TIM.create({ SDKAppID: 0, endpoints })
  await tim.login({ userID, userSig })

  // Every window receives this event, including the one that has made the write.
  let updated = false
  tim.on(TIM.EVENT.GROUP_COUNTER_UPDATED, ({ data }) => {
    log(`GROUP_COUNTER_UPDATED: ${data.key} is ${data.value}`)
    if (data.key !== key) return
    updated = true
    $('likes').textContent = data.value
  })
  // A connection can stay silent for a while before it fails, so the page also asks the browser.
  let connected = true
  const showConnection = () => showOutage(!connected || !navigator.onLine)
  tim.on(TIM.EVENT.NET_STATE_CHANGE, ({ data }) => {
    connected = data.state === TIM.TYPES.NET_STATE_CONNECTED
    showConnection()
  })
  for (const type of ['offline', 'online']) addEventListener(type, showConnection)
  await keepTrying(() => tim.joinGroup({ groupID }))

  const get = async () => (await tim.getGroupCounters({ groupID, keyList: [key] })).data.counters[key] ?? 0
  const first = await keepTrying(get)
  showOutage(false)
  if (!updated) $('likes').textContent = first // otherwise the event may be newer

  onClick('get', get)
  onClick('set', async (value) => (await tim.setGroupCounters({ groupID, counters: { [key]: value } })).data.counters[key])
  onClick('increase', async (value) => (await tim.increaseGroupCounter({ groupID, key, value })).data.value)
  onClick('decrease', async (value) => (await tim.decreaseGroupCounter({ groupID, key, value })).data.value)
  document.querySelector('fieldset')?.removeAttribute('disabled')
  countWaiting(0)

  // If the nodes hang, NET_STATE_CHANGE comes only after several attempts have timed out. A read notices it sooner.
  for (;;) {
    await pause(CHECK_INTERVAL_MS)
    connected = await tim.getGroupCounters({ groupID, timeout: CHECK_TIMEOUT_MS }).then(() => true, (error) => error.reason === 'rate_limited')
    showConnection()
  }
}

/** @param {number} ms */
function pause(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/**
 * Repeats a step of entering the room until it succeeds. These steps change no counter.
 *
 * @template T
 * @param {() => Promise<T>} step
 */
async function keepTrying(step) {
  for (;;) {
    try {
      return await step()
    } catch (error) {
      console.error(error)
      showOutage(true)
      await pause(RETRY_MS)
    }
  }
}

/**
 * Makes one call for each click, in the order of the clicks.
 *
 * @param {string} name of the button
 * @param {(value: number) => Promise<number | bigint>} call returns the counter
 */
function onClick(name, call) {
  $(name).onclick = () => {
    if (!$('value').reportValidity()) return
    const value = $('value').valueAsNumber
    countWaiting(1)
    lastCall = lastCall
      .then(() => withinRateLimit(() => call(value)))
      .then((counter) => log(`${name}: ${key} is ${counter}`), (error) => showFailure(name, error))
      .finally(() => countWaiting(-1))
  }
}

/**
 * A call over the rate limit has changed nothing, so it is safe to make it again.
 *
 * @template T
 * @param {() => Promise<T>} call
 */
async function withinRateLimit(call) {
  for (;;) {
    try {
      return await call()
    } catch (/** @type {any} */ error) {
      if (error.reason !== 'rate_limited') throw error
      await pause(error.retryAfterMs ?? RETRY_MS)
    }
  }
}

/** @param {number} change */
function countWaiting(change) {
  waiting += change
  sessionStorage.setItem('waiting', String(waiting))
  $('status').textContent = waiting === 0 ? 'No calls are waiting.' : `Calls that are waiting: ${waiting}. Keep this page open.`
}

/** @param {boolean} unavailable */
function showOutage(unavailable) {
  $('likes').classList.toggle('old', unavailable)
  $('outage').textContent = unavailable ? 'The room cannot be reached, so the number may be old. The page keeps trying.' : ''
}

/**
 * @param {string} name
 * @param {{definite?: boolean}} error its text is for you, not for visitors
 */
function showFailure(name, error) {
  console.error(error)
  showProblem(error.definite ? `Your ${name} failed, and nothing was changed.` : `Your ${name} may not have been saved.`)
}

/** @param {string} text */
function showProblem(text) {
  $('problems').prepend(Object.assign(document.createElement('p'), { textContent: `${new Date().toLocaleTimeString()}: ${text}` }))
}

/** @param {string} text */
function log(text) {
  $('log').prepend(Object.assign(document.createElement('li'), { textContent: text }))
  $('log').children[LOG_LINES_MAX]?.remove()
}
