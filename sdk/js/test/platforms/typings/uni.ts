// Compiles only if uni-app has each function and option that the adapter uses.

import type { Host, RequestOptions } from '../../../src/miniprogram/host.js'

declare global {
  const wx: undefined
}
declare const options: RequestOptions
declare const name: Exclude<keyof RequestOptions, 'redirect'>

uni satisfies Required<Host>
options satisfies UniNamespace.RequestOptions
name satisfies keyof UniNamespace.RequestOptions
