/** Checks every file of a partition for `threadkeeper verify` and `backup`. Changes nothing. */

import { FILE_NAMES, offsetFileName } from '../../../../core/events/log/partition/file-names.ts';
import { LeaderEpochs } from '../../../../core/events/log/partition/leader-epochs.ts';
import { decodeSnapshot } from '../../../../core/events/log/partition/producer-snapshot.ts';
import { checksumOfFiles, decodeCheckpoint } from '../../../../core/events/log/partition/segment-checkpoint.ts';
import { SegmentIndex } from '../../../../core/events/log/partition/segment-index.ts';
import { decodeSyncedEnd } from '../../../../core/events/log/partition/synced-end.ts';
import type { Loss } from '../../../../core/events/records/loss.ts';
import { describeLoss } from '../../../../core/events/records/loss.ts';
import { OffsetRanges } from '../../../../core/events/records/offset-ranges.ts';
import { readMarker } from '../../../../core/events/records/transaction-marker.ts';
import type { Finding } from '../../../ensemble/storage/verify-replica.ts';
import type { FileSystem } from '../../../kit/files/file-system.ts';
import { lossAdvice } from '../../shared/loss-advice.ts';
import type { FoundBatch } from './batch-scan.ts';
import { PartitionFiles } from './partition-files.ts';
import { usedBytesOf } from './put-aside.ts';
import { type FoundSegment, type PartitionSurvey, partsOf, readAborted, surveyPartition } from './survey.ts';
import { FOLDER_MISSING } from './written-partitions.ts';

export interface VerifiedPartition {
  readonly directory: string;
  readonly topic: string;
  /** Null: not known. */
  readonly topicId: string | null;
  readonly forceSync: boolean;
  /** Where its records are known to end, as in a backup. A fault below is never an unfinished write. Default 0. */
  readonly endOffset?: number | undefined;
  /** Selects the segments to read. Missing ones always count. Default: all. */
  readonly isToRead?: (path: string) => boolean;
  /** Whether the next start brings these offsets of the last segment back from a journal. */
  readonly isJournaled?: (loss: Loss) => boolean;
}

const REBUILT = 'no record is lost: the next start rebuilds it or does without it';

/** @throws a system error */
export function* verifyPartition(fileSystem: FileSystem, partition: VerifiedPartition): Generator<Finding, void> {
  const { directory, endOffset = 0, isToRead = () => true } = partition;
  const files = new PartitionFiles(fileSystem, { directory, epoch: 0, isSynced: false });
  if (!files.hasHistory()) {
    const advice = 'put it back, or restore the data directory from a backup';
    if (endOffset > 0) yield { level: 'damage', path: directory, problem: FOLDER_MISSING, advice };
    return;
  }
  const survey = surveyPartition(files, files.list(), endOffset);
  const startOffset = survey.checkpoint?.startOffset ?? 0;
  yield* checkMetadata(files, partition.topicId);
  yield* checkSmallFiles(files, survey);
  const open = new Set<number>();
  for (const segment of survey.segments) {
    // Retention is about to remove it, and may have begun.
    if (segment.facts !== null && segment.facts.endOffset <= startOffset) continue;
    if (!segment.isMissing && !isToRead(files.pathOf(segment.baseOffset, 'log'))) {
      open.clear();
      continue;
    }
    yield* checkSegment(files, segment, { ...partition, syncedTo: survey.syncedTo, startOffset, open });
    yield* checkIndex(files, segment);
  }
}

function* checkMetadata(files: PartitionFiles, topicId: string | null): Generator<Finding, void> {
  const path = `${files.directory}/${FILE_NAMES.metadata}`;
  const found = files.readTopic();
  if (found === null) yield dispensable(path, REBUILT);
  else if (topicId !== null && found !== topicId) {
    const problem = `it names the topic id ${found}, expected ${topicId}, so this partition does not open`;
    const advice = 'if the folder belongs to this topic, remove this file; if not, move the folder away';
    yield { level: 'damage', path, problem, advice };
  }
}

function* checkSmallFiles(
  files: PartitionFiles,
  { isCheckpointLost, segments }: PartitionSurvey,
): Generator<Finding, void> {
  const pathOf = (name: string): string => `${files.directory}/${name}`;
  const decoders = new Map<string, (bytes: Buffer) => unknown>([
    [FILE_NAMES.leaderEpochs, LeaderEpochs.decode],
    [FILE_NAMES.cleanShutdown, decodeCheckpoint],
    [FILE_NAMES.syncedEnd, (bytes) => decodeSyncedEnd(bytes)?.markers ?? null],
  ]);
  for (const { kind, offset } of files.list()) {
    if (kind === 'snapshot') decoders.set(offsetFileName(offset, kind), decodeSnapshot);
  }
  const last = segments.at(-1);
  const snapshotAt = last?.facts?.endOffset ?? last?.baseOffset ?? 0;
  const needed = [FILE_NAMES.leaderEpochs, ...(snapshotAt > 0 ? [offsetFileName(snapshotAt, 'snapshot')] : [])];
  for (const name of new Set([...needed, ...decoders.keys()])) {
    const bytes = files.read(name);
    if (bytes === null ? needed.includes(name) : decoders.get(name)?.(bytes) === null)
      yield dispensable(pathOf(name), REBUILT);
  }
  const accepted = files.read(FILE_NAMES.acceptedLosses);
  if (accepted !== null && OffsetRanges.decode(accepted) === null) {
    yield dispensable(pathOf(FILE_NAMES.acceptedLosses), 'no record is lost, but losses have to be accepted again');
  }
  const advice = 'the next start rebuilds it; records that were deleted from the oldest segment may be back then';
  if (isCheckpointLost) yield dispensable(pathOf(FILE_NAMES.segments), advice);
}

