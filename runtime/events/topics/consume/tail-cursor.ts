/**
 * Reads one partition ahead for `tailTopic`, which needs the time of each partition's next event.
 *
 * It keeps no more than its share in unpacked bytes, and all cursors of the process have one budget. Of an event that it cannot keep,
 * it remembers the place, and reads it again when it is the event's turn.
 */

import { LARGE_RECORD_BYTES } from '../../../../core/events/envelope/carried-record.ts';
import { EvictingBudget } from '../../../../core/kit/evicting-budget.ts';
import { Fifo } from '../../../../core/kit/fifo.ts';
import { noteLargeGarbage } from '../../../kit/large-garbage.ts';
import { unpackedBytesSoFar } from '../../storage/records/batch-compression.ts';
import { decodedBytes, type LoggedEvent, readEvents } from '../batches.ts';
import type { Partition, ReadReply } from '../partition.ts';

const ALL_BYTES_MAX = 32 << 20;
/** A cursor's share, in the bytes that it fetches at once. */
const SHARE_FACTOR = 4;

const ALL_CURSORS = new EvictingBudget<TailCursor>(ALL_BYTES_MAX, (cursor) => cursor.unload());

interface HeadEvent {
  readonly offset: number;
  /** When it was appended, or a time before it if that is later, because the clock was set back. */
  readonly timeMs: number;
  /** Null until `load`. */
  readonly logged: LoggedEvent | null;
}

interface CursorRange {
  readonly start: number;
  readonly end: number;
  /** Of one fetch. */
  readonly bytes: number;
}

export class TailCursor {
  readonly partition: Partition;
  readonly #end: number;
  readonly #bytes: number;
  readonly #problems: string[] = [];
  readonly #events = new Fifo<HeadEvent>();
  #next: number;
  #timeMs = 0;
  /** A part that is fetched again brings its problem again. */
  #lastProblem: string | null = null;

  constructor(partition: Partition, { start, end, bytes }: CursorRange) {
    this.partition = partition;
    this.#next = start;
    this.#end = end;
    this.#bytes = bytes;
  }

  /** Whether more can be fetched. */
  get isBehind(): boolean {
    return this.#next < Math.min(this.#end, this.partition.highWater);
  }

  /** When the next event was appended; null: none is fetched. Problems come first. */
  get headMs(): number | null {
    return this.#problems.length > 0 ? 0 : (this.#events.peek()?.timeMs ?? null);
  }

  /** Whether nothing is fetched, but something can be. */
  get isDry(): boolean {
    return this.headMs === null && this.isBehind;
  }

  /** Fetches until there is something to take, or nothing left. */
  async fill(): Promise<void> {
    while (this.isDry) await this.#fetch('if it fits');
  }

  takeProblem(): string | null {
    return this.#problems.shift() ?? null;
  }

  take(): HeadEvent {
    const head = this.#events.shift();
    if (head === undefined) throw new RangeError('nothing is there to be taken');
    if (this.#events.size === 0) ALL_CURSORS.release(this);
    return head;
  }

  /** Fetches an event again that was taken without its content. It is the next one then, unless it was removed meanwhile. */
  async load({ offset }: HeadEvent): Promise<void> {
    this.#next = offset;
    await this.#fetch('always');
  }

  /** Frees its memory. It can still be used. */
  unload(): void {
    ALL_CURSORS.release(this);
    const [head] = this.#events.drain();
    if (head === undefined) return;
    this.#events.push({ ...head, logged: null });
    this.#next = head.offset + 1;
    this.#timeMs = head.timeMs;
  }

  async #fetch(keepFirst: 'always' | 'if it fits'): Promise<void> {
    const { partition } = this;
    const from = this.#next;
    const reply = await partition.read(from, this.#bytes);
    if (reply === null) throw new Error(`topic ${partition.topic} was closed while it was read`);
    if (reply.next <= from) {
      throw new Error(`topic ${partition.topic}, partition ${partition.index}: nothing follows offset ${from}`);
    }
    if (reply.problem !== null) this.#report(reply.problem);
    const unpackedBefore = unpackedBytesSoFar();
    ALL_CURSORS.hold(this, this.#keep(reply, keepFirst));
    const unpacked = unpackedBytesSoFar() - unpackedBefore;
    if (unpacked >= LARGE_RECORD_BYTES) noteLargeGarbage(unpacked);
  }

  /** @returns the bytes that it keeps */
  #keep(reply: ReadReply, keepFirst: 'always' | 'if it fits'): number {
    const { topic, index: partition } = this.partition;
    const share = SHARE_FACTOR * this.#bytes;
    const problems: string[] = [];
    const onProblem = (text: string): void => void problems.push(text);
    const events = readEvents(reply, { topic, partition, from: this.#next, onProblem });
    let kept = 0;
    for (;;) {
      const { done, value } = events.next();
      const isFirst = this.#events.size === 0;
      // It is found again after the events before it.
      if (problems.length > 0 && !isFirst) return kept;
      for (const text of problems.splice(0)) this.#report(text);
      if (done === true || value.offset >= this.#end) break;
      const isKept = kept + decodedBytes(value) <= share || (isFirst && keepFirst === 'always');
      if (!isKept && !isFirst) return kept;
      if (!isKept) {
        this.#push(value, null);
        return kept;
      }
      this.#push(value, value.batchBytes > share + value.bytes ? value.detached() : value);
      kept += decodedBytes(value);
    }
    this.#next = reply.next;
    return kept;
  }

  #push({ offset, timeMs }: LoggedEvent, logged: LoggedEvent | null): void {
    this.#timeMs = Math.max(this.#timeMs, timeMs);
    this.#events.push({ offset, timeMs: this.#timeMs, logged });
    this.#next = offset + 1;
  }

  #report(problem: string): void {
    if (problem !== this.#lastProblem) this.#problems.push(problem);
    this.#lastProblem = problem;
  }
}
