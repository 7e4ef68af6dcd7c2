// Draws the page. Names become text, never HTML.

import { ANSWERS, GIFTS, STREAMS } from './catalog.js'
import * as notices from './notices.js'

/**
 * @typedef {import('../../../sdk/js/types/index.d.ts').ContributorsPage} ContributorsPage
 * @typedef {import('../../../sdk/js/types/index.d.ts').RankingPage} RankingPage
 * @typedef {import('../../../sdk/js/types/index.d.ts').ShownContribution} ShownContribution
 */

const RETRY_MS = 1000
const HEARTS_MAX = 12

/** @type {(selector: string, within?: ParentNode) => HTMLElement} */
const $ = (selector, within = document) => /** @type {HTMLElement} */ (within.querySelector(selector))
/** @type {(value?: number | bigint) => string} */
const format = (value = 0) => value.toLocaleString('en')
/** @type {(name: string) => string} */
const colourOf = (name) => `hsl(${[...name].reduce((hash, letter) => (hash * 31 + letter.charCodeAt(0)) % 360, 7)} 55% 42%)`

/**
 * Copies a template, and fills its elements with texts.
 *
 * @param {string} template
 * @param {Record<string, string>} [texts] by selector
 */
function make(template, texts = {}) {
  const made = /** @type {HTMLElement} */ (/** @type {HTMLTemplateElement} */ ($(`#${template}`)).content.children[0].cloneNode(true))
  for (const [selector, text] of Object.entries(texts)) $(selector, made).textContent = text
  return made
}

const answers = new Map([...ANSWERS].map(([key, text]) => [key, make('answer', { span: text })]))
$('#poll').append(...answers.values())
const gifts = new Map([...GIFTS].map(([name, coins]) => [name, make('gift', { span: name, small: format(coins) })]))
for (const [name, button] of gifts) $('use', button).setAttribute('href', `#${name.toLowerCase()}`)
$('#gifts').append(...gifts.values())
const streams = new Map([...STREAMS].map(([id, title]) => [id, make('stream', { span: title })]))
for (const [id, row] of streams) {
  $('a', row).setAttribute('href', `?${new URLSearchParams({ stream: id })}`)
  $('svg', row).dataset.scene = id
}
$('#bars').append(...Array.from({ length: 60 }, () => document.createElement('i')))

let user = ''
/** @type {number | undefined} */
let hearts
/** @type {boolean | undefined} whether the stream takes likes, hearts, votes and gifts; undefined until its counters have arrived */
let open
/** @type {Map<string, ShownContribution>} by answer */
const votes = new Map()
/** @type {ShownContribution | undefined} */
let lastLike

/**
 * Asks for a name until the backend accepts one. A tab remembers its name, and keeps it while the
 * backend is unavailable.
 *
 * @template T
 * @param {(name: string) => Promise<T>} call
 * @returns {Promise<T>}
 */
export async function signIn(call) {
  const dialog = /** @type {HTMLDialogElement} */ ($('dialog'))
  for (let name = sessionStorage.getItem('name'); ;) {
    if (!name) {
      dialog.showModal()
      await new Promise((resolve) => dialog.addEventListener('close', resolve, { once: true }))
      name = /** @type {HTMLInputElement} */ ($('input')).value.trim()
    }
    try {
      const session = await call(name)
      sessionStorage.setItem('name', (user = name))
      showOutage(false)
      $('#me').replaceChildren(avatar(name), name)
      return session
    } catch (error) {
      $('[role=alert]', dialog).textContent = notices.explain(error, '')
      if (error instanceof notices.InputError) {
        name = null
      } else {
        showOutage(true)
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
      }
    }
  }
}

/** @param {string} name */
function avatar(name) {
  const made = make('avatar')
  made.textContent = [...name][0].toUpperCase()
  made.style.background = colourOf(name)
  return made
}

/** @param {string} id */
export function showStream(id) {
  document.title = $('h1').textContent = STREAMS.get(id) ?? ''
  $('#player > svg').dataset.scene = id
}

/** @param {boolean} isOpen */
function showOpen(isOpen) {
  if (open === isOpen) return
  open = isOpen
  $('#ended').textContent = open ? '' : 'This stream has ended.'
  $('main').classList.toggle('ended', !open)
  enableButtons()
}

/** Shows an ended stream without numbers, because its counters are gone, and 0 would be wrong. */
export function showExpired() {
  showOpen(false)
  $('main').classList.add('expired')
}

/** A like or a vote also needs the user's earlier one to be known. */
function enableButtons() {
  $('#like').toggleAttribute('disabled', !open || lastLike?.counter === undefined)
  for (const [key, button] of answers) button.toggleAttribute('disabled', !open || votes.get(key)?.counter === undefined)
  for (const button of [$('#love'), ...gifts.values()]) button.toggleAttribute('disabled', !open)
}

function floatHeart() {
  if ($('#floating-hearts').children.length >= HEARTS_MAX) return
  const heart = make('floating')
  heart.style.setProperty('--drift', `${Math.round(70 * Math.random() - 50)}px`)
  $('#floating-hearts').append(heart)
  setTimeout(() => heart.remove(), 3000)
}

