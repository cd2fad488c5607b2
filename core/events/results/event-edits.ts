/** The edited dead letters of a stream. A backfill and a reprocess take each in place of the event that its topic still has (E973). */

import { propertiesOf } from '../../kit/properties.ts';
import type { DeadLetter } from '../contracts.ts';
import { type CloudEvent, keyOf } from '../envelope/envelope.ts';
import { partitionOfKey } from '../envelope/partitioner.ts';
import type { InputPosition } from '../groups/merge-position.ts';
import { redrivenEvent } from './redrive.ts';

export interface EventEdit {
  /** These three are of the stored event. */
  readonly source: string;
  readonly id: string;
  readonly key: string | null;
  /** That event is before this position. */
  readonly end: InputPosition;
  readonly event: CloudEvent;
}

/** Null for the letter of a step's result, which no topic has. @param ends  of the stream's inputs */
export function editOf(letter: DeadLetter, event: CloudEvent, ends: readonly InputPosition[]): EventEdit | null {
  const [stored, end] = [redrivenEvent(letter), ends.find(({ topic }) => topic === letter.topic)];
  if (stored === null || end === undefined || !isEditOfEvent(event)) return null;
  return { source: stored.source, id: String(stored.redriveof), key: keyOf(stored), end, event };
}

/** For an edited event. */
export function isEditOfEvent(event: unknown): boolean {
  return propertiesOf(event).streamresume === undefined;
}

export class EventEdits {
  readonly #byId = new Map<string, EventEdit[]>();

  /** A later edit of an event replaces an earlier one. */
  constructor(edits: readonly EventEdit[]) {
    const inOrder = edits.toSorted((a, b) => Number(b.event.redrives) - Number(a.event.redrives));
    for (const edit of inOrder) this.#byId.getOrInsert(edit.id, []).push(edit);
  }

  has(id: string): boolean {
    return this.#byId.has(id);
  }

  /** @returns the same event if nobody has edited it */
  of(stored: CloudEvent, topic: string | undefined): CloudEvent {
    return this.find(stored, topic)?.event ?? stored;
  }

  find(stored: CloudEvent, topic: string | undefined): EventEdit | undefined {
    return this.#byId.get(stored.id)?.find(({ source, end }) => source === stored.source && end.topic === topic);
  }
}

/** Whether the edit has given an event of this partition a key of another one. */
export function leavesPartition({ key, event, end }: EventEdit, partition: number): boolean {
  const newKey = keyOf(event);
  return newKey !== null && newKey !== key && partitionOfKey(newKey, end.offsets.length) !== partition;
}
