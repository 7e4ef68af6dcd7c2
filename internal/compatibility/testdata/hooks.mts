// This compiles only if the checkout's hooks can stand in for the release's; see program.mts.

import type * as Released from '../released/tally.react.mjs'
import * as checkout from '../dist/tally.react.mjs'
import type { Strict } from './program.mjs'

export const withAllOverloads: typeof Released = checkout
export const withStrictParameters: Strict<typeof Released> = checkout
