// A live room, written for Tencent's SDK. room.test.js runs it with that SDK, and then with Tally's.
/* global TencentCloudChat */

const { EVENT, TYPES } = TencentCloudChat
const { SDKAppID, userID, userSig } = await (await fetch('/session')).json()
const groupID = '@TGS#aRoom'

/** @type {(id: string, value: unknown) => void} */
const show = (id, value) => document.getElementById(id)?.append(`${value} `)
/** @type {(error: {code: number, message: string}) => void} */
const showError = ({ code, message }) => show('problems', `${code}: ${message}`)

const chat = TencentCloudChat.create({ SDKAppID })
chat.setLogLevel(1)
chat.on(EVENT.ERROR, ({ data }) => showError(data))
chat.on(EVENT.KICKED_OUT, ({ data }) => show('problems', data.type))
chat.on(EVENT.MESSAGE_RECEIVED, ({ data }) => console.log(data))
chat.on(EVENT.GROUP_COUNTER_UPDATED, ({ data }) => show(data.key, data.value))
chat.on(EVENT.SDK_READY, () => enter().catch(showError))
await chat.login({ userID, userSig })

async function enter() {
  const joined = await chat.joinGroup({ groupID, type: TYPES.GRP_AVCHATROOM })
  if (joined.data.status === TYPES.JOIN_STATUS_WAIT_APPROVAL) return
  const { data } = await chat.getGroupCounters({ groupID, keyList: ['likes'] })
  show('likes', data.counters.likes ?? 0)

  const button = document.getElementsByTagName('button')[0]
  button.onclick = () => chat.increaseGroupCounter({ groupID, key: 'likes', value: 1 })
    .then(() => show('taps', 'ok'), showError)
  button.disabled = false
}
