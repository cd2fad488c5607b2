/** A result that is built only if `keep` still has it at the end of its batch (E726). One object is both the result and the kept value. */

import type { CloudEvent } from 'threadkeeper/plugin';
import type { HistoryChange, KeptValue } from '../../../core/events/state/kept-values.ts';
import { type Item, withOwnValue } from '../item.ts';
import { letterOf } from '../letters.ts';
import type { LazyResult, Result } from '../step.ts';

/** Each value of a window makes one. So its members are only declared, which saves writing them twice. */
export abstract class KeptResult implements LazyResult, KeptValue {
  declare readonly type: 'lazy';
  declare readonly window: LazyResult['window'];
  declare readonly key: string;
  declare readonly timeMs: number;
  declare readonly rankMs: number;
  declare readonly charsMax: number;
  declare table: string;
  /** Where the redrive of its dead letter continues. Empty until a `keep` has it. */
  declare place: string;
  declare history: HistoryChange | undefined;

  static {
    Object.assign(KeptResult.prototype, { type: 'lazy', window: null });
  }

  constructor(key: string, timeMs: number, rankMs: number, charsMax: number) {
    this.key = key;
    this.timeMs = timeMs;
    this.rankMs = rankMs;
    this.charsMax = charsMax;
    this.table = '';
    this.place = '';
    this.history = undefined;
  }

  abstract build(): Result;

  keptIn(table: string, place: string, history: HistoryChange | undefined): KeptValue {
    // Several tables may keep one result.
    const own: this = this.place === '' ? this : Object.assign(Object.create(Object.getPrototypeOf(this)), this);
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

/** Drops `expiresat`. The state already includes the event, so a redrive must keep the value even after the event has expired. */
export function lastingLetterOf(item: Item, place: string): CloudEvent {
  const { expiresat: _, ...lasting } = letterOf({ type: 'result', item }, place);
  return lasting as CloudEvent;
}
