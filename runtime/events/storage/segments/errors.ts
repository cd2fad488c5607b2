/**
 * Errors of a partition's files. Each names the file, the cause and the next step, and has a stable `code`. None of them leaves anything
 * half done: acknowledged events stay in the log.
 */

import type { Refusal } from '../../../../core/events/log/partition/refusal.ts';
import { StorageError, systemCodeOf } from '../../../kit/files/storage-errors.ts';

/** A segment could not be written. Nothing of the batch is in the log. */
export class SegmentWriteError extends StorageError {
  static override readonly code: string = 'SEGMENT_WRITE';
  /** The system's code: ENOSPC, EDQUOT, EIO … */
  readonly systemCode: string;
  /** Whether the same batch may be appended later. */
  readonly retryable: boolean;

  constructor(path: string, cause: unknown, advice = 'nothing was appended') {
    const systemCode = systemCodeOf(cause);
    super(`segment ${path} cannot be written (${systemCode}): ${advice}`, path, { cause });
    this.systemCode = systemCode;
    this.retryable = isFull(systemCode);
  }
}

/** The disk is full: the batch was not appended, and the log stays readable. Make room, and append again. */
export class DiskFullError extends SegmentWriteError {
  static override readonly code = 'DISK_FULL';
  constructor(path: string, cause: unknown) {
    super(path, cause, 'the disk is full, nothing was appended; make room and send the events again');
  }
}

/** A sync failed: it is unknown which of the unsynced bytes are on the disk. The log refuses batches until it is opened again. */
export class SyncFailedError extends SegmentWriteError {
  static override readonly code = 'SYNC_FAILED';
  constructor(path: string, cause: unknown) {
    super(path, cause, 'what was not synced may be lost; open the partition again');
  }
}

/** An owner with a later epoch has opened the partition, so this one no longer owns it. Nothing was changed. */
export class EpochFencedError extends StorageError {
  static override readonly code = 'EPOCH_FENCED';
  constructor(path: string, { epoch, fencedBy }: { readonly epoch: number; readonly fencedBy: number }) {
    super(`partition ${path} belongs to epoch ${fencedBy}: an owner of epoch ${epoch} may not open it`, path);
  }
}

/** The directory belongs to another topic, perhaps to a deleted one of the same name. Nothing was changed. */
export class ForeignPartitionError extends StorageError {
  static override readonly code = 'PARTITION_FOREIGN';
  constructor(path: string, { topicId, found }: { readonly topicId: string; readonly found: string }) {
    super(
      `partition ${path} belongs to the topic ${found}, expected ${topicId}: move it away, or remove its partition.metadata if only that is damaged`,
      path,
    );
  }
}

/** The partition has had records, and its files are gone. Nothing was changed. */
export class MissingPartitionError extends StorageError {
  static override readonly code = 'PARTITION_MISSING';
  constructor({ path, problem, advice }: Readonly<Record<'path' | 'problem' | 'advice', string>>) {
    super(`${path}: ${problem}: ${advice}`, path);
  }
}

/** The partition refuses this batch. Nothing of it is in the log. */
export class RefusedBatchError extends StorageError {
  static override readonly code = 'BATCH_REFUSED';
  /** The error code in Kafka's answer to Produce. */
  readonly errorCode: number;
  /** Indexes of the invalid records; empty if the batch is invalid as a whole. */
  readonly recordIndexes: readonly number[];

  constructor(path: string, { errorCode, reason, recordIndexes }: Refusal) {
    super(`partition ${path} refused a batch: ${reason}`, path);
    this.errorCode = errorCode;
    this.recordIndexes = recordIndexes;
  }
}

/** The offset is before the first one that is kept, or after the last one. */
export class OffsetOutOfRangeError extends StorageError {
  static override readonly code = 'OFFSET_OUT_OF_RANGE';
  readonly offset: number;
  readonly startOffset: number;
  readonly endOffset: number;

  constructor(
    path: string,
    range: { readonly offset: number; readonly startOffset: number; readonly endOffset: number },
  ) {
    const { offset, startOffset, endOffset } = range;
    super(`partition ${path} holds offsets ${startOffset} to ${endOffset}: ${offset} is not among them`, path);
    this.offset = offset;
    this.startOffset = startOffset;
    this.endOffset = endOffset;
  }
}

export function writeError(path: string, cause: unknown): SegmentWriteError {
  return isFull(systemCodeOf(cause)) ? new DiskFullError(path, cause) : new SegmentWriteError(path, cause);
}

function isFull(systemCode: string): boolean {
  return systemCode === 'ENOSPC' || systemCode === 'EDQUOT';
}
