/**
 * Removes selected records from a partition's segments. It reads each segment, and rewrites only those that have such a record.
 *
 * Every batch keeps its header, even without records, and every marker stays. So offsets, sequence numbers and transactions don't change,
 * including undecided ones. Segments are rewritten oldest first: after a crash, a tombstone is never gone before the value that it deletes.
 * For the same reason, the tombstones after a damaged segment stay.
 */

import type { RecordSelector } from '../../../../core/events/erase/erased-records.ts';
import type { RecordView } from '../../../../core/events/records/record-view.ts';
import type { FoundBatch } from './batch-scan.ts';
import { batchWith, CHUNK_BYTES, type CleaningOptions, RewritePass, recordsOf, type Slices } from './rewrite-pass.ts';
import type { Segment } from './segment.ts';
import { SegmentDraft } from './segment-draft.ts';

export interface EraseSelection {
  readonly isErased: RecordSelector;
  /** Records from this offset on stay. */
  readonly before: number;
  /** Only counts. */
  readonly isDryRun: boolean;
}

export interface ErasedRecords {
  readonly records: number;
  /** The paths of damaged segments, which may still have such records. */
  readonly damaged: readonly string[];
  /** The keys of the records. The partition's owner adds them. */
  readonly keys?: readonly string[];
}

export class ErasePass extends RewritePass {
  readonly result = { records: 0, damaged: [] as string[] };
  readonly #options: CleaningOptions;
  readonly #selection: EraseSelection;
  readonly #sources: readonly Segment[];

  /** @param sources  ascending; sealed, unless it is a dry run */
  constructor(options: CleaningOptions, selection: EraseSelection, sources: readonly Segment[]) {
    super(options, selection.before);
    this.#options = options;
    this.#selection = selection;
    this.#sources = sources;
  }

  protected *run(): Slices {
    const { place } = this.#options;
    const { before, isDryRun } = this.#selection;
    for (const segment of this.#sources.filter(({ baseOffset, bytes }) => baseOffset < before && bytes > 0)) {
      const { records, isDamaged } = yield* this.#count(segment);
      let isLeft = isDamaged;
      // A replaced owner may have written batches after the segment's end.
      if (!isDryRun && (records > 0 || isDamaged || place.files.sizeOf(segment.baseOffset) > segment.bytes))
        isLeft = !(yield* this.#erase(segment));
      if (isLeft) this.result.damaged.push(segment.path);
      else this.result.records += records;
    }
  }

  protected remainsOf(found: FoundBatch): Buffer | 'unreadable' {
    const { header, chunk, at } = found;
    const records = header.isControl ? [] : recordsOf(found);
    if (records === null) return 'unreadable';
    const kept = this.#keptOf(found, records);
    return kept.length === records.length ? chunk.subarray(at, at + header.bytes) : batchWith(header, kept);
  }

  *#count(segment: Segment): Slices<{ readonly records: number; readonly isDamaged: boolean }> {
    const counted = { records: 0, isDamaged: false };
    const scan = segment.scan(0, CHUNK_BYTES);
    try {
      for (let found = scan.next(); found !== null; found = scan.next()) {
        const records = found.type !== 'batch' ? null : found.header.isControl ? [] : recordsOf(found);
        if (found.type !== 'batch' || records === null) counted.isDamaged = true;
        else counted.records += records.length - this.#keptOf(found, records).length;
        if (this.isSliceOver(found)) yield;
      }
    } finally {
      scan.close();
    }
    return counted;
  }

  /** @returns false if the segment is damaged, and stays as it is */
  *#erase(segment: Segment): Slices<boolean> {
    const { baseOffset, cleanTo, atMs } = segment.facts;
    const file = new SegmentDraft(this.#options.place, { baseOffset, cleanTo, atMs });
    try {
      if ((yield* this.rewrite(segment, file, segment.endOffset)) !== null) return false;
      yield* this.replace([segment], file);
      return true;
    } finally {
      file.discard();
    }
  }

  #keptOf(found: FoundBatch, records: readonly RecordView[]): readonly RecordView[] {
    const { isErased, before } = this.#selection;
    const isAborted = this.isAborted(found);
    const keepsTombstones = this.result.damaged.length > 0;
    return records.filter(
      (record) => record.offset >= before || (keepsTombstones && record.valueSize < 0) || !isErased(record, isAborted),
    );
  }
}
