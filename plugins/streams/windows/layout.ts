/** The options that give a window's state its meaning: how they are checked, and what a change of them does. */

import { checked, flag, number, object, optional, record, text } from 'threadkeeper/plugin';
import type { ChangeEffects } from '../../../core/hooks/state-definition.ts';
import { type AggregateRules, aggregateField, hasPieces } from './aggregates.ts';
import type { Layout } from './changes.ts';
import { overlapOf } from './grids.ts';
import { zoneField } from './zones.ts';

export interface LayoutOptions extends Omit<Layout, 'aggregates'> {
  readonly aggregates: AggregateRules | null;
}

const size = number({ min: 1, max: 1e12, whole: true });

/** The maximum number of hopping windows per event. */
const OVERLAP_MAX = 100_000;
/** The same if each of them emits an early result, or stores pieces. */
const COSTLY_OVERLAP_MAX = 1000;

export const LAYOUT_FIELDS = {
  /** Consecutive windows: `{ "sizeMs": 60000 }`. */
  tumbling: optional(object({ sizeMs: size })),
  /** Overlapping windows: `{ "sizeMs": 60000, "everyMs": 10000 }`. An event counts in every window that covers it. */
  hopping: optional(
    checked(object({ sizeMs: size, everyMs: size }), ({ sizeMs, everyMs }) => {
      if (everyMs > sizeMs) return 'everyMs of at most sizeMs: events between two windows would count in none';
      return sizeMs / everyMs > OVERLAP_MAX ? `a larger everyMs: an event may count in ${OVERLAP_MAX} windows` : null;
    }),
  ),
  /** Calendar days: `{ "timezone": "Europe/Berlin" }`, by default in UTC. With `"count": 7`, weeks that start on Monday. */
  days: optional(object({ timezone: zoneField(), count: number({ min: 1, max: 366, whole: true, otherwise: 1 }) })),
  /** Calendar months: `{ "timezone": "Europe/Berlin" }`, by default in UTC. With `"count": 3`, quarters, and with 12, years. */
  months: optional(object({ timezone: zoneField(), count: number({ min: 1, max: 12, whole: true, otherwise: 1 }) })),
  /** Windows that close after a gap in a key's events: `{ "gapMs": 30000 }`. */
  session: optional(object({ gapMs: size })),
  /** Part of the event to group by. By default, the event's key. */
  by: optional(text()),
  /** A rule for each result field, as above. By default, `count` is the number of events. */
  aggregates: optional(record(aggregateField)),
  /** Whether to emit the results so far after each event, too. */
  early: flag(false),
  /** How far an event may be behind the newest one in its partition and still be on time. */
  outOfOrderMs: number({ min: 0, max: 1e12, whole: true, otherwise: 0 }),
  /** How long late events can still update a closed window. Does not apply to sessions. */
  lateMs: number({ min: 0, max: 1e12, whole: true, otherwise: 0 }),
};

const PARTIAL = 'Results that the change may have touched have the attribute partial';
const KEEP_BOUNDS = `Open windows keep their start and end, and new events count in the new windows. ${PARTIAL}`;
const REOPENS = `If it is larger, late events can open windows again that were emitted. ${PARTIAL}`;

export const LAYOUT_EFFECTS: ChangeEffects<LayoutOptions> = {
  tumbling: KEEP_BOUNDS,
  hopping: KEEP_BOUNDS,
  days: KEEP_BOUNDS,
  months: KEEP_BOUNDS,
  session: `Open sessions continue under the new gap, or end without one. ${PARTIAL}`,
  by: `Open windows keep their groups. ${PARTIAL}`,
  aggregates: `In open windows, an aggregate with a new name or a new "by" begins empty, and the others continue. ${PARTIAL}`,
  early: null,
  outOfOrderMs: REOPENS,
  lateMs: REOPENS,
};

const COUNT_ONLY: AggregateRules = { count: { by: 'count', of: null, take: null, max: 100, p: null } };

export function layoutOf(options: LayoutOptions): Layout {
  return { ...options, aggregates: options.aggregates ?? COUNT_ONLY };
}

export function faultOf(options: LayoutOptions): string | null {
  const { tumbling, hopping, days, months, session, lateMs, early } = options;
  const { aggregates } = layoutOf(options);
  if ([tumbling, hopping, days, months, session].filter((kind) => kind !== null).length !== 1) {
    return 'one of tumbling, hopping, session, days, months';
  }
  if (early && Object.hasOwn(aggregates, 'final'))
    return 'another name for the aggregate "final": early sets that field';
  if ((early || hasPieces(aggregates)) && overlapOf(options) > COSTLY_OVERLAP_MAX) {
    return `a larger everyMs: with early, distinct, percentile or top, an event may count in ${COSTLY_OVERLAP_MAX} windows`;
  }
  return session === null || lateMs === 0 ? null : 'outOfOrderMs instead of lateMs: closed sessions are not amended';
}
