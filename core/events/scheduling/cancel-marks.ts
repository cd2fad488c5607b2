/**
 * Which events a `cancel` covers: those of a key that were stored before it, also if the pipeline has not read them yet.
 *
 * A mark has the ends that the partitions had at the cancel. It is the note `c/"<key>"/<number>`, and is removed once
 * everything before those ends is finished.
 */

import { inputEndsOf } from '../../compat/merged-copies.ts';
import type { Delivery } from '../contracts.ts';
import { type InputEnds, isBeforeEnds } from '../groups/input-ends.ts';
import { timerIn } from '../state/key-record.ts';
import type { StoredEvent } from '../state/record-format.ts';
import { isOutcome } from '../tasks/task-record.ts';
import { STAMPS_PER_MS } from '../tenants/lane.ts';

/** The names of all marks. */
export const CANCEL_NOTES = { from: 'c/', before: 'c0', limit: Infinity } as const;

/** Which events to cancel. */
export interface CancelSelection {
  /** Their key. Null: events without a key, which also needs `id`. */
  readonly key: string | null;
  /** Only events with this id. Default: all events of the key. */
  readonly id?: string | undefined;
}

export interface CancelMark extends CancelSelection {
  /** The name and partition of its note. */
  readonly name: string;
  readonly partition: number;
  readonly atMs: number;
  readonly topic: string;
  /** What the offsets refer to: `Delivery.topicId`, or its end, without the cluster. */
  readonly topicId?: string | undefined;
  readonly ends: Readonly<Record<number, number>>;
  /** In place of `ends`, for a stream that puts its inputs in order. */
  readonly inputs?: InputEnds | undefined;
  /** The ids of the events that it covers although they have no offset in that topic: see `hasOffset`. */
  readonly redriven: readonly string[];
  /** If set, it also covers the records of a moved topic whose times are before this. See `parseMark`. */
  readonly beforeMs?: number;
}

/** @throws TypeError, RangeError */
export function checkSelection({ key, id }: CancelSelection): void {
  if (typeof key !== 'string' && key !== null)
    throw new TypeError('cancel: expected the key of the events, as a string');
  if (typeof id !== 'string' && id !== undefined) throw new TypeError('cancel: expected a string as id');
  if (key === null && id === undefined) throw new RangeError('cancel: an event without a key needs its id');
}

export function cancelNoteName(key: string | null, unique: string): string {
  return `${CANCEL_NOTES.from}${JSON.stringify(key)}/${unique}`;
}

/** Never selects a timer or a task's outcome, nor their redrives. A redriven event also answers to its first id. */
export function isSelected({ key, id }: CancelSelection, delivery: Delivery): boolean {
  const { event, offset } = delivery;
  const isTimer = offset < 0 && (timerIn(event) !== null || isOutcome(delivery));
  return delivery.key === key && !isTimer && (id === undefined || id === event.id || id === event.redriveof);
}

/** False for a redriven event, and if the topic has changed or moved between the event and the mark. */
export function hasOffset(mark: CancelMark, delivery: Delivery): boolean {
  return isBeforeMark(mark, delivery) !== null;
}

/** Null if their offsets cannot be compared. */
function isBeforeMark(mark: CancelMark, { topic, topicId, partition, offset, origin }: Delivery): boolean | null {
  if (origin !== undefined) return isBeforeEnds(inputEndsOf(mark, mark.ends), origin);
  const isSameTopic = topic === mark.topic && topicId?.endsWith(mark.topicId ?? '') !== false;
  return offset >= 0 && isSameTopic && mark.inputs === undefined ? offset < (mark.ends[partition] ?? 0) : null;
}

/** @param stored  has the time at which it began to wait in the backlog, of which a cancel reads only a part */
export function covers(mark: CancelMark, delivery: Delivery, stored?: StoredEvent | null): boolean {
  if (!isSelected(mark, delivery)) return false;
  const { offset, event, timeMs = Infinity } = delivery;
  const isBefore = isBeforeMark(mark, delivery);
  if (isBefore !== null) return isBefore;
  if (offset >= 0 && timeMs < (mark.beforeMs ?? -Infinity)) return true;
  return mark.redriven.includes(event.id) || (stored?.rank?.stamp ?? Infinity) / STAMPS_PER_MS < mark.atMs;
}

/** Where processes share a pipeline, each knows only how far its own partitions are read. So each partition gets a mark. */
export function byPartition(mark: CancelMark): CancelMark[] {
  return Object.entries(mark.ends).map(([partition, end]) => ({
    ...mark,
    name: `${mark.name}/${partition}`,
    partition: Number(partition),
    // The key's home also has the events that other partitions have forwarded.
    ends: Number(partition) === mark.partition ? mark.ends : { [partition]: end },
  }));
}

export class CancelMarks {
  size = 0;
  readonly #byKey = new Map<string | null, Map<string, CancelMark>>();

  all(): readonly CancelMark[] {
    return [...this.#byKey.values()].flatMap((marks) => [...marks.values()]);
  }

  add(mark: CancelMark): void {
    const marks = this.#byKey.get(mark.key) ?? new Map<string, CancelMark>();
    if (!marks.has(mark.name)) this.size += 1;
    this.#byKey.set(mark.key, marks.set(mark.name, mark));
  }

  remove({ key, name }: CancelMark): void {
    const marks = this.#byKey.get(key);
    if (marks?.delete(name)) this.size -= 1;
    if (marks?.size === 0) this.#byKey.delete(key);
  }

  cover(delivery: Delivery, stored?: StoredEvent | null): boolean {
    for (const mark of this.#byKey.get(delivery.key)?.values() ?? []) if (covers(mark, delivery, stored)) return true;
    return false;
  }
}
