/** What `keep` has to say about the results of windows: that one is partial, and that an early one covers only the start of its window. */

import { type PartialResult, partialLabelOf } from '../../../core/events/notices/kept-partial.ts';
import { spanText } from '../../../core/kit/findings/finding.ts';
import type { Item } from '../item.ts';
import type { EarlierStep, StepSetup } from '../step.ts';
import { Sightings } from './sightings.ts';

type Hop = NonNullable<EarlierStep['plan']['earlyHop']>;

/** The id of a window's result has its start and its end. Other steps only add to that. */
const WINDOW_IN_ID = /@([^@/]+Z)\/([^@/]+Z)[^@]*$/;

/** By the cause of a partial result, which all values that come from it share. */
const changedAggregates = new WeakMap<Item['cause'], readonly string[]>();

export function notePartial({ cause }: Item, aggregates: readonly string[]): void {
  changedAggregates.set(cause, aggregates);
}

/** The same for the results of a sliding window and of `groupBy`, whose ids have no bounds. */
const partialTotals = new WeakMap<Item['cause'], PartialResult>();

export function notePartialTotal({ cause }: Item, result: PartialResult): void {
  partialTotals.set(cause, result);
}

/** Undefined unless the item comes from a partial result. */
export function partialLabelIn({ cause, id }: Item): string | undefined {
  const total = cause.partial === true ? partialTotals.get(cause) : undefined;
  if (total !== undefined) return partialLabelOf(total);
  const [, start, end] = (cause.partial === true && WINDOW_IN_ID.exec(id)) || [];
  if (start === undefined || end === undefined) return undefined;
  return partialLabelOf({ start, end, aggregates: changedAggregates.get(cause) ?? [] });
}

/** Null if no early hopping window comes before the step. A filter may choose a fuller window, so only the values can tell. */
export function watchEarlyHops({
  parents,
  context,
}: StepSetup): ((result: Pick<Item, 'rankMs' | 'timeMs'>) => void) | null {
  const hop = earlyHopIn(parents);
  if (hop === null) return null;
  const sightings = new Sightings('early-hopping', context);
  const describe = () =>
    `it holds the early result of the hopping window that has begun last, which covers at most ${spanText(hop.everyMs)} of its ${spanText(hop.sizeMs)}`;
  // The rank of a window's result is the window's last instant.
  return ({ rankMs, timeMs }) => {
    if (rankMs - timeMs >= hop.sizeMs - hop.everyMs) sightings.add('', describe);
  };
}

function earlyHopIn(steps: readonly EarlierStep[]): Hop | null {
  const earlier = new Set(steps);
  for (const { parents } of earlier) for (const parent of parents) earlier.add(parent);
  return [...earlier].map(({ plan }) => plan.earlyHop).find((hop) => hop != null && hop.sizeMs > hop.everyMs) ?? null;
}
