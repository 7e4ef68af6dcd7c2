// Stands in for Tencent's servers inside a page, so that Tencent's SDK opens no connection.

/** Runs in the page before its scripts. The global sentToTencent lists the SDK's requests. */
export function fakeTencentCloud() {
  /** @type {{command: string, body: any}[]} */
  const sentToTencent = []
  const now = Math.floor(Date.now() / 1000)
  const PurchaseBits = (2 ** 15).toString(2) // the application has paid for counters
  /** @type {Record<string, (body: any) => object>} other commands succeed without data */
  const answers = {
    wslogin: () => ({ A2Key: 'key', TinyId: '1', HelloInterval: 120, InstId: 1, TimeStamp: now, PurchaseBits }),
    fetch_imsdk_purchase_bitsv2: () => ({ PurchaseBits }),
    getmsg: () => ({ SyncFlag: 2, MsgList: [], EventArray: [] }),
    black_list_get: () => ({ StartIndex: 0 }),
    page_get: () => ({ CompleteFlag: 1, SessionItem: [] }),
    apply_join_group: () => ({ JoinedStatus: 'JoinedSuccess' }),
    get_group_self_member_info: ({ GroupIdList: [GroupId] }) => ({
      GroupInfo: [{ GroupId, ErrorCode: 0, Type: 'ChatRoom', MemberList: [{ Role: 'Member', MsgFlag: 'AcceptAndNotify' }] }],
    }),
    get_group_counter: () => ({ GroupCounter: [] }),
    update_group_counter: ({ GroupCounter }) => ({ GroupCounter }),
    send_group_msg: () => ({ MsgTime: now, MsgSeq: 1 }),
  }

  class FakeSocket {
    onopen = () => {}
    /** @type {(event: {data: ArrayBuffer}) => void} */
    onmessage = () => {}

    constructor() {
      setTimeout(() => this.onopen())
    }

    /** @param {ArrayBuffer} frame */
    send(frame) {
      const { head, body } = JSON.parse(new TextDecoder().decode(frame))
      const command = head.servcmd.split('.').at(-1)
      sentToTencent.push({ command, body })
      const answer = { head, body: { ActionStatus: 'OK', ErrorCode: 0, ...answers[command]?.(body) } }
      setTimeout(() => this.onmessage({ data: new TextEncoder().encode(JSON.stringify(answer)).buffer }))
    }

    close() {}
  }

  Object.assign(globalThis, {
    sentToTencent,
    Worker: undefined, // a worker would have the real WebSocket
    WebSocket: new Proxy(WebSocket, {
      construct: (Real, [url, protocols]) => (new URL(url).hostname === '127.0.0.1' ? new Real(url, protocols) : new FakeSocket()),
    }),
  })
  XMLHttpRequest.prototype.send = () => {} // for its statistics and error texts
}
