/**
 * Compares the segments in a partition's directory with what its small files say, and reads single segments. Changes nothing:
 * recovery acts on the result, and `threadkeeper verify` prints it.
 *
 * A fault below the synced end is damage, and costs the batches that it hits. Above it, the last segment may end with an unfinished
 * write: batches that are cut off, or that follow a sector that was never written.
 */

import { mayHaveExpired } from '../../../../core/compat/old-records.ts';
import { FILE_NAMES, type OffsetFile, offsetFileName } from '../../../../core/events/log/partition/file-names.ts';
import { NOWHERE } from '../../../../core/events/log/partition/leader-epochs.ts';
import {
  checksumOfFiles,
  type SegmentCheckpoint,
  type SegmentFacts,
} from '../../../../core/events/log/partition/segment-checkpoint.ts';
import type { SyncedEnd } from '../../../../core/events/log/partition/synced-end.ts';
import { type AbortedTransaction, decodeAborted } from '../../../../core/events/log/partition/transactions.ts';
import { type Damage, FILE_MISSING, FILE_SHORT, type Loss, lossIn } from '../../../../core/events/records/loss.ts';
import { BatchScan, type FoundBatch } from './batch-scan.ts';
import type { PartitionFiles } from './partition-files.ts';

export interface FoundSegment {
  readonly baseOffset: number;
  /** Null: it has to be read. */
  readonly facts: SegmentFacts | null;
  /** Where the next one begins; null for the last. */
  readonly limit: number | null;
  readonly isMissing: boolean;
}

export interface PartitionSurvey {
  readonly checkpoint: SegmentCheckpoint | null;
  /** Whether a checkpoint is expected, but is missing or unreadable. */
  readonly isCheckpointLost: boolean;
  /** The last segment, if its owner has closed the partition and the file has not changed its size since. */
  readonly clean: SegmentFacts | null;
  readonly synced: SyncedEnd | null;
  /** The log has reached this offset at least. */
  readonly syncedTo: number;
  /** Ascending. */
  readonly segments: readonly FoundSegment[];
  /** The base offsets of files that a crash has left, and that count for nothing. */
  readonly obsolete: readonly number[];
}

const SCAN_CHUNK_BYTES = 1 << 20;

/** @param reached  an offset that the log is known to have reached, whatever its files say */
export function surveyPartition(files: PartitionFiles, listed: readonly OffsetFile[], reached = 0): PartitionSurvey {
  const synced = files.readSyncedEnd();
  const closed = files.readCleanShutdown();
  const checkpoint = files.readCheckpoint();
  const logs = listed.filter(({ kind }) => kind === 'log').map(({ offset }) => offset);
  const isClean =
    closed !== null && logs.at(-1) === closed.baseOffset && files.sizeOf(closed.baseOffset) === closed.bytes;
  const clean = isClean ? closed : null;
  const { startOffset = 0, segments: sealed = [] } = checkpoint ?? {};
  const snapshot = listed.findLast(({ kind }) => kind === 'snapshot');
  const syncedTo = Math.max(
    reached,
    startOffset,
    synced?.endOffset ?? 0,
    closed?.endOffset ?? 0,
    snapshot?.offset ?? 0,
  );
  const expected = sealed.filter((one) => one.endOffset > startOffset && !mayHaveExpired(one, logs[0] ?? NOWHERE));
  const { segments, obsolete } = segmentsOf(files, {
    logs,
    expected: expected.map(({ baseOffset }) => baseOffset),
    known: clean === null ? sealed : [clean, ...sealed],
  });
  const last = segments.at(-1);
  const endOffset =
    last === undefined ? Math.max(startOffset, (synced ?? closed)?.baseOffset ?? 0) : last.facts?.endOffset;
  if (endOffset !== undefined && endOffset < syncedTo) {
    segments.push({ baseOffset: endOffset, facts: null, limit: null, isMissing: true });
  }
  const isCheckpointLost = checkpoint === null && (logs.length > 1 || files.read(FILE_NAMES.segments) !== null);
  return { checkpoint, isCheckpointLost, clean, synced, syncedTo, segments, obsolete };
}

