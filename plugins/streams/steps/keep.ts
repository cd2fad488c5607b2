/**
 * The step `keep`. Its values become key records in the commit of the steps (core/events/state/kept-values.ts).
 *
 * The step does not store a value, but returns it as an output. So an event that is undone keeps nothing. A value that is not plain
 * JSON makes the step throw. One that is too large fails later and alone, with the dead letter that `toEvent` makes.
 */

import { type CloudEvent, fields, number, optional } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { NOT_PENDING } from '../../../core/events/operators/timed-operator.ts';
import {
  EXPIRY_RANK,
  type HistoryChange,
  type KeptTableOutline,
  type KeptValue,
  mayBeTooLarge,
  NO_RANK,
} from '../../../core/events/state/kept-values.ts';
import { type Item, ownItem, withOwnValue, withValue } from '../item.ts';
import { letterOf } from '../letters.ts';
import { partialLabelIn, watchEarlyHops } from '../notices/kept-windows.ts';
import {
  type LazyResult,
  leaving,
  NAME_OPTION,
  type Output,
  SPAN,
  type Step,
  type StepKind,
  type StepScope,
  type StepSetup,
  validated,
  withoutKey,
} from '../step.ts';
import { storable } from '../stored.ts';
import { History, keyOfHistoryEntry, spanOf } from './history.ts';
import { KEY_TABLE_ENTRIES, KeyTable, TTL_OPTION } from './key-table.ts';
import { objectIn } from './rules.ts';
import { bytesGuard } from './undecoded.ts';

const OPTIONS = fields({ ...NAME_OPTION, ...TTL_OPTION, historyMs: optional(number(SPAN)) });

/** The nearest step before it that is no `map`, `filter` or `tap`. */
export interface Origin {
  readonly kind: string;
  readonly args: readonly unknown[];
}

/** With a `ttlMs`, the step notes the times of the values, and deletes an expired one. */
export const keep = {
  isEnd: true,
  entries: { keyOfEntry: (name) => keyOfHistoryEntry(name) ?? KEY_TABLE_ENTRIES.keyOfEntry(name) },
  plan(options: unknown, origin: Origin | undefined) {
    const { name, ttlMs, historyMs } = validated(OPTIONS, options);
    const history = historyMs === null ? null : new History(historyMs, hasSessions(origin));
    return {
      name,
      table: { name: name ?? '', hasHistory: history !== null, ...(history !== null && zoneOf(origin)) },
      hasState: ttlMs !== null || history !== null,
      create: (setup) => keepStep(name ?? '', ttlMs === null ? null : new KeyTable(ttlMs), history, setup),
    };
  },
} satisfies StepKind;

/** @throws TypeError if it is no window with a history */
function hasSessions(origin: Origin | undefined): boolean {
  if (origin?.kind === 'window') return 'session' in objectIn(origin.args[0], 'the kind');
  if (origin?.kind === 'sliding')
    throw new TypeError('remove historyMs: a sliding window has a new start at each instant. Use a hopping window');
  throw new TypeError(
    `historyMs needs the results of a window, found those of ${origin?.kind}. Only map, filter and tap may stand in between`,
  );
}

function zoneOf(window: Origin | undefined): Pick<KeptTableOutline, 'timezone'> {
  const { days, months } = objectIn(window?.args[0], 'the kind');
  const { timezone = 'UTC' } = objectIn(days ?? months ?? {}, 'the kind');
  return timezone === 'UTC' ? {} : { timezone: typeof timezone === 'string' ? timezone : null };
}

