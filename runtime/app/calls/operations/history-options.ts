/** Turns the options of `historyOf` into a range of entries (`windowName`). */

import { advanceMsOf } from '../../../../core/events/reprocess/advance.ts';
import { isoTime } from '../../../../core/kit/iso-time.ts';

/** Selects the windows that `historyOf` returns. A time is a `Date`, a date as a string, or milliseconds since 1970. */
export interface HistoryOptions {
  /** Only windows that start at this time or later. */
  readonly from?: Date | string | number | undefined;
  /** Only windows that start before this time. */
  readonly to?: Date | string | number | undefined;
  /** Default: all. */
  readonly limit?: number | undefined;
  /** Begins with the latest window. Default false. */
  readonly reverse?: boolean | undefined;
}

/** The text that sorts before the windows of this start, and after all earlier ones. @throws TypeError */
export function boundOf(time: unknown, option: 'from' | 'to'): string | undefined {
  return time === undefined ? undefined : isoTime(advanceMsOf(time, option));
}