interface SegmentLists {
  /** Base offsets of the files, ascending. */
  readonly logs: readonly number[];
  /** Base offsets of the files that must be there. */
  readonly expected: readonly number[];
  /** If a segment has two entries, the later one wins. */
  readonly known: readonly SegmentFacts[];
}

function segmentsOf(files: PartitionFiles, { logs, expected, known }: SegmentLists) {
  const factsOf = new Map(known.map((facts) => [facts.baseOffset, facts]));
  const present = new Set(logs);
  const all = [...new Set([...logs, ...expected])].sort((a, b) => a - b);
  const segments: FoundSegment[] = [];
  const obsolete: number[] = [];
  for (const baseOffset of all) {
    const before = segments.at(-1);
    const facts = factsOf.get(baseOffset) ?? null;
    // A crash came after a compacted file was placed, and before those that it replaces were removed.
    const isReplaced = baseOffset < (before?.facts?.endOffset ?? 0);
    // Created by a replaced owner, which noticed that before its first write.
    const isStray = baseOffset !== all.at(-1) && facts === null && files.sizeOf(baseOffset) === 0;
    if (isReplaced || isStray) obsolete.push(baseOffset);
    else {
      if (before !== undefined) segments.splice(-1, 1, { ...before, limit: baseOffset });
      segments.push({ baseOffset, facts, limit: null, isMissing: !present.has(baseOffset) });
    }
  }
  return { segments, obsolete };
}

/** The aborted transactions in a segment's index; null if the index is damaged or missing. */
export function readAborted(files: PartitionFiles, { baseOffset, facts }: FoundSegment): AbortedTransaction[] | null {
  const bytes = files.read(offsetFileName(baseOffset, 'txnindex')) ?? Buffer.alloc(0);
  const expected = facts?.abortedChecksum;
  return expected === undefined || expected === checksumOfFiles(bytes) ? decodeAborted(bytes) : null;
}

export type SegmentPart =
  | FoundBatch
  | { readonly type: 'loss'; readonly loss: Loss; readonly damage: Damage; readonly resumeAt: number }
  /** The rest of the file, which is not known to have been synced. It may be zeros that were reserved. */
  | { readonly type: 'tail'; readonly position: number };

export interface SegmentReading {
  readonly syncedTo: number;
  /** Whether batches were acknowledged only after a sync. If not, sound batches count even after a sector of zeros. */
  readonly forceSync: boolean;
}

/** The batches of a segment and what is wrong between them, in order. A batch at or after `limit` is the last part. */
export function* partsOf(
  files: PartitionFiles,
  { baseOffset, facts, limit, isMissing }: FoundSegment,
  { syncedTo, forceSync }: SegmentReading,
): Generator<SegmentPart, void> {
  const path = files.pathOf(baseOffset, 'log');
  const isOpenEnded = facts === null && limit === null;
  const endOffset = facts?.endOffset ?? limit ?? syncedTo;
  const scan = new BatchScan({
    files: files.files,
    path,
    position: 0,
    end: facts?.bytes ?? (isMissing ? 0 : files.sizeOf(baseOffset)),
    baseOffset,
    endOffset: facts?.endOffset ?? NOWHERE,
    ...(isOpenEnded && syncedTo > baseOffset ? { gapsTo: syncedTo } : {}),
    chunkBytes: SCAN_CHUNK_BYTES,
  });
  try {
    for (let first = baseOffset; isOpenEnded || first < endOffset;) {
      const { position } = scan;
      const found = scan.next();
      if (found?.type === 'batch') {
        yield found;
        first = scan.nextOffset;
        continue;
      }
      const resumesAt = found?.nextOffset ?? null;
      if (isOpenEnded && first >= syncedTo && (resumesAt === null || (forceSync && found?.isTorn === true))) {
        if (found !== null) yield { type: 'tail', position };
        return;
      }
      const next = isOpenEnded ? (resumesAt ?? endOffset) : Math.min(resumesAt ?? endOffset, endOffset);
      const reason = isMissing ? FILE_MISSING : (found?.reason ?? FILE_SHORT);
      const damage = { position, reason };
      if (next > first)
        yield { type: 'loss', loss: lossIn(path, damage, { first, next }), damage, resumeAt: scan.position };
      first = next;
    }
  } finally {
    scan.close();
  }
}
