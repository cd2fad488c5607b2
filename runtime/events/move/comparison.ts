/**
 * Compares a partition with its copy, piece by piece as both grow, and finds the offsets in the copy that match those of the source.
 * It keeps one pair of offsets for every `SAMPLE_EVERY` records, and reads again from there to find a group's position.
 */

import { createHash } from 'node:crypto';
import { combinePlaces, type GroupPosition } from '../../../core/events/groups/offset-tracker.ts';
import {
  deletesAnything,
  isSameRecord,
  mayDelete,
  type RecordAtOffset,
  recordBytes,
  relate,
} from '../../../core/events/move/moved-records.ts';
import type { MoveSide } from './move-sides.ts';

const SAMPLE_EVERY = 10_000;

export interface ComparedSides {
  readonly source: MoveSide;
  readonly target: MoveSide;
  /** The time by which retention is judged. */
  readonly nowMs: () => number;
  readonly signal: AbortSignal;
}

/** The same place on both sides. */
interface Offsets {
  readonly source: number;
  readonly copy: number;
}

export class Comparison {
  /** Found on both sides, the same. */
  events = 0;
  deletedThere = 0;
  erasedThere = 0;
  readonly #sides: ComparedSides;
  readonly #partition: number;
  readonly #hash = createHash('sha256');
  /** Everything before it is compared. */
  #end: Offsets = { source: 0, copy: 0 };
  readonly #samples: Offsets[] = [];
  /** The source offset of the last record that both sides have. */
  #last = -1;
  /** Ranges of the copy that the source has lost since an earlier move, as by an erase. No group may get them. */
  readonly #gone: [first: number, next: number][] = [];

  constructor(sides: ComparedSides, partition: number) {
    this.#sides = sides;
    this.#partition = partition;
  }

  get checksum(): Buffer {
    return this.#hash.copy().digest();
  }

  /** Continues up to these ends, and yields now and then. @throws Error where the copy differs, with the place */
  async *compare(end: Offsets): AsyncGenerator<void> {
    const [source, copy] = this.#cursors(this.events === 0 ? await this.#commonStart(end) : this.#end, end);
    for (let record = await source.head(); record !== null; record = await source.next()) {
      const head = await copy.head();
      const found = await this.#find(record, copy, this.events === 0);
      if (typeof found === 'string') {
        if (found === 'erased') this.erasedThere += 1;
        else this.deletedThere += 1;
        continue;
      }
      this.#noteGone(head, found.offset);
      if (this.events % SAMPLE_EVERY === 0) this.#samples.push({ source: record.offset, copy: found.offset });
      this.#hash.update(recordBytes(record));
      this.#last = record.offset;
      this.events += 1;
      if (this.events % SAMPLE_EVERY !== 0) continue;
      this.#sides.signal.throwIfAborted();
      yield;
    }
    this.#noteGone(await copy.head(), end.copy);
    for (let rest = await copy.head(); rest !== null; rest = await copy.next()) {
      if (this.#mayLack(rest, this.events === 0)) continue;
      const what = `partition ${this.#partition}, from offset ${rest.offset} on`;
      throw new Error(
        `${this.#sides.target.name} has events that ${this.#sides.source.name} lacks: ${what}. ${REMEDY}`,
      );
    }
    this.#end = end;
  }

  /** Compaction leaves too many gaps to keep. A move of all topics replaces such a copy. */
  #noteGone(first: RecordAtOffset | null, next: number): void {
    if (first !== null && first.offset < next && this.#sides.source.settings.cleanup === 'delete')
      this.#gone.push([first.offset, next]);
  }

  /**
   * In a move back, the copy may begin with records that the source has deleted. They are skipped. Otherwise every old record of the
   * source would count as deleted here, and groups would skip those that they have not read.
   */
  async #commonStart(end: Offsets): Promise<Offsets> {
    const { source, target, signal } = this.#sides;
    if (!deletesAnything(source.settings) || !deletesAnything(target.settings)) return this.#end;
    const [records, copy] = this.#cursors(this.#end, end);
    const first = await records.head();
    // A copy that has origins needs no search.
    for (let found = await copy.head(); first !== null && found?.origin === null; found = await copy.next()) {
      signal.throwIfAborted();
      if (isSameRecord(first, found)) return { source: first.offset, copy: found.offset };
    }
    return this.#end;
  }

