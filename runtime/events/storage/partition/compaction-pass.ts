/**
 * One compaction pass over the sealed segments of a partition: maps the keys, and then rewrites each group of neighbours.
 * core/events/log/partition/compaction.ts decides which records stay. Tombstones after a damaged segment stay, because they may delete
 * records in it.
 *
 * Records of aborted transactions are removed. Those of committed ones become plain records, so the marker of a commit is removed too. The
 * marker of an abort stays, because readers may get it in a list of aborted transactions.
 */

import {
  groupSegments,
  LatestOffsets,
  type PassLimits,
  ReplacedOffsets,
  staysInLog,
} from '../../../../core/events/log/partition/compaction.ts';
import type { RecordView } from '../../../../core/events/records/record-view.ts';
import { readMarker } from '../../../../core/events/records/transaction-marker.ts';
import { ScanMemory } from '../segments/read-memory.ts';
import type { FoundBatch } from './batch-scan.ts';
import { batchWith, CHUNK_BYTES, type CleaningOptions, RewritePass, recordsOf, type Slices } from './rewrite-pass.ts';
import type { Segment } from './segment.ts';
import { SegmentDraft } from './segment-draft.ts';

export interface PassOptions extends CleaningOptions {
  /** Sealed and decided, ascending. They stay until this pass replaces them. */
  readonly sources: readonly Segment[];
  /** Earlier passes have compacted everything below. */
  readonly cleanTo: number;
  /** Tombstones below may be removed. */
  readonly tombstonesTo: number;
  /** Those from this offset on stay all the same, because a stream has yet to read them (E690). */
  readonly keptFrom: number;
  /** Gets the offset of each tombstone that stays only for that reason. */
  readonly onSpared: (offset: number) => void;
  /** Whether something waits for the pass. It then begins no further round. */
  readonly isAwaited: () => boolean;
}

interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

const SEGMENT_OFFSETS_MAX = 2 ** 31 - 1;
/** Retention and the owner's other partitions wait for a pass, and a restart forgets its rounds. */
const ROUNDS_MAX = 64;

export class CompactionPass extends RewritePass {
  readonly #options: PassOptions;
  readonly #replaced = new ReplacedOffsets();
  /** The keys of the latest round. */
  #latest = new LatestOffsets(0);
  /** The rounds so far have followed the keys of all records below. */
  #mapTo: number;
  #tombstonesTo: number;

  constructor(options: PassOptions) {
    const { sources, cleanTo, tombstonesTo } = options;
    super(options, endOf(sources));
    this.#options = options;
    this.#mapTo = cleanTo;
    this.#tombstonesTo = tombstonesTo;
  }

