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
}

const SEGMENT_OFFSETS_MAX = 2 ** 31 - 1;

export class CompactionPass extends RewritePass {
  readonly #options: PassOptions;
  readonly #latest: LatestOffsets;
  /** The map covers everything below, once it is complete. */
  #mapTo: number;
  #tombstonesTo: number;

  constructor(options: PassOptions) {
    const { sources, settings, tombstonesTo } = options;
    const endOffset = sources.at(-1)?.endOffset ?? 0;
    super(options, endOffset);
    this.#options = options;
    this.#latest = new LatestOffsets(settings.compactionKeysMax);
    this.#mapTo = endOffset;
    this.#tombstonesTo = tombstonesTo;
  }

  protected *run(): Slices {
    yield* this.#map();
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

  /** Notes the last offset of each key in the dirty part, as far as there is room for keys. */
  *#map(): Slices {
    const { sources, cleanTo } = this.#options;
    for (const segment of sources) {
      if (segment.endOffset <= cleanTo) continue;
      const memory = new ScanMemory();
      const scan = segment.scan(segment.index().positionOf(cleanTo), CHUNK_BYTES, { memory });
      try {
        for (let found = scan.next(); found !== null; found = scan.next()) {
          if (found.type === 'batch' && !this.#note(found)) return;
          memory.freeEarlier();
          if (this.isSliceOver(found)) yield;
        }
      } finally {
        scan.close();
      }
    }
  }

  /** Skips batches that do not decode: earlier records of their keys stay. False if the map is full. */
  #note(batch: FoundBatch): boolean {
    if (batch.header.isControl || this.isAborted(batch)) return true;
    for (const { key, offset } of recordsOf(batch) ?? []) {
      if (offset < this.#options.cleanTo || key === null || this.#latest.put(key.toString('latin1'), offset)) continue;
      this.#mapTo = offset;
      return false;
    }
    return true;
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
    const kept = this.isAborted(found) ? [] : records.filter((record) => staysInLog(factsOf(record), limits));
    if (kept.length === 0 && !isLast) return null;
    if (kept.length === records.length && !header.isTransactional) return bytes;
    return batchWith({ ...header, isTransactional: false }, kept);
  }
}

function factsOf({ key, offset, valueSize }: RecordView) {
  return { key: key?.toString('latin1') ?? null, offset, isTombstone: valueSize < 0 };
}
