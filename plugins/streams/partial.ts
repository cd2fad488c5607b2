/**
 * Marks the values that may lack events (E37).
 *
 * An item is partial if its cause has the attribute `partial`, so the mark follows it through steps without state, to `to` and `keep`.
 * A step with state remembers up to which time its input may have been incomplete, and marks each output that reaches back so far.
 * That note belongs to the step's state, so it ends when a backfill or a reprocess replaces the state.
 */

import type { StateStore } from 'threadkeeper/plugin';
import { type Item, withCause } from './item.ts';
import type { EarlierStep, StepState } from './step.ts';
import { spanOfId } from './windows/results.ts';

export const LACK_ENTRY = '!lacks';

/** Their results are objects that we have made, so these have the mark as a field too. */
const WITH_FIELD = ['window', 'sliding', 'groupBy'];

/** They pass each value on by itself, or not at all. */
const UNMIXED = ['keep', 'dedupe', 'merge', 'expiry'];

type MarkingStep = Pick<EarlierStep, 'kind' | 'plan'>;

export function isPartial(item: Item): boolean {
  return item.origin.isPartial;
}

export function asPartial(item: Item): Item {
  return isPartial(item) ? item : withCause(item, { ...item.cause, partial: true });
}

/** For a result of a window or of `groupBy`. */
export function asPartialResult(item: Item): Item {
  return asPartial(item).copy({ ...(item.value as object), partial: true });
}

/** Notes in a step's state that values up to and including this event time may be missing or partial. */
export function noteLack(state: StateStore, untilMs: number): void {
  if (untilMs > (lackIn(state) ?? -Infinity)) state.put(LACK_ENTRY, untilMs);
}

/** Undefined if the step lacks nothing. */
export function lackIn(state: StateStore & Pick<StepState, 'addedAtMs' | 'outdatedMs'>): number | undefined {
  const notedMs = state.get(LACK_ENTRY) as number | undefined;
  const { addedAtMs, outdatedMs } = state;
  if (addedAtMs === undefined && outdatedMs === undefined) return notedMs;
  return Math.max(notedMs ?? -Infinity, addedAtMs ?? -Infinity, outdatedMs ?? -Infinity);
}

/** Whether the step mixes a value of this input into outputs that don't have its cause. */
export function mixesValues({ kind }: MarkingStep, side: number): boolean {
  return kind === 'lookup' ? side === 1 : !UNMIXED.includes(kind);
}

/** An output of the step, with the mark if it may depend on values up to that time. */
export function markedIfLacking(step: MarkingStep, item: Item, untilMs: number): Item {
  if (earliestInputMs(step, item) > untilMs) return item;
  return WITH_FIELD.includes(step.kind) && item.value !== null ? asPartialResult(item) : asPartial(item);
}

function earliestInputMs({ kind, plan: { past } }: MarkingStep, { id, timeMs }: Item): number {
  // A row stays valid however old it is.
  if (past === undefined || kind === 'lookup') return -Infinity;
  if (kind !== 'window') return timeMs - past.reachMs;
  return (spanOfId(id)?.startMs ?? -Infinity) - (past.gapMs ?? 0);
}

/** The topics whose values reach a table. Null if they pass a step with state, which marks them itself. */
export function plainTopicsOf({ parents }: Pick<EarlierStep, 'parents'>): readonly string[] | null {
  const all = parents.map((step) => {
    if (step.plan.hasState) return null;
    return step.kind === 'from' ? [step.plan.topic ?? ''] : plainTopicsOf(step);
  });
  return all.includes(null) ? null : all.flatMap((topics) => topics ?? []);
}

/** A value of such a table, with the mark if an event that it has missed may have replaced it (E970). */
export function markedIfReplaced(item: Item, topics: readonly string[], { limits, outdatedMs }: StepState): Item {
  const isBefore = (untilMs = -Infinity): boolean => item.timeMs <= untilMs;
  const mayBeReplaced = limits.lacked?.some(
    ({ topic, untilMs, steps }) => steps === undefined && topics.includes(topic) && isBefore(untilMs),
  );
  return mayBeReplaced || isBefore(outdatedMs) ? asPartial(item) : item;
}
