/**
 * Gives each wait of one type the count that names its record.
 *
 * After a deploy or a retry, the record with the next count may hold the event of another `match`. The wait skips it, and a later
 * wait may take it. A retry can change the `match` of 10,000 waits, so skipped records are found by their values.
 */

import { isDeepStrictEqual } from 'node:util';
import { propertiesOf } from '../../runs/errors.ts';
import { idOf } from '../../runs/run-state.ts';
import { keyIn, type Match } from '../replay/open-waits.ts';
import type { Run } from '../stored/run.ts';

/** The key of events that lack a field, and so fit any value there. */
const INCOMPLETE = '';

export class WaitCounts {
  readonly #run: Run;
  readonly #type: string;
  #last = 0;
  readonly #skipped = new Set<number>();
  /** By the fields of a `match`: the skipped counts below `from`, by the values of those fields. */
  readonly #indexes = new Map<string, { from: number; readonly counts: Map<string, Set<number>> }>();

  constructor(run: Run, type: string) {
    this.#run = run;
    this.#type = type;
  }

  /** The lowest count that no wait has, and whose record fits. */
  take(match: Match): number {
    const nth = this.#skipped.size === 0 ? Infinity : this.#firstSkipped(match);
    if (this.#skipped.delete(nth)) return nth;
    while (!this.#fits(++this.#last, match)) this.#skipped.add(this.#last);
    return this.#last;
  }

  #firstSkipped(match: Match): number {
    const fields = match.map(([name]) => name);
    const keyOf = (data: Readonly<Record<string, unknown>>) =>
      fields.some((name) => data[name] === undefined) ? INCOMPLETE : keyIn({ fields }, { type: this.#type, data });
    const index = this.#indexes.getOrInsertComputed(JSON.stringify(fields), () => ({
      from: 1,
      counts: new Map<string, Set<number>>(),
    }));
    for (; index.from <= this.#last; index.from += 1) {
      if (!this.#skipped.has(index.from)) continue;
      const key = keyOf(this.#dataOf(index.from));
      index.counts.set(key, (index.counts.get(key) ?? new Set<number>()).add(index.from));
    }
    const keys = [keyOf(Object.fromEntries(match)), INCOMPLETE];
    return Math.min(...keys.map((key) => this.#firstIn(index.counts.get(key) ?? new Set(), match)));
  }

  #firstIn(counts: Set<number>, match: Match): number {
    for (const nth of counts) {
      if (!this.#skipped.has(nth)) counts.delete(nth);
      else if (this.#fits(nth, match)) return nth;
    }
    return Infinity;
  }

  #fits(nth: number, match: Match): boolean {
    const data = this.#dataOf(nth);
    return match.every(([name, value]) => data[name] === undefined || isDeepStrictEqual(data[name], value));
  }

  #dataOf(nth: number): Readonly<Record<string, unknown>> {
    const record = this.#run.steps.get(idOf({ kind: 'waitFor', name: this.#type, nth }));
    return propertiesOf(propertiesOf(record?.result).data);
  }
}
