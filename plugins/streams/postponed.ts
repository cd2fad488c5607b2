/**
 * A reprocess with `countLate` gives what the live stream would have given, had every event come in the order of its time (E531). It
 * cannot know that order before it has read all that is stored. So each event waits in the table until then, and ticks give them to the
 * steps with a running clock. They are committed like any state, so a crash, an erase and a growth need no rules of their own.
 *
 * State: `<time> <input><partition><offset><step><key>` holds an event, and what its calls of `mapAsync` have returned.
 */

import type { CloudEvent, EventClock, OperatorScope, StateStore } from 'threadkeeper/plugin';
import { type RecordJson, recordJsonOf, withRecordJson } from '../../core/events/envelope/record-json.ts';
import type { StateTable } from '../../core/events/operators/state-table.ts';
import { TimeIndex } from '../../core/events/operators/time-index.ts';
import type { Cause } from '../../core/events/records/cause.ts';
import type { ChainRun } from './calls.ts';
import type { Graph, Source } from './graph.ts';
import { type Item, withValue } from './item.ts';
import { lacksData } from './leaving.ts';
import { itemFrom, type StoredItem, storedItem } from './steps/waiting.ts';
import { checkStorable, type StoredValue, storedValue, valueIn } from './stored.ts';

/** It has the form of a step's prefix, but no step has that name. */
export const POSTPONED = new TimeIndex({ prefix: 'from:!postponed:0\u0000' });
const WIDTHS = { input: 3, partition: 5, offset: 16, step: 4 };
const PLACE_LENGTH = Object.values(WIDTHS).reduce((sum, width) => sum + width);

type StoredResult = readonly [key: string, timeMs: number, item: StoredItem, lacksData?: boolean];

interface StoredEvent extends StoredValue {
  /** The name of its `from`. */
  readonly step: string;
  readonly record?: RecordJson;
  readonly calls?: { readonly step: string; readonly results: readonly StoredResult[] };
}

export interface PostponedEvent {
  readonly timeMs: number;
  readonly step: string;
  readonly event: CloudEvent;
  /** The name of its last `mapAsync`, and that step's results. */
  readonly calls: { readonly step: string; readonly results: readonly Item[] } | null;
}

/** An event as a `from` has read it. */
export interface ReadEvent {
  readonly source: Source;
  readonly cause: Cause;
  readonly item: Item;
  readonly calls: ChainRun | undefined;
}

export function hasPostponed(table: StateStore): boolean {
  return POSTPONED.firstMs(table) < Infinity;
}

/** An event that comes while others are given to the steps must not move the time past those. */
export function observePinned(
  clock: EventClock,
  table: StateStore,
  value: { timeMs: number; nowMs: number; isFilled: boolean },
): number | null {
  const { limits } = table as StateTable;
  const { isPinned, advancedMs } = limits;
  Object.assign(limits, { isPinned: true, advancedMs: -Infinity });
  try {
    return clock.observeValue(table, value.timeMs, value.nowMs, value.isFilled);
  } finally {
    Object.assign(limits, { isPinned, advancedMs });
  }
}

/** Equal times go in the same order as in a backfill. @throws TypeError for a value that the state cannot hold */
export function postpone(
  { source, cause: { event }, item, calls: run }: ReadEvent,
  { nodes, inputs }: Graph,
  scope: OperatorScope,
): void {
  const { partition = 0, offset = 0 } = scope.place ?? {};
  const place = { input: inputs.indexOf(source.plan.topic), partition, offset, step: source.at };
  const digits = (['input', 'partition', 'offset', 'step'] as const).map((name) =>
    String(place[name]).padStart(WIDTHS[name], '0'),
  );
  const results = run?.results.map(storedResult) ?? [];
  for (const [, , { value }] of results) checkStorable(value, 'in a reprocess with countLate, the result of mapAsync');
  const record = recordJsonOf(event);
  const attributes = Object.fromEntries(Object.entries(event).filter(([, value]) => value !== undefined));
  const stored: StoredEvent = {
    ...storedValue(attributes, 'in a reprocess with countLate, the event'),
    step: nodes[source.at]?.name ?? '',
    ...(record !== undefined && { record }),
    ...(run !== undefined && { calls: { step: nodes[run.lastAt]?.name ?? '', results } }),
  };
  POSTPONED.add(scope.state, item.timeMs, digits.join('') + item.key, stored);
}

/** Removes the earliest one. */
export function takePostponed(table: StateStore): PostponedEvent | null {
  const [entry] = POSTPONED.peek(table, 1);
  if (entry === undefined) return null;
  table.delete(POSTPONED.nameOf(entry.timeMs, entry.rest));
  const stored = entry.value as StoredEvent;
  const results = stored.calls?.results.map(resultFrom) ?? [];
  return {
    timeMs: entry.timeMs,
    step: stored.step,
    event: withRecordJson(valueIn(stored) as CloudEvent, stored.record),
    calls: stored.calls === undefined ? null : { step: stored.calls.step, results },
  };
}

function storedResult(item: Item): StoredResult {
  const stored = [item.key, item.timeMs, storedItem(item)] as const;
  return item.value === null && lacksData(item) ? [...stored, true] : stored;
}

/** A stored item's cause has no data, so any null would pass for an event without data. */
function resultFrom([key, timeMs, stored, hadNoData]: StoredResult): Item {
  const item = itemFrom(stored, key, timeMs);
  return item.value === null && !hadNoData ? withValue(item, null) : item;
}

/** Null for any other entry. */
export function keyOfPostponed(entry: string): string | null {
  return POSTPONED.restOf(entry)?.slice(PLACE_LENGTH) ?? null;
}