  /** The same position in the copy, with the events that were handled out of order. */
  async positionOf({ offset, ahead }: GroupPosition): Promise<GroupPosition> {
    const found = await this.#offsetsOf([offset, ...ahead.flat()]);
    const at = (wanted: number): number => found.get(wanted) ?? this.#end.copy;
    const ranges = ahead.map(([first, next]) => [at(first), at(next)] as const).filter(([first, next]) => first < next);
    // Ranges may touch each other now.
    return combinePlaces({ offset: at(offset), ahead: ranges }, { offset: 0, ahead: this.#gone });
  }

  /** The source offset up to which retention has removed the copy, also since it was compared. */
  async firstKept(): Promise<number> {
    const { target } = this.#sides;
    const start = await target.startOf(this.#partition);
    if (start === 0 || target.settings.cleanup !== 'delete') return 0;
    const [source, copy] = this.#cursors(this.#samples[0] ?? this.#end, this.#end);
    for (let record = await source.head(); record !== null; record = await source.next()) {
      const same = await this.#find(record, copy, true);
      // A scan returns whole batches, and the first may begin before the start.
      if (typeof same !== 'string' && same.offset >= start) return record.offset;
    }
    return this.#end.source;
  }

  /** For each offset, where the copy has the first record at or after it. Absent: it has none. */
  async #offsetsOf(offsets: readonly number[]): Promise<ReadonlyMap<number, number>> {
    const wanted = offsets.filter((offset) => offset <= this.#last).sort((a, b) => b - a);
    const found = new Map<number, number>();
    const sample = this.#samples.findLast(({ source }) => source <= (wanted.at(-1) ?? -1)) ?? this.#samples[0];
    if (sample === undefined || wanted.length === 0) return found;
    const [source, copy] = this.#cursors(sample, this.#end);
    for (let record = await source.head(); record !== null && wanted.length > 0; record = await source.next()) {
      const same = await this.#find(record, copy, found.size === 0);
      while (typeof same !== 'string' && (wanted.at(-1) ?? Infinity) <= record.offset)
        found.set(wanted.pop() ?? 0, same.offset);
    }
    return found;
  }

  #cursors(from: Offsets, end: Offsets): readonly [RecordCursor, RecordCursor] {
    const { source, target } = this.#sides;
    return [
      new RecordCursor(source, this.#partition, { from: from.source, end: end.source }),
      new RecordCursor(target, this.#partition, { from: from.copy, end: end.copy }),
    ];
  }

  /** Finds the matching record and moves the cursor past it. If it is missing, returns the reason. */
  async #find(
    record: RecordAtOffset,
    copy: RecordCursor,
    isFirst: boolean,
  ): Promise<RecordAtOffset | 'deleted' | 'erased'> {
    const { source, target, nowMs } = this.#sides;
    const isTrimmed = await copy.isTrimmed();
    const mayBeDeleted = mayDelete(target.settings, record, { nowMs: nowMs(), isFirst, isTrimmed });
    const head = await copy.head();
    for (let found = head; ; found = await copy.next()) {
      const isEqual = found !== null && isSameRecord(record, found);
      const relation = relate({ source: record, copy: found, isEqual, mayBeDeleted });
      if (relation === 'same' && found !== null) {
        copy.take();
        return found;
      }
      if (relation === 'missing' && mayBeDeleted) return 'deleted';
      if (this.#wasErased(record, copy)) return 'erased';
      if (relation === 'extra' && found !== null && this.#mayLack(found, isFirst)) continue;
      if (found === head && this.#fillsGap(record, copy)) return 'erased';
      const what = `partition ${this.#partition}, offset ${record.offset} of ${source.name}`;
      const where = found === null ? 'has an end before it' : `has something else at offset ${found.offset}`;
      throw new Error(`the copy differs at ${what}: ${target.name} ${where}. ${REMEDY}`);
    }
  }

  /** An erase on Kafka also cleans the old topic here. In a move back, Kafka's record names the offset that it had there. */
  #wasErased({ origin, record }: RecordAtOffset, copy: RecordCursor): boolean {
    if (origin === null || record.key === null || !copy.skips(origin)) return false;
    return this.#sides.target.mayHaveErased?.(this.#partition, origin) === true;
  }

  /**
   * A record that was written on Kafka names no offset here. But an aborted move back may have copied it, and an erase removed it
   * since. Each unused offset before the copy's next record accounts for one such record.
   */
  #fillsGap({ origin, record }: RecordAtOffset, copy: RecordCursor): boolean {
    const offset = origin === null && record.key !== null ? copy.takeUnused() : null;
    return offset !== null && this.#sides.target.mayHaveErased?.(this.#partition, offset) === true;
  }

  /** Whether the source may have deleted this record of the copy. One with an origin has surely been there. */
  #mayLack(record: RecordAtOffset, isFirst: boolean): boolean {
    const { settings } = this.#sides.source;
    if (isFirst || record.origin !== null) return deletesAnything(settings);
    return mayDelete(settings, record, { nowMs: this.#sides.nowMs(), isFirst });
  }
}

const REMEDY = 'Save what you need of it, delete it there, and start again';

/** One record after another, of pieces that are fetched when they are needed. */
class RecordCursor {
  readonly #pieces: AsyncIterator<readonly RecordAtOffset[]>;
  #piece: readonly RecordAtOffset[] = [];
  #at = 0;
  #isOver = false;
  /** The offset after the last record that was taken. */
  #from: number;
  readonly #end: number;
  readonly #readStart: () => Promise<number>;
  #start: number | null = null;

  constructor(side: MoveSide, partition: number, { from, end }: { readonly from: number; readonly end: number }) {
    this.#pieces = side.scan(partition, from, end)[Symbol.asyncIterator]();
    this.#from = from;
    this.#end = end;
    this.#readStart = () => side.startOf(partition);
  }

  /** The record that is next; null at the end. */
  async head(): Promise<RecordAtOffset | null> {
    while (this.#at >= this.#piece.length && !this.#isOver) {
      const next = await this.#pieces.next();
      this.#isOver = next.done === true;
      this.#piece = next.done === true ? [] : next.value;
      this.#at = 0;
    }
    return this.#piece[this.#at] ?? null;
  }

  /** Whether the offset is in the gap before the record that `head` has returned. */
  skips(offset: number): boolean {
    return this.#from <= offset && offset < (this.#piece[this.#at]?.offset ?? this.#end);
  }

  /** Moves past one offset of that gap. @returns the offset, or null if none is left */
  takeUnused(): number | null {
    return this.skips(this.#from) ? this.#from++ : null;
  }

  /** Whether retention has removed offsets right before the record that is next. */
  async isTrimmed(): Promise<boolean> {
    if (this.#start === null) {
      // In this order, the start covers all that the scan has missed at its beginning.
      await this.head();
      this.#start = await this.#readStart();
    }
    return this.#from < this.#start;
  }

  take(): void {
    this.#from = (this.#piece[this.#at]?.offset ?? this.#end) + 1;
    this.#at += 1;
  }

  next(): Promise<RecordAtOffset | null> {
    this.take();
    return this.head();
  }
}
