/**
 * Events of a merge's inputs as columns: a piece of one partition, or a batch in the merge's order. An event that is still bytes has
 * no object of its own, because that would outlast several collections while it waits for its turn and for its commit.
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import { eventTimeMs } from '../operators/event-clock.ts';
import type { HeaderPattern } from '../records/header-pattern.ts';
import { type BatchBody, recordAt } from '../records/record-view.ts';
import { UnreadRecord } from '../records/unread-record.ts';
import type { TimedRow } from './row-times.ts';

/** A batch may end after one event, so its columns begin small. */
const ROOM_AT_FIRST = 32;
const GROWTH = 4;

export interface StoredInput {
  readonly offset: number;
  readonly event: CloudEvent;
  /** Set for an `UnreadRecord`: its event's time. Don't ask for the event itself, because that decodes it. */
  readonly eventMs?: number;
  /** The time by which it is sorted, if that is not the event's. */
  readonly sortTime?: string;
  /** The timestamp of its record. */
  readonly timeMs?: number | undefined;
  /** About the size of its record. */
  readonly bytes?: number | undefined;
  readonly schemaFault?: string | undefined;
  /** The merge's reader will fail on it. */
  readonly isUnreadable?: boolean;
  /** When it was first stored, if a reprocess merges it again, or its input has an `aheadMs`. */
  readonly storedMs?: number | undefined;
}

export interface InputPlace {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
}

export interface MergedEvent extends InputPlace {
  readonly stored: StoredInput;
}

/** It is a class for the same reason as `OpenedEvent`. */
export class DecodedInput implements MergedEvent {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly stored: StoredInput;

  constructor({ topic, topicId, partition }: InputPlace, stored: StoredInput) {
    this.topic = topic;
    this.topicId = topicId;
    this.partition = partition;
    this.stored = stored;
  }
}

/** What undecoded records of one stored batch have in common. */
export interface RecordKind extends InputPlace {
  readonly stored: null;
  readonly body: BatchBody;
  /** Null on a worker thread, which compares the headers itself. */
  readonly pattern: HeaderPattern | null;
  readonly isTimeFilled: boolean;
}

export function canBeRead({ schemaFault, isUnreadable }: StoredInput): boolean {
  return schemaFault === undefined && isUnreadable !== true;
}

/** The time that its step will give it; NaN if that is the time of its handling. */
export function timeMsOf(one: StoredInput): number {
  return one.sortTime === undefined ? (one.eventMs ?? eventTimeMs(one.event, Number.NaN)) : Date.parse(one.sortTime);
}

/** Each column has one item for each event, and room for more. */
export class InputColumns {
  length = 0;
  /** The kind of its record, or the decoded event. */
  readonly items: (RecordKind | MergedEvent)[];
  offsets: Float64Array;
  /** See `timeMsOf`. */
  timesMs: Float64Array;
  /** By this time it takes its turn. */
  dueMs: Float64Array;
  /** Where its record begins in its batch. */
  begins: Int32Array;
  /** About the size of its record. */
  sizes: Int32Array;

  /** @param lengthMax  how many events it can expect at most */
  constructor(lengthMax: number, roomAtFirst = ROOM_AT_FIRST) {
    const room = Math.max(1, Math.min(lengthMax, roomAtFirst));
    this.items = new Array(room);
    this.offsets = new Float64Array(room);
    this.timesMs = new Float64Array(room);
    this.dueMs = new Float64Array(room);
    this.begins = new Int32Array(room);
    this.sizes = new Int32Array(room);
  }

  /** For events that are objects already. An `UnreadRecord` among them has to come from `at`. */
  static of(events: readonly MergedEvent[]): InputColumns {
    const columns = new InputColumns(events.length, Infinity);
    for (const event of events) columns.set(columns.length++, event);
    return columns;
  }

  /** Call it before you add an event to full columns. */
  grow(): void {
    const room = GROWTH * this.offsets.length;
    this.items.length = room;
    this.offsets = filled(new Float64Array(room), this.offsets);
    this.timesMs = filled(new Float64Array(room), this.timesMs);
    this.dueMs = filled(new Float64Array(room), this.dueMs);
    this.begins = filled(new Int32Array(room), this.begins);
    this.sizes = filled(new Int32Array(room), this.sizes);
  }

  set(at: number, event: MergedEvent): void {
    const { stored } = event;
    const isRecord = stored instanceof UnreadRecord;
    this.items[at] = isRecord ? (stored.place as RecordKind) : event;
    this.offsets[at] = stored.offset;
    this.timesMs[at] = timeMsOf(stored);
    this.begins[at] = isRecord ? stored.begin : 0;
    this.sizes[at] = stored.bytes ?? 0;
  }

  /** One event as an object. */
  at(at: number): StoredInput {
    const item = this.items[at] as RecordKind | MergedEvent;
    return item.stored ?? new UnreadRecord(recordAt(item.body, this.begins[at] as number), item, this.timesMs[at]);
  }

  /** All of them as objects. */
  list(): readonly MergedEvent[] {
    return Array.from({ length: this.length }, (_, at) => {
      const item = this.items[at] as RecordKind | MergedEvent;
      return item.stored === null ? new DecodedInput(item, this.at(at)) : item;
    });
  }

  canBeRead(at: number): boolean {
    const { stored } = this.items[at] as RecordKind | MergedEvent;
    return stored === null || canBeRead(stored);
  }

  /** The size of the events from one position to before another. */
  bytesOf(from: number, to: number): number {
    let bytes = 0;
    for (let at = from; at < to; at += 1) bytes += this.sizes[at] as number;
    return bytes;
  }

  /**
   * For a piece of one partition.
   * @param aheadMs  later times may come from a wrong clock. Such an event must not hold up the present ones behind it
   */
  setDueTimes(nowMs: number, aheadMs: number): void {
    let followingMs = Infinity;
    for (let at = this.length - 1; at >= 0; at -= 1) {
      const { stored } = this.items[at] as RecordKind | MergedEvent;
      const timeMs = this.timesMs[at] as number;
      const hasTime = !Number.isNaN(timeMs) && (stored === null || canBeRead(stored));
      if (hasTime && timeMs <= (stored?.storedMs ?? nowMs) + aheadMs) followingMs = timeMs;
      this.dueMs[at] = hasTime ? Math.min(timeMs, followingMs) : -Infinity;
    }
  }

  timedRows(): readonly TimedRow[] {
    return Array.from({ length: this.length }, (_, at) => ({
      offset: this.offsets[at] as number,
      timeMs: neededFromMs(this.canBeRead(at), this.timesMs[at] as number),
    }));
  }
}

/** No value needs a row that cannot be read, and any value may need one without a time. */
export function neededFromMs(isReadable: boolean, timeMs: number): number {
  if (!isReadable) return Infinity;
  return Number.isNaN(timeMs) ? -Infinity : timeMs;
}

function filled<Column extends Float64Array | Int32Array>(larger: Column, column: Column): Column {
  larger.set(column);
  return larger;
}
