/** Writes the files next to a segment that no longer grows, or is closed for now, so that the next opening need not read it. */

import { offsetFileName } from '../../../../core/events/log/partition/file-names.ts';
import type { ProducerStates } from '../../../../core/events/log/partition/producer-states.ts';
import type { SegmentCheckpoint } from '../../../../core/events/log/partition/segment-checkpoint.ts';
import type { PartitionFiles } from './partition-files.ts';
import type { Segment } from './segment.ts';

/** The checkpoint of a partition without its segments. */
export type CleanupOffsets = {
  -readonly [Name in Exclude<keyof SegmentCheckpoint, 'segments'>]: SegmentCheckpoint[Name];
};

export interface Sealing {
  readonly files: PartitionFiles;
  /** Its content is durable. */
  readonly segment: Segment;
  /** The producers at its end. */
  readonly producers: ProducerStates;
}

/** For a segment that no longer grows. @param sealed  all sealed ones, ascending, this one last @throws a system error */
export function sealSegment(
  { files, segment, producers }: Sealing,
  {
    sealed,
    cleanup,
    nowMs,
  }: { readonly sealed: readonly Segment[]; readonly cleanup: CleanupOffsets; readonly nowMs: number },
): void {
  segment.finish();
  segment.markSealed(nowMs);
  writeAborted({ files, segment, producers });
  files.writeSnapshot(segment.endOffset, segment.baseOffset, producers.list());
  files.writeCheckpoint({ ...cleanup, segments: sealed.map(({ facts }) => facts) });
}

/** For a segment that is closed until the partition is opened or written to again. @throws a system error */
export function restSegment({ files, segment, producers }: Sealing): void {
  segment.finish();
  writeAborted({ files, segment, producers });
  files.writeRestingSnapshot(segment.endOffset, segment.baseOffset, producers.list());
  files.writeCleanShutdown(segment.facts);
}

/** A segment without aborted transactions has no such file. */
export function writeAborted({ files, segment, producers }: Sealing): void {
  const { baseOffset, endOffset } = segment;
  const name = offsetFileName(baseOffset, 'txnindex');
  const bytes = producers.transactions.encodeAborted(baseOffset, endOffset);
  if (bytes.length === 0) files.files.remove(files.pathOf(baseOffset, 'txnindex'));
  else if (files.read(name)?.equals(bytes) !== true) files.write(name, bytes);
  segment.markAborted(bytes);
}
