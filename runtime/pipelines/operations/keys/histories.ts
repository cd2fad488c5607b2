/** Reads the history of a kept key. A date without a time zone is in that of the table's windows (E699). */

import type { EntryPage } from '../../../../core/events/entries/stored-entries.ts';
import { type MarkedValue, windowIn } from '../../../../core/events/state/partial-mark.ts';
import { isoTime } from '../../../../core/kit/iso-time.ts';
import { parseTime } from '../../../../core/kit/written-time.ts';
import type { KeptTable } from '../../base/state/kept-table.ts';

export interface HistoryRequest {
  /** The table, as the caller has named it. */
  readonly pipeline: string;
  readonly key: string;
  readonly from?: HistoryBound | undefined;
  readonly to?: HistoryBound | undefined;
  readonly after: string | undefined;
  readonly limit: number;
  readonly reverse?: boolean | undefined;
}

export interface HistoryBound {
  /** In ISO format, or as the caller has written it if it has no zone. */
  readonly text: string;
  readonly hasZone: boolean;
}

export interface HistoryPage extends EntryPage<unknown> {
  readonly entries: readonly (MarkedValue & { readonly name: string })[];
}

/** @throws RangeError */
export async function historyPageOf(table: KeptTable, request: HistoryRequest): Promise<HistoryPage> {
  const { pipeline, key, from, to, ...page } = request;
  if (!table.outline?.hasHistory)
    throw new RangeError(`${pipeline} has no history: that needs a keep with historyMs, behind a window`);
  const { entries, next } = await table.entriesOf(key, { ...page, ...windowsBetween(table, { pipeline, from, to }) });
  return { entries: entries.map(({ name, value }) => ({ name, ...windowIn(value) })), next };
}

/** The range of the windows' names. @throws RangeError */
export function windowsBetween(
  table: KeptTable,
  { pipeline, from, to }: Pick<HistoryRequest, 'pipeline' | 'from' | 'to'>,
) {
  const { timezone = 'UTC' } = table.outline ?? {};
  // An ISO time sorts before the windows of this start, and after all earlier ones (`windowName`).
  const nameAt = (option: string, bound: HistoryBound | undefined): string | undefined => {
    if (bound === undefined || bound.hasZone) return bound?.text;
    if (timezone !== null) return isoTime(parseTime(bound.text, undefined, timezone));
    const problem = `${JSON.stringify(bound.text)} has no time zone, and each value of ${pipeline} brings its own`;
    throw new RangeError(
      `${option}: ${problem}. Set the option timezone to that of the key, or write the time with its offset`,
    );
  };
  return { from: nameAt('from', from), before: nameAt('to', to) };
}
