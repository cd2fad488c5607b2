/** Reads the history of a kept key, and warns of a date that was probably meant in the table's time zone (E699). */

import type { EntryPage } from '../../../../core/events/entries/stored-entries.ts';
import type { KeptTable } from '../../base/state/kept-table.ts';

const UTC_MIDNIGHT = 'T00:00:00.000Z';

export interface HistoryBound {
  /** It sorts before the windows of this start, and after all earlier ones (`windowName`). */
  readonly text: string;
  /** What the caller has written, if neither that nor an option names a zone. */
  readonly withoutZone: string | null;
}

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

export class Histories {
  readonly #warn: (text: string) => void;
  /** The tables that have had their warning. */
  readonly #warned = new Set<string>();

  constructor(warn: (text: string) => void) {
    this.#warn = warn;
  }

  async pageOf(table: KeptTable, request: HistoryRequest): Promise<EntryPage<unknown>> {
    const { pipeline, key, from, to, ...page } = request;
    if (!table.outline?.hasHistory)
      throw new RangeError(`${pipeline} has no history: that needs a keep with historyMs, behind a window`);
    if (page.after === undefined)
      for (const option of ['from', 'to'] as const) await this.#check(table, request, option);
    return await table.entriesOf(key, { ...page, from: from?.text, before: to?.text });
  }

  /** Each value may bring its own zone, so the key's stored windows decide. Without one around the bound, the zone changes nothing. */
  async #check(table: KeptTable, request: HistoryRequest, option: 'from' | 'to'): Promise<void> {
    const { pipeline, key, [option]: bound } = request;
    const zone = table.outline?.timezone;
    if (zone === undefined || bound?.withoutZone == null || this.#warned.has(pipeline)) return;
    const { entries } = await table.entriesOf(key, { from: undefined, before: bound.text, reverse: true, limit: 1 });
    const [start = '', end = ''] = entries[0]?.name.split('/') ?? [];
    const isAsInUtc = start.endsWith(UTC_MIDNIGHT) && end.endsWith(UTC_MIDNIGHT);
    if (end <= bound.text || isAsInUtc || this.#warned.has(pipeline)) return;
    this.#warned.add(pipeline);
    const problem = `${option} ${JSON.stringify(bound.withoutZone)} has no time zone, so it is in UTC. That is inside the window from ${start} to ${end}`;
    this.#warn(`the history of ${pipeline}: ${problem}. Set the option timezone to ${zone ?? "the key's time zone"}`);
  }
}