/** @param {Record<string, number | bigint>} counters */
export function showCounters(counters) {
  showOpen(counters.open > 0)
  $('main').classList.remove('expired')
  $('#viewers').textContent = format(counters.viewers)
  $('#coins').textContent = format(counters.gifts)
  $('#hearts').textContent = format(counters.hearts)
  if (hearts !== undefined && counters.hearts > hearts) floatHeart()
  hearts = Number(counters.hearts)

  const total = [...ANSWERS.keys()].reduce((sum, key) => sum + Number(counters[key] ?? 0), 0)
  $('#votes').textContent = `${format(total)} ${total === 1 ? 'vote' : 'votes'}`
  for (const [key, button] of answers) {
    const share = `${Math.round((100 * Number(counters[key] ?? 0)) / (total || 1))}%`
    $('b', button).textContent = share
    button.style.setProperty('--share', share)
  }
}

/**
 * @param {string} answer
 * @param {ShownContribution} vote
 */
export function showVote(answer, vote) {
  reportTakenBack('vote', votes.get(answer), vote)
  votes.set(answer, vote)
  for (const [key, button] of answers) {
    const { value = 0, pending } = votes.get(key) ?? {}
    button.ariaPressed = String(value > 0)
    button.ariaBusy = pending && value > 0 ? 'true' : null
  }
  enableButtons()
}

/** @param {ShownContribution} like */
export function showLike(like) {
  reportTakenBack('like', lastLike, like)
  lastLike = like
  if (like.counter === undefined) return
  $('#like').ariaPressed = String(like.value > 0)
  $('#likes').textContent = format(like.counter)
  enableButtons()
}

/**
 * While a click is pending, the client still sends it, whatever its error says.
 *
 * @param {'like' | 'vote'} subject
 * @param {ShownContribution | undefined} before
 * @param {ShownContribution} now
 */
function reportTakenBack(subject, before, { pending, error }) {
  if (!before?.pending || pending || !error) return
  notices.showBriefly(subject, error, notices.whyNotCounted(subject, error) ?? `Your ${subject} was not saved, and has been taken back. Please try again.`)
}

/** @param {number | bigint} [coins] */
export function showWallet(coins) {
  $('#wallet').textContent = `${format(coins)} coins left`
}

/** @param {boolean} unavailable */
export function showOutage(unavailable) {
  $('#outage').textContent = unavailable ? 'The numbers are not available right now. The page keeps trying.' : ''
}

/**
 * @param {ContributorsPage} top
 * @param {ContributorsPage['entries'][0] | undefined} mine
 */
export function showGivers({ entries, count }, mine) {
  $('#givers').replaceChildren(...entries.map((entry) => {
    const row = make('giver', { small: format(entry.rank), span: entry.user, b: format(entry.value) })
    $('small', row).after(avatar(entry.user))
    row.classList.toggle('mine', entry.user === user)
    return row
  }))
  $('#rank').textContent = mine ? `You are #${format(mine.rank)} of ${format(count)}, with ${format(mine.value)} coins` : 'Send a gift to get a rank'
}

/**
 * @param {RankingPage} page
 * @param {string} current
 */
export function showBusiest({ entries, sum }, current) {
  $('#everybody').textContent = `${format(sum)} watching`
  const [list, focused] = [$('#streams'), $('#streams a:focus')]
  entries.flatMap(({ group, value }) => {
    const row = streams.get(group)
    if (!row) return []
    $('b', row).textContent = format(value)
    $('a', row).ariaCurrent = String(group === current)
    return [row]
  }).forEach((row, i) => list.children[i] === row || list.insertBefore(row, list.children[i] ?? null))
  focused?.focus({ preventScroll: true }) // a row that moves loses the focus
}

/** @param {number} viewers */
export function showPeak(viewers) {
  $('#peak').textContent = `${format(viewers)} at the peak`
}

/** @param {number[]} minutes the most viewers in each, oldest first */
export function showMinutes(minutes) {
  const top = 10 * Math.ceil(Math.max(1, ...minutes) / 10)
  $('#top').textContent = format(top)
  $('#bars').querySelectorAll('i').forEach((bar, i) => {
    bar.style.height = `${(100 * minutes[i]) / top}%`
    bar.title = `${format(minutes[i])}, ${i === 59 ? 'this minute' : `${59 - i} min ago`}`
  })
}

/** @param {() => unknown} send runs for every tap */
export function onHeart(send) {
  $('#love').onclick = () => {
    floatHeart()
    send()
  }
}

/** @param {() => unknown} toggle */
export function onLike(toggle) {
  $('#like').onclick = () => {
    notices.clear('like')
    toggle()
  }
}

/**
 * @param {string} answer
 * @param {() => unknown} vote
 */
export function onVote(answer, vote) {
  answers.get(answer)?.addEventListener('click', () => {
    notices.clear('vote')
    vote()
  })
}

/** @param {(gift: string) => void} give runs for every tap, even while earlier ones are under way */
export function onGift(give) {
  for (const [name, button] of gifts) button.onclick = () => give(name)
}

/** @param {string[]} waiting the name of each gift that the backend has not answered yet */
export function showWaitingGifts(waiting) {
  for (const [name, button] of gifts) button.ariaBusy = waiting.includes(name) ? 'true' : null
  $('#sending').textContent = waiting.length === 0 ? '' : `Sending ${waiting.length} ${waiting.length === 1 ? 'gift' : 'gifts'}`
}

/** @param {unknown} error */
export function showFailedGift(error) {
  notices.showBriefly('gift', error, 'Your gift may not have been sent. Check your coins before you send it again.')
}
