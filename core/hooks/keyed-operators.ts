/**
 * Helpers for operators with keyed state: discard outputs for common causes, and warnings.
 */

import type { CloudEvent } from '../events/envelope/envelope.ts';
import { ANY_AHEAD_MS, eventTimeMs, USUAL_AHEAD_MS } from '../events/operators/event-clock.ts';
import { derived, type Field, number, optional, text } from '../kit/fields.ts';
import type { Discard, OperatorOutput, OperatorScope } from './operator.ts';
import type { Clock, PluginLog, StepContext } from './steps.ts';

/** How far in the future an event's time may be by default: one hour, like Kafka's limit for timestamps. */
export const DEFAULT_AHEAD_MS = 3_600_000;

/** The topic for a discarded event, or null to drop it. */
type Topic = string | null;

/** Whether an event must not count under this other key, because an erase of that has come after it (E972). */
export function makesErasedKey(
  erasedKeys: StepContext['erasedKeys'],
  { event, key }: { readonly event: CloudEvent; readonly key: string },
  scope: Pick<OperatorScope, 'nowMs' | 'place' | 'isInResult'>,
): boolean {
  if (erasedKeys?.isEmpty !== false || key === event.partitionkey) return false;
  return erasedKeys.has(key, eventTimeMs(event, scope.nowMs), scope);
}

/** An operator's output for an event that lacks the part that it needs as a key. */
export function discardWithoutKey(event: CloudEvent, part: string, topic: Topic): OperatorOutput {
  const option = part === 'key' ? 'keyBy' : 'the option by';
  return {
    event,
    topic,
    discard: {
      cause: 'no-key',
      detail: `event ${event.id} has no ${part}; give it one, or choose another key with ${option}`,
    },
  };
}

/** An operator's output for an event whose time is too far in the future. */
export function discardTooEarly(event: CloudEvent, topic: Topic): OperatorOutput {
  const detail = `the time of event ${event.id}, ${event.time}, is in the future; check its sender's clock, or raise aheadMs`;
  return { event, topic, discard: { cause: 'too-early', detail } };
}

/** An operator's output for an event whose time is behind the watermark. */
export function discardLate(event: CloudEvent, watermarkMs: number, topic: Topic): OperatorOutput {
  const behindMs = watermarkMs - Date.parse(event.time ?? '');
  const detail = `event ${event.id} is from ${event.time}, ${behindMs} ms behind the watermark; raise outOfOrderMs to wait longer`;
  return { event, topic, discard: { cause: 'late', detail } };
}

/** @internal For a late event that an operator has counted, but not in all its results. */
export function partlyLateDiscard(id: string, time: string | undefined): Discard {
  const detail = `event ${id} is from ${time}. It counts from now on, but earlier results may lack it; raise outOfOrderMs to wait longer`;
  return { cause: 'late', detail };
}

/** @internal */
export const AHEAD_FIELD = derived<number | undefined>(number({ min: 0, max: ANY_AHEAD_MS, whole: true }));

/** @internal What the option `aheadMs` of `window` or `join` means. A test may use any times, whatever its virtual clock says. */
export function aheadRulesOf(aheadMs: number | undefined, { isVirtual }: Pick<Clock, 'isVirtual'>) {
  if (aheadMs !== undefined || isVirtual === true) return { aheadMs: aheadMs ?? ANY_AHEAD_MS };
  return { aheadMs: USUAL_AHEAD_MS, distrustsAhead: true };
}

/** @internal The option `discarded`: a topic, null to drop such events, or absent for dead letters. */
export type Discarded = string | null | undefined;

/** @internal */
export const DISCARDED_FIELD: Field<Discarded> = derived<Discarded>(optional(text()));

/** @internal Sends a discard of a built-in operator where its option `discarded` says. */
export function setAside(output: OperatorOutput, discarded: Discarded): OperatorOutput {
  return discarded === undefined ? { ...output, letter: true } : { ...output, topic: discarded };
}

/** Returns a function that logs only its first warning. */
export function warnOnce(log: PluginLog): (text: string) => void {
  let isLogged = false;
  return (text) => {
    if (!isLogged) log.warn(text);
    isLogged = true;
  };
}

/** How many recent keys are compared. A small sample is enough to notice keys that span partitions. */
const KEYS_MAX = 4096;
/** How often a growth has moved keys on this thread. */
let growths = 0;

/** @internal Call it after a growth, so that `partitionCheck` does not warn of the keys that have moved. */
export function forgetKeyPartitions(): void {
  growths += 1;
}

/**
 * Warns once if events with the same key are in different partitions. Each partition has its own state, so they never meet.
 * @param by  the part of the event that is used as the key
 * @param effect  the consequence, for the warning
 */
export function partitionCheck(log: PluginLog, by: string, effect: string): (key: string, partition: number) => void {
  const partitions = new Map<string, number>();
  let isLogged = false;
  let knownGrowths = growths;
  return (key, partition) => {
    if (isLogged) return;
    if (knownGrowths !== growths) partitions.clear();
    knownGrowths = growths;
    const other = partitions.get(key);
    if (other === partition) return;
    if (partitions.size >= KEYS_MAX) partitions.clear();
    partitions.set(key, partition);
    if (other === undefined) return;
    isLogged = true;
    log.warn(
      `events with the same ${by} are in partitions ${other} and ${partition}, so ${effect}: ` +
        'give them the same partitionkey before they reach the topic, or use one partition',
    );
  };
}
