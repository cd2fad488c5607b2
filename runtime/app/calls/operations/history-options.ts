/** Turns the options of `historyOf` into a range of entries (`windowName`). */

import { advanceMsOf } from '../../../../core/events/reprocess/advance.ts';
import { isoTime } from '../../../../core/kit/iso-time.ts';
import { firstMomentAt, localTimeIn } from '../../../../core/kit/time-zone.ts';
import { lacksZone } from '../../../../core/kit/written-time.ts';
import type { HistoryBound } from '../../../pipelines/operations/keys/histories.ts';

/** Selects the windows that `historyOf` returns. A time is a `Date`, an `Instant`, a `ZonedDateTime`, a date as a string, or milliseconds since 1970. */
export interface HistoryOptions {
  /** Only windows that start at this time or later. */
  readonly from?: Date | { readonly epochMilliseconds: number } | string | number | undefined;
  /** Only windows that start before this time. */
  readonly to?: Date | { readonly epochMilliseconds: number } | string | number | undefined;
  /** The IANA time zone of a `from` or `to` that is a string without a zone, such as `2027-05-01`. Default: that of the table's `days` or `months`, or else UTC. */
  readonly timezone?: string | undefined;
  /** Default: all. */
  readonly limit?: number | undefined;
  /** Begins with the latest window. Default false. */
  readonly reverse?: boolean | undefined;
}

type Bounds<Time> = Partial<Readonly<Record<'from' | 'to', Time | undefined>>>;
type GivenBounds = Bounds<unknown> & { readonly timezone?: unknown };

/** @throws TypeError */
export function boundsOf({ timezone, ...times }: GivenBounds): Bounds<HistoryBound> {
  const localTime = timezone === undefined ? null : clockOf(timezone);
  const boundOf = (option: 'from' | 'to'): HistoryBound | undefined => {
    const time = times[option];
    if (time === undefined) return undefined;
    const timeMs = advanceMsOf(time, option);
    if (typeof time !== 'string' || !lacksZone(time)) return { text: isoTime(timeMs), hasZone: true };
    if (localTime === null) return { text: time, hasZone: false };
    return { text: isoTime(firstMomentAt(timeMs, localTime)), hasZone: true };
  };
  return { from: boundOf('from'), to: boundOf('to') };
}

/** For a request. The zone is already applied, and a date without one stays as it is, because only its reader knows the table's. @throws TypeError */
export function boundsToSend(given: GivenBounds): Bounds<string> {
  const { from, to } = boundsOf(given);
  return { from: from?.text, to: to?.text };
}

function clockOf(timezone: unknown): (timeMs: number) => number {
  try {
    return localTimeIn(typeof timezone === 'string' ? timezone : '');
  } catch {
    const found = JSON.stringify(timezone).slice(0, 80);
    throw new TypeError(`timezone: expected an IANA time zone such as Europe/Berlin, found ${found}`);
  }
}
