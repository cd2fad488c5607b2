/** The entry to the files of the event log: what reads or checks the folder of a partition. */

export { JOURNAL_EXTENSION, JOURNAL_FOLDER, type JournalPiece } from '../../core/events/log/journal-record.ts';
export {
  cleanToOf,
  compactionReach,
  countExpired,
  isWorthCompacting,
  LatestOffsets,
  staysInLog,
} from '../../core/events/log/partition/compaction.ts';
export { parseOffsetFileName } from '../../core/events/log/partition/file-names.ts';
export { NOWHERE } from '../../core/events/log/partition/leader-epochs.ts';
export { readJournal } from './broker/journal-replay.ts';
export { BatchScan } from './storage/partition/batch-scan.ts';
export { type SegmentSettings, segmentSettingsOf } from './storage/partition/segment-settings.ts';
export { verifyPartition } from './storage/partition/verify-partition.ts';
export { WRITTEN_FOLDER, WrittenPartitions } from './storage/partition/written-partitions.ts';
export { type FileImage, filesFromImage } from './storage/segments/memory-file-system.ts';
