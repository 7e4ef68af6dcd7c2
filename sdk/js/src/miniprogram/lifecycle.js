// Reports the app's lifecycle as the events of a page.

import { Emitter } from '../emitter.js'
import { host } from './host.js'

const events = new Emitter((error) => console.error('tally:', error))
let hidden = false

host.onAppHide?.(() => {
  hidden = true
  events.emit('visibilitychange', {})
})

host.onAppShow?.(() => {
  if (!hidden) return // the app is starting
  hidden = false
  events.emit('visibilitychange', {})
  // The host takes the network from an app in the background.
  events.emit('online', {})
})

host.onNetworkStatusChange?.(({ isConnected }) => {
  if (isConnected) events.emit('online', {})
})

export function isHidden() {
  return hidden
}

/** @type {typeof import('../platform.js').onPageEvent} */
export function onPageEvent(name, listener) {
  events.on(name, listener)
  return () => events.off(name, listener)
}
