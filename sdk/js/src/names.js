// Constants of the original SDK with their values. Only GROUP_COUNTER_DELETED and USER_CHANGED are new.

export const EVENT = Object.freeze({
  GROUP_COUNTER_UPDATED: 'onGroupCounterUpdated',
  GROUP_COUNTER_DELETED: 'onGroupCounterDeleted',
  SDK_READY: 'sdkStateReady',
  SDK_NOT_READY: 'sdkStateNotReady',
  SDK_DESTROY: 'sdkDestroy',
  KICKED_OUT: 'kickedOut',
  NET_STATE_CHANGE: 'netStateChange',
  USER_CHANGED: 'userChanged',
})

export const TYPES = Object.freeze({
  JOIN_STATUS_SUCCESS: 'JoinedSuccess',
  JOIN_STATUS_ALREADY_IN_GROUP: 'AlreadyInGroup',
  KICKED_OUT_USERSIG_EXPIRED: 'userSigExpired',
  NET_STATE_CONNECTED: 'connected',
  NET_STATE_DISCONNECTED: 'disconnected',
})

/** Marks the options of a click in a hook, so that it joins the queue even outside a page. The hooks are another bundle. */
export const CLICK = Symbol.for('tally.click')
/** The method of a client with which the hooks write to its log. */
export const WARN = Symbol.for('tally.warn')
