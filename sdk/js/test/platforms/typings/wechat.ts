// Compiles only if WeChat has each function and option that the adapter uses.

import type { Host, RequestOptions } from '../../../src/miniprogram/host.js'

declare global {
  const uni: undefined
}
declare const options: RequestOptions
declare const name: keyof RequestOptions

wx satisfies Required<Host>
options satisfies WechatMiniprogram.RequestOption
name satisfies keyof WechatMiniprogram.RequestOption
