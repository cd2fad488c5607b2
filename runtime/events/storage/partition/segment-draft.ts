/**
 * A sealed segment while it is written: the result of a compaction, or of a conversion.
 *
 *     open (a temporary name) ──add──> full ──finish──> synced ──place──> renamed, over a segment of this name if there is one
 *
 * It is not read before `place`. After a crash, the next opening removes it.
 */

import { nextOffsetOf, readBatchHeader } from '../../../../core/events/batch-bytes/batch-header.ts';
import { NO_TIME_MS, type SegmentFacts } from '../../../../core/events/log/partition/segment-checkpoint.ts';
import { latestTimeIn, SegmentIndex } from '../../../../core/events/log/partition/segment-index.ts';
import { type SyncCallback, writeFully } from '../../../kit/files/file-system.ts';
import { Segment, type SegmentOptions } from './segment.ts';

export type DraftFacts = Pick<SegmentFacts, 'baseOffset' | 'cleanTo' | 'atMs'>;

/** Bytes gathered before they are written. */
const WRITE_BYTES = 256 << 10;

export class SegmentDraft {
  readonly #facts: DraftFacts;
  readonly #place: SegmentOptions;
  readonly #path: string;
  readonly #temporary: string;
  readonly #index: SegmentIndex;
  #fd: number | null;
  readonly #waiting = Buffer.allocUnsafeSlow(WRITE_BYTES);
  #waitingBytes = 0;
  #written = 0;
  #maxTimeMs = NO_TIME_MS;
  #endOffset: number;

  /** @throws a system error */
  constructor(place: SegmentOptions, facts: DraftFacts) {
    this.#facts = facts;
    this.#endOffset = facts.baseOffset;
    this.#place = place;
    this.#path = place.files.pathOf(facts.baseOffset, 'log');
    this.#index = new SegmentIndex(facts.baseOffset, place.indexIntervalBytes);
    const { files } = place.files;
    this.#temporary = place.files.temporaryOf(this.#path);
    files.remove(this.#temporary);
    this.#fd = files.open(this.#temporary, 'create');
  }

  get bytes(): number {
    return this.#written + this.#waitingBytes;
  }

  /** After the last batch. */
  get endOffset(): number {
    return this.#endOffset;
  }

  /** Copies a batch that already has its offsets. @throws a system error */
  add(batch: Buffer): void {
    const header = readBatchHeader(batch, 0);
    this.#index.note(header, this.bytes);
    this.#endOffset = nextOffsetOf(header);
    this.#maxTimeMs = Math.max(this.#maxTimeMs, latestTimeIn(header));
    for (let at = 0; at < batch.length;) {
      const copied = batch.copy(this.#waiting, this.#waitingBytes, at);
      at += copied;
      this.#waitingBytes += copied;
      if (this.#waitingBytes === WRITE_BYTES) this.#flush();
    }
  }

  /** Writes the rest, and makes the file durable. @throws a system error */
  finish(done: SyncCallback): void {
    this.#flush();
    this.#place.files.files.datasync(this.#descriptor(), done);
  }

  /** Gives the file its name, which is not durable yet. @throws a system error */
  place(): Segment {
    const { files } = this.#place;
    files.removeIndex(this.#facts.baseOffset);
    files.files.rename(this.#temporary, this.#path);
    this.#close();
    const segment = new Segment(
      this.#place,
      { ...this.#facts, endOffset: this.#endOffset, bytes: this.#written, maxTimeMs: this.#maxTimeMs },
      this.#index,
    );
    segment.writeIndex();
    segment.forget();
    return segment;
  }

  /** Removes the file, unless it was placed. */
  discard(): void {
    if (this.#fd === null) return;
    this.#close();
    this.#place.files.files.remove(this.#temporary);
  }

  #flush(): void {
    const bytes = this.#waiting.subarray(0, this.#waitingBytes);
    writeFully(this.#place.files.files, this.#descriptor(), bytes, this.#written);
    this.#written += bytes.length;
    this.#waitingBytes = 0;
  }

  #descriptor(): number {
    if (this.#fd === null) throw new Error(`${this.#temporary} is closed`);
    return this.#fd;
  }

  #close(): void {
    if (this.#fd !== null) this.#place.files.files.close(this.#fd);
    this.#fd = null;
  }
}
