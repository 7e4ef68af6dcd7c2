// The constants that programs see: those of names.js, and others of Tencent's SDK. /tally.js leaves this file out.

import * as used from './names.js'

export const EVENT = Object.freeze({
  ...used.EVENT,

  // These never fire. They exist so that a page written for Tencent's SDK can keep its handlers.
  ALL_RECEIVE_MESSAGE_OPT_UPDATED: 'onAllReceiveMessageOptUpdated',
  BLACKLIST_UPDATED: 'blacklistUpdated',
  CONVERSATION_GROUP_LIST_UPDATED: 'onConversationGroupListUpdated',
  CONVERSATION_IN_GROUP_UPDATED: 'onConversationInGroupUpdated',
  CONVERSATION_LIST_UPDATED: 'onConversationListUpdated',
  ERROR: 'error',
  FRIEND_APPLICATION_LIST_UPDATED: 'onFriendApplicationListUpdated',
  FRIEND_GROUP_LIST_UPDATED: 'onFriendGroupListUpdated',
  FRIEND_LIST_UPDATED: 'onFriendListUpdated',
  GROUP_ATTRIBUTES_UPDATED: 'groupAttributesUpdated',
  GROUP_LIST_UPDATED: 'onGroupListUpdated',
  MESSAGE_EXTENSIONS_DELETED: 'onMessageExtensionsDeleted',
  MESSAGE_EXTENSIONS_UPDATED: 'onMessageExtensionsUpdated',
  MESSAGE_MODIFIED: 'onMessageModified',
  MESSAGE_REACTIONS_UPDATED: 'onMessageReactionsUpdated',
  MESSAGE_READ_BY_PEER: 'onMessageReadByPeer',
  MESSAGE_READ_RECEIPT_RECEIVED: 'onMessageReadReceiptReceived',
  MESSAGE_RECEIVED: 'onMessageReceived',
  MESSAGE_REVOKED: 'onMessageRevoked',
  MUTUAL_FOLLOWERS_LIST_UPDATED: 'onMutualFollowersListUpdated',
  MY_FOLLOWERS_LIST_UPDATED: 'onMyFollowersListUpdated',
  MY_FOLLOWING_LIST_UPDATED: 'onMyFollowingListUpdated',
  PINNED_GROUP_MESSAGE_UPDATED: 'onPinnedGroupMessageUpdated',
  PROFILE_UPDATED: 'onProfileUpdated',
  ROOM_CUSTOM_DATA_RECEIVED: 'onRoomCustomDataReceived',
  SERVER_CONFIG_UPDATED: 'onServerConfigUpdated',
  TOPIC_CREATED: 'onTopicCreated',
  TOPIC_DELETED: 'onTopicDeleted',
  TOPIC_UPDATED: 'onTopicUpdated',
  TOTAL_UNREAD_MESSAGE_COUNT_UPDATED: 'onTotalUnreadMessageCountUpdated',
  USER_STATUS_UPDATED: 'onUserStatusUpdated',
})

export const TYPES = Object.freeze({
  ...used.TYPES,

  // Tally neither reads nor returns these. Pages pass them to joinGroup, or compare results with them.
  GRP_WORK: 'Private',
  GRP_PUBLIC: 'Public',
  GRP_MEETING: 'ChatRoom',
  GRP_AVCHATROOM: 'AVChatRoom',
  GRP_COMMUNITY: 'Community',
  KICKED_OUT_MULT_ACCOUNT: 'multipleAccount',
  KICKED_OUT_MULT_DEVICE: 'multipleDevice',
  KICKED_OUT_REST_API: 'REST_API_Kick',
  JOIN_STATUS_WAIT_APPROVAL: 'WaitAdminApproval',
  NET_STATE_CONNECTING: 'connecting',
})