  protected *run(): Slices {
    yield* this.#findReplaced();
    const { settings, sources, spaceRules } = this.#options;
    const bytesMax = Math.min(settings.segmentBytesMax, spaceRules().segmentBytesMax ?? Infinity);
    const limits = { bytesMax, offsetsMax: SEGMENT_OFFSETS_MAX };
    const concerned = sources.filter(({ baseOffset }) => baseOffset < this.#mapTo);
    const groups = groupSegments(concerned, limits);
    for (let group = groups.shift(); group !== undefined; group = groups.shift()) {
      const damaged = yield* this.#compact(group);
      if (damaged === null) continue;
      // Its neighbours on both sides become groups of their own.
      const at = group.indexOf(damaged);
      groups.unshift(...[group.slice(0, at), group.slice(at + 1)].filter((part) => part.length > 0));
    }
  }

  /** The last round keeps its map, so its marks need not be complete. Those of each earlier round must be. */
  *#findReplaced(): Slices {
    const { sources, cleanTo, isAwaited } = this.#options;
    for (let round = 1; ; round += 1) {
      yield* this.#map();
      if (this.#mapTo === endOf(sources) || round === ROUNDS_MAX || isAwaited()) return;
      const isWhole = yield* this.#visit({ from: 0, to: cleanTo }, (key, offset) => {
        if (this.#latest.of(key) > offset) this.#replaced.add(offset);
      });
      if (!isWhole || this.#replaced.isFull) return;
    }
  }

  /** Follows the next keys, as many as there is room for, to the end of the dirty part. */
  *#map(): Slices {
    const { sources, settings } = this.#options;
    const latest = new LatestOffsets(settings.compactionKeysMax);
    const dirty = { from: this.#mapTo, to: endOf(sources) };
    this.#latest = latest;
    this.#mapTo = dirty.to;
    yield* this.#visit(dirty, (key, offset) => {
      const earlier = latest.of(key);
      if (earlier >= 0) this.#replaced.add(earlier);
      if (!latest.put(key, offset)) this.#mapTo = Math.min(this.#mapTo, offset);
    });
  }

  /**
   * Calls back for each committed record with a key that is not marked yet. It skips damage: earlier records of those keys stay.
   * @returns whether it has skipped nothing
   */
  *#visit({ from, to }: OffsetRange, onRecord: (key: string, offset: number) => void): Slices<boolean> {
    let isWhole = true;
    for (const segment of this.#options.sources) {
      const end = Math.min(to, segment.endOffset);
      if (Math.max(from, segment.baseOffset) >= end) continue;
      const memory = new ScanMemory();
      const position = from > segment.baseOffset ? segment.index().positionOf(from) : 0;
      const scan = segment.scan(position, CHUNK_BYTES, { memory });
      try {
        for (let found = scan.next(); found !== null; found = scan.nextOffset < end ? scan.next() : null) {
          const records = found.type === 'batch' ? this.#committedIn(found) : null;
          isWhole &&= records !== null;
          for (const record of records ?? []) {
            const { offset } = record;
            const key = offset < from || offset >= to || this.#replaced.has(offset) ? null : record.key;
            if (key !== null) onRecord(key.toString('latin1'), offset);
          }
          memory.freeEarlier();
          if (this.isSliceOver(found)) yield;
        }
        isWhole &&= scan.nextOffset >= end;
      } finally {
        scan.close();
      }
    }
    return isWhole;
  }

  /** Null for a batch that does not decode. */
  #committedIn(batch: FoundBatch): readonly RecordView[] | null {
    return batch.header.isControl || this.isAborted(batch) ? [] : recordsOf(batch);
  }

  /** Writes the remaining records of a group of neighbours into one file. @returns a damaged segment: then nothing was written */
  *#compact(group: readonly Segment[]): Slices<Segment | null> {
    const [first, ...others] = group;
    if (first === undefined) return null;
    const { place } = this.#options;
    const { endOffset } = group.at(-1) ?? first;
    const cleanTo = Math.min(endOffset, this.#mapTo);
    const atMs = Math.max(...group.map(({ facts }) => facts.atMs));
    const file = new SegmentDraft(place, { baseOffset: first.baseOffset, cleanTo, atMs });
    try {
      for (const segment of group) {
        const damage = yield* this.rewrite(segment, file, endOffset);
        if (damage === null) continue;
        this.#tombstonesTo = 0;
        const { position, reason } = damage;
        this.#options.warn(`segment ${segment.path} is not compacted: it is damaged at byte ${position}: ${reason}`);
        return segment;
      }
      if (others.length === 0 && file.bytes === first.bytes) first.markClean(cleanTo);
      else yield* this.replace([first, ...others], file);
    } finally {
      file.discard();
    }
    return null;
  }

  protected remainsOf(found: FoundBatch, isLast: boolean): Buffer | null | 'unreadable' {
    const { header, chunk, at } = found;
    const bytes = chunk.subarray(at, at + header.bytes);
    if (header.isControl) return isLast || readMarker(bytes, header)?.isCommit !== true ? bytes : null;
    const records = recordsOf(found);
    if (records === null) return 'unreadable';
    const limits: PassLimits = { latest: this.#latest, mapTo: this.#mapTo, tombstonesTo: this.#tombstonesTo };
    const stays = (record: RecordView) => !this.#replaced.has(record.offset) && this.#stays(record, limits);
    const kept = this.isAborted(found) ? [] : records.filter(stays);
    if (kept.length === 0 && !isLast) return null;
    if (kept.length === records.length && !header.isTransactional) return bytes;
    return batchWith({ ...header, isTransactional: false }, kept);
  }

  #stays(record: RecordView, limits: PassLimits): boolean {
    const facts = factsOf(record);
    if (staysInLog(facts, limits)) return true;
    const isSpared = facts.offset >= this.#options.keptFrom && staysInLog(facts, { ...limits, tombstonesTo: 0 });
    if (isSpared) this.#options.onSpared(facts.offset);
    return isSpared;
  }
}

function endOf(segments: readonly Segment[]): number {
  return segments.at(-1)?.endOffset ?? 0;
}

function factsOf({ key, offset, valueSize }: RecordView) {
  return { key: key?.toString('latin1') ?? null, offset, isTombstone: valueSize < 0 };
}
