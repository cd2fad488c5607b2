/** Each kind of step, by the name of its method. That name also begins its entries in the state. */

import type { StepKind } from './step.ts';
import { dedupe } from './steps/dedupe.ts';
import { expiry } from './steps/expiry.ts';
import { filter } from './steps/filter.ts';
import { from } from './steps/from.ts';
import { groupBy } from './steps/group-by.ts';
import { join } from './steps/join.ts';
import { keep } from './steps/keep.ts';
import { combineLatest } from './steps/latest.ts';
import { lookup } from './steps/lookup.ts';
import { mapAsync } from './steps/map-async.ts';
import { merge } from './steps/merge.ts';
import { operator } from './steps/operator.ts';
import { processStep } from './steps/process.ts';
import { scan } from './steps/scan.ts';
import { sliding } from './steps/sliding.ts';
import { flatMap, keyBy, map, tap } from './steps/stateless.ts';
import { to } from './steps/to.ts';
import { window } from './steps/window.ts';
import type { Stream } from './types.ts';

export type Method = Exclude<keyof Stream<unknown>, '~types'>;
/** A sliding window shares no entries with the other windows, so it is a kind of its own. The graph adds `expiry`. */
export type Kind = Method | 'from' | 'sliding' | 'operator' | 'expiry';

export const KINDS = {
  from,
  filter,
  map,
  mapAsync,
  tap,
  flatMap,
  keyBy,
  merge,
  scan,
  dedupe,
  window,
  sliding,
  groupBy,
  join,
  lookup,
  combineLatest,
  process: processStep,
  to,
  keep,
  operator,
  expiry,
} satisfies Record<Kind, StepKind>;

export function kindOf(name: Kind): StepKind {
  return KINDS[name];
}
