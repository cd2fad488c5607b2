/**
 * Notices a `lookup` that has found no row so far, because its rows are newer than its values. A table that is loaded today has today's
 * times, so an import of older values finds none of it.
 */

import type { StepContext } from 'threadkeeper/plugin';
import type { Remark } from '../../../core/events/notices/remarks.ts';
import { isoOf } from '../item.ts';

/** A backlog may begin shortly before its first rows, so the log does not hurry. */
const ANNOUNCED_MISSES = 100;

export class NewRows {
  /** After that, it has nothing more to see. */
  hasFoundRow = false;
  readonly #announce: (() => void) | undefined;
  #misses = 0;
  #last = { valueMs: 0, rowMs: 0 };

  constructor({ followNotices }: StepContext) {
    this.#announce = followNotices?.(this);
  }

  /** @param rowMs  the time of the key's latest row. Null if it has none */
  onMiss(valueMs: number, rowMs: number | null): void {
    if (rowMs === null || rowMs <= valueMs) return;
    this.#last = { valueMs, rowMs };
    this.#misses += 1;
    if (this.#misses === ANNOUNCED_MISSES) this.#announce?.();
  }

  *list(): Iterable<Remark> {
    if (this.hasFoundRow || this.#misses === 0) return;
    const example = `a value from ${isoOf(this.#last.valueMs)} has a row from ${isoOf(this.#last.rowMs)}`;
    yield {
      code: 'rows-too-new',
      detail: `no value has found a row, because the rows are newer. For example, ${example}`,
    };
  }
}
