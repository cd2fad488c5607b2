/** A result that is built only if `keep` still has it at the end of its batch (E726). One object is both the result and the kept value. */

import type { CloudEvent, OperatorOutput } from 'threadkeeper/plugin';
import type { HistoryChange, KeptValue } from '../../../core/events/state/kept-values.ts';
import { shareNumbers } from '../../../core/kit/shared-numbers.ts';
import { type Item, withOwnValue } from '../item.ts';
import { letterOf } from '../letters.ts';
import type { LazyResult, Result } from '../step.ts';

/** A kept value is its own output, so that costs no second object. */
export abstract class KeptOutput implements OperatorOutput {
  /** Every output needs an event. For a kept value, nothing reads it. */
  declare readonly event: CloudEvent;
  declare readonly topic: null;
  declare readonly kept: KeptValue;
}

Object.assign(KeptOutput.prototype, {
  event: { specversion: '1.0', id: 'kept', source: '/', type: 'kept' },
  topic: null,
});

/** Builds a result from what its step has given it. Of that, only a draft may change. */
export type Build<Source, Detail> = (result: KeptResult<Source, Detail>) => Result;

/** Many values make one. So it has no closure, and its members are only declared, which saves writing them twice. */
export class KeptResult<Source, Detail> extends KeptOutput implements LazyResult, KeptValue {
  declare readonly type: 'lazy';
  declare readonly key: string;
  declare timeMs: number;
  declare rankMs: number;
  declare charsMax: number;
  declare readonly window: LazyResult['window'];
  declare readonly source: Source;
  declare detail: Detail;
  declare readonly make: Build<Source, Detail>;
  declare table: string;
  /** Where the redrive of its dead letter continues. Empty until a `keep` has it. */
  declare place: string;
  declare history: HistoryChange | undefined;
  declare mayRepeat: boolean;
  declare readonly kept: KeptValue;

  constructor(
    { key, timeMs }: Pick<Item, 'key' | 'timeMs'>,
    window: LazyResult['window'],
    charsMax: number,
    make: Build<Source, Detail>,
    source: Source,
    detail: Detail,
  ) {
    super();
    this.kept = this;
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
    this.mayRepeat = false;
  }

  build(): Result {
    return this.make(this);
  }

  keptIn(table: string, place: string, history: HistoryChange | undefined): KeptResult<Source, Detail> {
    // Several tables may keep one result.
    const isFree = this.place === '' || (this.place === place && this.history === history);
    const own = isFree ? this : new KeptResult(this, this.window, this.charsMax, this.make, this.source, this.detail);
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
