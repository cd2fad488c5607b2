/** The events that a cursor has fetched, one after the other: copies of those that this process wrote, or decoded from their batches. */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { RangeCutter, StoredRecords } from '../../../../core/events/records/stored-range.ts';
import type { LoggedBatch, LoggedEvent } from '../batches.ts';

export interface EventSequence {
  /** The offset of the current event, or null if no batch is open. */
  readonly offset: number | null;
  readonly isDone: boolean;
  /** Whether `open` would unpack a batch. */
  readonly mustUnpack: boolean;
  /** What the open batch takes, if it had to be unpacked. */
  readonly unpackedBytes: number;
  /** About the size of the current event's record. */
  readonly bytes: number;
  /** The timestamp of its record. Only while there is a current event. */
  readonly timeMs: number;
  /** Only while there is a current event. @throws if it does not decode */
  event(): CloudEvent;
  /** Opens the next batch, unless one is open. */
  open(): void;
  /** Moves on within the open batch. */
  advance(): void;
  /** Takes records without decoding them: see `RangeCutter`. Opening their batch afterwards gives them again. */
  cut?(from: number, max: number): StoredRecords | null;
}

interface CopiedBatch {
  readonly first: number;
  readonly timeMs: number;
  readonly batchBytes: number;
}

export class CopiedEvents implements EventSequence {
  /** The events of a batch are written at the same time. */
  readonly timeMs: number;
  readonly bytes: number;
  readonly mustUnpack = false;
  readonly unpackedBytes = 0;
  readonly #events: readonly CloudEvent[];
  readonly #first: number;
  #index = 0;

  constructor(events: readonly CloudEvent[], { first, timeMs, batchBytes }: CopiedBatch) {
    this.bytes = Math.ceil(batchBytes / events.length);
    this.timeMs = timeMs;
    this.#events = events;
    this.#first = first;
  }

  get offset(): number | null {
    return this.#index < this.#events.length ? this.#first + this.#index : null;
  }

  get isDone(): boolean {
    return this.#index >= this.#events.length;
  }

  open(): void {}

  event(): CloudEvent {
    return this.#events[this.#index] as CloudEvent;
  }

  advance(): void {
    this.#index += 1;
  }
}

export class DecodedEvents implements EventSequence {
  readonly #batches: Iterator<LoggedBatch, void>;
  #nextBatch: LoggedBatch | null;
  #open: LoggedBatch | null = null;
  #current: LoggedEvent | null = null;
  /** For the next batch. */
  #cutter: RangeCutter | null = null;

  constructor(batches: Iterator<LoggedBatch, void>) {
    this.#batches = batches;
    this.#nextBatch = batches.next().value ?? null;
  }

  get isDone(): boolean {
    return this.#open === null && this.#nextBatch === null;
  }

  get mustUnpack(): boolean {
    return this.#open === null && this.#nextBatch?.isPacked === true;
  }

  get unpackedBytes(): number {
    return this.#open?.isPacked === true ? (this.#current?.batchBytes ?? 0) : 0;
  }

  get bytes(): number {
    return (this.#current as LoggedEvent).bytes;
  }

  get offset(): number | null {
    return this.#current?.offset ?? null;
  }

  get timeMs(): number {
    return (this.#current as LoggedEvent).timeMs;
  }

  event(): CloudEvent {
    return (this.#current as LoggedEvent).event();
  }

  open(): void {
    if (this.#open !== null) return;
    this.#open = this.#nextBatch;
    this.#passBatch();
    this.advance();
  }

  cut(from: number, max: number): StoredRecords | null {
    if (this.#open !== null) return null;
    this.#cutter ??= this.#nextBatch?.cutter() ?? null;
    const records = this.#cutter?.cut(from, max) ?? null;
    if (records !== null && this.#cutter?.isDone) this.#passBatch();
    return records;
  }

  #passBatch(): void {
    this.#nextBatch = this.#batches.next().value ?? null;
    this.#cutter = null;
  }

  advance(): void {
    this.#current = this.#open?.events.next().value ?? null;
    if (this.#current === null) this.#open = null;
  }
}
