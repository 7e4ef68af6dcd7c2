// This compiles only if everything that the checkout exports can stand in for the release's export:
// calls accept all that they accepted, and results have all that they had.

import type * as Released from '../released/tally.mjs'
import * as checkout from '../dist/tally.mjs'

export const withAllOverloads: typeof Released = checkout

// TypeScript lets a method accept less than the one that it replaces. This turns methods into
// functions, which must accept as much.
export type Strict<T> = T extends (...parameters: infer Parameters) => infer Result
  ? (...parameters: Parameters) => Strict<Result>
  : T extends Promise<infer Value>
    ? Promise<Strict<Value>>
    : T extends object
      ? { [Name in keyof T]: Strict<T[Name]> }
      : T

export const withStrictParameters: Strict<typeof Released> = checkout