interface SegmentContext extends VerifiedPartition {
  readonly syncedTo: number;
  /** Records below were deleted. */
  readonly startOffset: number;
  /** Producers that have batches of an undecided transaction before this segment. Updated. */
  readonly open: Set<number>;
}

function* checkSegment(
  files: PartitionFiles,
  segment: FoundSegment,
  context: SegmentContext,
): Generator<Finding, void> {
  const path = files.pathOf(segment.baseOffset, 'log');
  const aborts: number[] = [];
  for (const part of partsOf(files, segment, context)) {
    if (part.type === 'batch') {
      if (isAbort(part, context.open)) aborts.push(part.header.baseOffset);
    } else if (part.type === 'loss') {
      context.open.clear();
      const problem = describeLoss('it', part.damage, part.loss);
      const harmless = whyHarmless(
        part.loss,
        files.accepted,
        segment.facts === null ? context : { startOffset: context.startOffset },
      );
      yield {
        level: harmless === null ? 'damage' : 'note',
        path,
        problem,
        advice: harmless ?? lossAdvice(context.topic),
      };
    } else if (usedBytesOf(files.files, { path, position: part.position }) > 0) {
      const problem = `it ends with an unfinished write at byte ${part.position}`;
      yield { level: 'note', path, problem, advice: 'the next start puts it aside' };
    }
  }
  if (segment.facts === null) return;
  const indexPath = files.pathOf(segment.baseOffset, 'txnindex');
  const listed = readAborted(files, segment)?.map(({ lastOffset }) => lastOffset);
  if (listed === undefined) return yield dispensable(indexPath, REBUILT);
  // Earlier releases wrote no checksum, so an index may have been damaged before it got one.
  const known = new Set(listed);
  if (aborts.every((offset) => known.has(offset))) return;
  const advice = "remove the partition's .snapshot files: the next start then rebuilds the index";
  yield { level: 'damage', path: indexPath, problem: 'it lacks aborted transactions, which readers would get', advice };
}

/** Null: records are lost, and an operator has to decide. */
function whyHarmless(
  loss: Loss,
  accepted: OffsetRanges,
  { startOffset, isJournaled }: Pick<SegmentContext, 'startOffset' | 'isJournaled'>,
): string | null {
  if (loss.next <= startOffset) return 'no record is lost: these were deleted before';
  if (accepted.covers({ first: Math.max(loss.first, startOffset), next: loss.next })) return 'the loss was accepted';
  return isJournaled?.(loss) === true ? 'no record is lost: the next start brings them back from the journal' : null;
}

/** Whether the batch is the marker of an aborted transaction that has records. */
function isAbort({ header, chunk, at }: FoundBatch, open: Set<number>): boolean {
  if (header.isControl) {
    return (
      open.delete(header.producerId) && readMarker(chunk.subarray(at, at + header.bytes), header)?.isCommit === false
    );
  }
  if (header.isTransactional) open.add(header.producerId);
  return false;
}

function* checkIndex(files: PartitionFiles, { baseOffset, facts, isMissing }: FoundSegment): Generator<Finding, void> {
  if (facts === null || isMissing) return;
  const [offsets, times] = (['index', 'timeindex'] as const).map((kind) =>
    files.read(offsetFileName(baseOffset, kind)),
  );
  const both = { offsets: offsets ?? Buffer.alloc(0), times: times ?? Buffer.alloc(0) };
  const isSound =
    facts.indexChecksum === undefined
      ? SegmentIndex.decode(both, { ...facts, intervalBytes: 0 }) !== null
      : facts.indexChecksum === checksumOfFiles(both.offsets, both.times);
  if (isSound) return;
  const problem = 'it or its .timeindex is damaged or missing';
  yield {
    level: 'note',
    path: files.pathOf(baseOffset, 'index'),
    problem,
    advice: 'no record is lost: the next reader rebuilds both',
  };
}

/** Most of these files are not synced, so every power cut can leave them like this. */
function dispensable(path: string, advice: string): Finding {
  return { level: 'note', path, problem: 'it is unreadable or missing', advice };
}
