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
  windowName,
} from '../../../core/events/state/kept-values.ts';
import { type Item, ownItem, withOwnValue, withValue } from '../item.ts';
import { letterOf } from '../letters.ts';
import { isPartial } from '../partial.ts';
import {
  type Drop,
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
import { EarlierResults, keyOfEarlierResult } from './earlier-results.ts';
import { History, keyOfHistoryEntry, spanOf } from './history.ts';
import { KEY_TABLE_ENTRIES, KeyTable, TTL_OPTION } from './key-table.ts';
import { lowestRankAfter, type Origin } from './origin.ts';
import { objectIn } from './rules.ts';
import { bytesGuard } from './undecoded.ts';

const OPTIONS = fields({ ...NAME_OPTION, ...TTL_OPTION, historyMs: optional(number(SPAN)) });

/** What the step keeps track of in its state. */
interface KeepParts {
  readonly times: KeyTable | null;
  readonly history: History | null;
  readonly earlier: EarlierResults | null;
}

/** With a `ttlMs`, the step notes the times of the values, and deletes an expired one. */
export const keep = {
  isEnd: true,
  entries: {
    keyOfEntry: (name) => keyOfHistoryEntry(name) ?? keyOfEarlierResult(name) ?? KEY_TABLE_ENTRIES.keyOfEntry(name),
  },
  plan(options: unknown, origin: Origin | undefined) {
    const { name, ttlMs, historyMs } = validated(OPTIONS, options);
    const history = historyMs === null ? null : new History(historyMs, hasSessions(origin));
    const fallsBack = origin?.kind === 'window' && origin.isFiltered;
    return {
      name,
      table: { name: name ?? '', hasHistory: history !== null, ...(history !== null && zoneOf(origin)) },
      keeps: { historyMs, ttlMs },
      hasState: ttlMs !== null || history !== null || fallsBack,
      create(setup) {
        const times = ttlMs === null ? null : new KeyTable(ttlMs);
        const rules = fallsBack && { changesForMs: changesForMs(setup), ttlMs: ttlMs ?? Infinity };
        const earlier = rules ? new EarlierResults(rules, lowestRankAfter(origin)) : null;
        return keepStep(name ?? '', { times, history, earlier }, setup);
      },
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

/** Of the window before it. */
function changesForMs({ parents: [parent] }: Pick<StepSetup, 'parents'>): number {
  if (parent === undefined) return 0;
  if (parent.kind !== 'window') return changesForMs(parent);
  return Math.max(parent.keeping?.historyMs ?? 0, parent.plan.past?.lateMs ?? 0);
}

function keepStep(table: string, parts: KeepParts, setup: StepSetup): Step {
  const { times, history, earlier } = parts;
  const { name, context, discarded } = setup;
  const refusalOf = bytesGuard(setup);
  const place = `${context.pipeline}/${name}`;
  const kept = (item: Item, change?: HistoryChange) =>
    leaving({ event: item.cause, topic: null, kept: new KeptItem(table, item, place, change) });
  const expiry = (key: string, timeMs: number, rankMs: number, change?: HistoryChange) =>
    kept({ ...ownItem(context, 'expiry', { value: null, key, timeMs, id: `${key}@${timeMs}` }), rankMs }, change);
  const apply = (item: Item, scope: StepScope): readonly Output[] => {
    if (item.key === '') return withoutKey(item, discarded);
    const refusal = refusalOf(item);
    if (refusal !== null) return refusal;
    times?.put(scope.state, item.key, null, item.timeMs);
    // `scan` has already checked a draft that it lends.
    const own = item.lent === undefined ? withValue(item, storable(item.value, 'the value')) : item;
    earlier?.add(own, scope.state);
    return kept(own, history?.add(item.key, spanOf(item), scope));
  };
  const applyDrop = ({ item, fromMs }: Drop, scope: StepScope): readonly Output[] => {
    if (fromMs === -Infinity) return apply(item, scope);
    const removal = new KeptItem(table, item, place, history?.add(item.key, spanOf(item), scope));
    Object.assign(removal, { fromMs, earlier: earlier?.remove(item, scope) });
    return leaving({ event: item.cause, topic: null, kept: removal });
  };
  // Every output needs an event. For a kept value, nothing reads it.
  const { cause: unread } = ownItem(context, 'kept', { value: null, key: '', timeMs: 0, id: name });
  const applyLazy = (result: LazyResult, scope: StepScope): readonly Output[] => {
    const { key, timeMs, window } = result;
    times?.put(scope.state, key, null, timeMs);
    const change = window === null ? undefined : history?.addEarly(key, window, scope);
    return leaving({ event: unread, topic: null, kept: new KeptResult(table, result, place, change) });
  };
  const ofTimes = times?.members('time of the kept value');
  return {
    ...ofTimes,
    ...((history !== null || earlier !== null) && {
      outlook(state) {
        const ofResults = Math.min(history?.dueMs(state) ?? Infinity, earlier?.dueMs(state) ?? Infinity);
        const dueMs = Math.min(ofResults, ofTimes?.outlook?.(state)?.dueMs ?? Infinity);
        return { dueMs, pending: NOT_PENDING, spanMs: 0 };
      },
    }),
    apply,
    applyLazy,
    applyDrop,
    markPartial({ key, startMs, endMs }) {
      const marks = { name: windowName(startMs, endMs), rankMs: endMs - 1 };
      return expiry(key, endMs - 1, NO_RANK, { window: null, drops: [], marks });
    },
    release: ({ item }, scope) => apply(item, scope),
    takeDue(scope) {
      const expired = times?.expire(scope) ?? [];
      earlier?.settle(scope, expired);
      return [
        ...expired.flatMap(({ key, atMs }) => expiry(key, atMs, EXPIRY_RANK)),
        ...(history?.expire(scope) ?? []).flatMap((one) => expiry(one.key, one.atMs, NO_RANK, one.history)),
      ];
    },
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

  get partial(): boolean {
    return isPartial(this.#item);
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