function keepStep(table: string, times: KeyTable | null, history: History | null, setup: StepSetup): Step {
  const { name, context, discarded } = setup;
  const [refusalOf, watchHops] = [bytesGuard(setup), history === null ? watchEarlyHops(setup) : null];
  const place = `${context.pipeline}/${name}`;
  const kept = (item: Item, change?: HistoryChange) =>
    leaving({ event: item.cause, topic: null, kept: new KeptItem(table, item, place, change) });
  const expiry = (key: string, timeMs: number, rankMs: number, change?: HistoryChange) =>
    kept({ ...ownItem(context, 'expiry', { value: null, key, timeMs, id: `${key}@${timeMs}` }), rankMs }, change);
  const apply = (item: Item, scope: StepScope): readonly Output[] => {
    if (item.key === '') return withoutKey(item, discarded);
    const refusal = refusalOf(item);
    if (refusal !== null) return refusal;
    watchHops?.(item);
    times?.put(scope.state, item.key, null, item.timeMs);
    // `scan` has already checked a draft that it lends.
    const own = item.lent === undefined ? withValue(item, storable(item.value, 'the value')) : item;
    return kept(own, history?.add(item.key, spanOf(item), scope));
  };
  // Every output needs an event. For a kept value, nothing reads it.
  const { cause: unread } = ownItem(context, 'kept', { value: null, key: '', timeMs: 0, id: name });
  const applyLazy = (result: LazyResult, scope: StepScope): readonly Output[] => {
    const { key, timeMs, window } = result;
    watchHops?.(result);
    times?.put(scope.state, key, null, timeMs);
    const change = window === null ? undefined : history?.addEarly(key, window, scope);
    return leaving({ event: unread, topic: null, kept: new KeptResult(table, result, place, change) });
  };
  const ofTimes = times?.members('time of the kept value');
  return {
    ...ofTimes,
    ...(history !== null && {
      outlook(state) {
        const dueMs = Math.min(history.dueMs(state), ofTimes?.outlook?.(state)?.dueMs ?? Infinity);
        return { dueMs, pending: NOT_PENDING, spanMs: 0 };
      },
    }),
    apply,
    applyLazy,
    release: ({ item }, scope) => apply(item, scope),
    takeDue: (scope) => [
      ...(times?.expire(scope) ?? []).flatMap(({ key, atMs }) => expiry(key, atMs, EXPIRY_RANK)),
      ...(history?.expire(scope) ?? []).flatMap((one) => expiry(one.key, one.atMs, NO_RANK, one.history)),
    ],
  };
}

class KeptItem implements KeptValue {
  readonly table: string;
  readonly key: string;
  readonly charsMax: number | undefined;
  readonly rankMs: number;
  readonly history: HistoryChange | undefined;
  readonly #item: Item;
  readonly #place: string;

  /** @param place  where the redrive of its dead letter continues */
  constructor(table: string, item: Item, place: string, history: HistoryChange | undefined) {
    this.table = table;
    this.key = item.key;
    this.charsMax = item.lent?.charsMax;
    this.rankMs = item.rankMs;
    this.history = history;
    this.#item = item;
    this.#place = place;
    if (mayBeTooLarge(this.charsMax ?? 0)) item.lent?.expectRead();
  }

  get value(): unknown {
    return this.#item.lent?.read() ?? this.#item.value;
  }

  get partial(): string | undefined {
    return partialLabelIn(this.#item);
  }

  toEvent(): CloudEvent {
    const item = this.#item.lent === undefined ? this.#item : { ...this.#item, value: copyOf(this.value) };
    return lastingLetterOf(item, this.#place);
  }
}

/** The batch reads its value only if no later one has replaced it. */
class KeptResult implements KeptValue {
  readonly table: string;
  readonly key: string;
  readonly charsMax: number;
  readonly rankMs: number;
  readonly history: HistoryChange | undefined;
  readonly #result: LazyResult;
  readonly #place: string;
  #item: Item | undefined;

  constructor(table: string, result: LazyResult, place: string, history: HistoryChange | undefined) {
    this.table = table;
    this.key = result.key;
    this.charsMax = result.charsMax;
    this.rankMs = result.rankMs;
    this.history = history;
    this.#result = result;
    this.#place = place;
  }

  get value(): unknown {
    return this.#built().value;
  }

  toEvent(): CloudEvent {
    return lastingLetterOf(withOwnValue(this.#built()), this.#place);
  }

  #built(): Item {
    this.#item ??= this.#result.build().item;
    return this.#item;
  }
}

/** Drops `expiresat`. The state already includes the event, so a redrive must keep the value even after the event has expired. */
function lastingLetterOf(item: Item, place: string): CloudEvent {
  const { expiresat: _, ...lasting } = letterOf({ type: 'result', item }, place);
  return lasting as CloudEvent;
}
