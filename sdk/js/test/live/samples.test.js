// Makes each call in the shapes that programs for Tencent Cloud Chat use, with a real cluster.

import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { TIM, TencentCloudChat } from '../../src/index.js'
import { until } from '../fakenode.js'
import { Cluster, missingForCluster, skipFor } from './cluster.js'

describe('programs for Tencent Cloud Chat', skipFor(missingForCluster()), () => {
  /** @type {Cluster} */
  let cluster
  before(async () => void (cluster = await Cluster.start()))
  after(() => cluster?.end())

  for (const [groupID, sdk] of /** @type {const} */ ([['TIM', TIM], ['TencentCloudChat', TencentCloudChat]])) {
    test(`each call, made by ${groupID}`, async (t) => {
      const chat = sdk.create({ SDKAppID: 0, endpoints: cluster.endpoints })
      t.after(() => chat.destroy())
      assert.deepEqual((await chat.setGroupCounters({ groupID, counters: { likes: 8, views: 0 } })).data.counters, { likes: 8, views: 0 })
      assert.deepEqual((await chat.increaseGroupCounter({ groupID, key: 'likes', value: 2 })).data, { groupID, key: 'likes', value: 10, counters: { likes: 10 } })
      assert.deepEqual((await chat.decreaseGroupCounter({ groupID, key: 'likes', value: 4 })).data, { groupID, key: 'likes', value: 6, counters: { likes: 6 } })
      assert.deepEqual((await chat.getGroupCounters({ groupID, keyList: ['likes'] })).data.counters, { likes: 6 })
      assert.deepEqual((await chat.getGroupCounters({ groupID })).data.counters, { likes: 6, views: 0 })
      assert.deepEqual((await chat.getGroupCounter({ groupID })).data.counters, { likes: 6, views: 0 })
    })
  }

  test('the notification', async (t) => {
    const tim = TIM.create({ SDKAppID: 0, endpoints: cluster.endpoints })
    t.after(() => tim.destroy())
    /** @type {unknown[]} */
    const heard = []
    tim.on(TIM.EVENT.GROUP_COUNTER_UPDATED, (event) => void heard.push(event))
    await tim.setGroupCounters({ groupID: 'room', counters: { likes: 1, views: 2 } })
    await tim.increaseGroupCounter({ groupID: 'room', key: 'likes', value: 2 })
    await until(() => heard.length === 3)
    const event = (/** @type {string} */ key, /** @type {number} */ value) => ({ name: 'onGroupCounterUpdated', data: { groupID: 'room', key, value } })
    assert.deepEqual(heard, [event('likes', 1), event('views', 2), event('likes', 3)])
  })
})
