/** A result that is built only if `keep` still has it at the end of its batch (E726). One object is both the result and the kept value. */

import type { CloudEvent } from 'threadkeeper/plugin';
import type { HistoryChange, KeptValue } from '../../../core/events/state/kept-values.ts';
import { shareNumbers } from '../../../core/kit/shared-numbers.ts';
import { type Item, withOwnValue } from '../item.ts';
import { letterOf } from '../letters.ts';
import type { LazyResult, Result } from '../step.ts';

/** Builds a result from what its step has given it. None of that may ever change. */
export type Build<Source, Detail> = (result: KeptResult<Source, Detail>) => Result;

/** Nearly each value makes one. So it has no closure, and its members are only declared, which saves writing them twice. */
export class KeptResult<Source, Detail> implements LazyResult, KeptValue {
  declare readonly type: 'lazy';
  declare readonly key: string;
  declare readonly timeMs: number;
  declare readonly rankMs: number;
  declare readonly charsMax: number;
  declare readonly window: LazyResult['window'];
  declare readonly source: Source;
  declare readonly detail: Detail;
  declare readonly make: Build<Source, Detail>;
  declare table: string;
  /** Where the redrive of its dead letter continues. Empty until a `keep` has it. */
  declare place: string;
  declare history: HistoryChange | undefined;

  constructor(
    { key, timeMs }: Pick<Item, 'key' | 'timeMs'>,
    window: LazyResult['window'],
    charsMax: number,
    make: Build<Source, Detail>,
    source: Source,
    detail: Detail,
  ) {
    this.type = 'lazy';
    this.key = key;
    this.timeMs = timeMs;
    this.rankMs = window === null ? timeMs : window.endMs - 1;
    this.charsMax = charsMax;
    this.window = window;
    this.make = make;
    this.source = source;
    this.detail = detail;
    this.table = '';
    this.place = '';
    this.history = undefined;
  }

  build(): Result {
    return this.make(this);
  }

  keptIn(table: string, place: string, history: HistoryChange | undefined): KeptValue {
    // Several tables may keep one result.
    const own =
      this.place === '' ? this : new KeptResult(this, this.window, this.charsMax, this.make, this.source, this.detail);
    own.table = table;
    own.place = place;
    own.history = history;
    return own;
  }

  get value(): unknown {
    return this.build().item.value;
  }

  toEvent(): CloudEvent {
    return lastingLetterOf(withOwnValue(this.build().item), this.place);
  }
}

shareNumbers(new KeptResult({ key: '', timeMs: 0 }, null, 0, null as never, null, null), 'timeMs', 'rankMs');

/** Drops `expiresat`. The state already includes the event, so a redrive must keep the value even after the event has expired. */
export function lastingLetterOf(item: Item, place: string): CloudEvent {
  const { expiresat: _, ...lasting } = letterOf({ type: 'result', item }, place);
  return lasting as CloudEvent;
}
