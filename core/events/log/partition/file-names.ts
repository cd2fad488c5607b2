/**
 * The names of a partition's files. They and the layouts are those of Apache Kafka (`LogFileUtils`), except for the files in
 * segment-checkpoint.ts, synced-end.ts and offset-ranges.ts.
 */

const NAME = /^(\d{20})\.(log|index|timeindex|txnindex|snapshot)$/;

export type OffsetFileKind = 'log' | 'index' | 'timeindex' | 'txnindex' | 'snapshot';

export const FILE_NAMES = {
  metadata: 'partition.metadata',
  leaderEpochs: 'leader-epoch-checkpoint',
  segments: 'segment-checkpoint',
  cleanShutdown: 'clean-shutdown',
  syncedEnd: 'synced-end',
  acceptedLosses: 'accepted-losses',
} as const;

export interface OffsetFile {
  /** The offset of a segment's first batch, or the offset at which a snapshot was taken. */
  readonly offset: number;
  readonly kind: OffsetFileKind;
}

export function offsetFileName(offset: number, kind: OffsetFileKind): string {
  return `${String(offset).padStart(20, '0')}.${kind}`;
}

/** Null for every other name. */
export function parseOffsetFileName(name: string): OffsetFile | null {
  const match = NAME.exec(name);
  const offset = Number(match?.[1]);
  if (match === null || !Number.isSafeInteger(offset)) return null;
  return { offset, kind: match[2] as OffsetFileKind };
}

export function encodeMetadata(topicId: string): Buffer {
  return Buffer.from(`version: 0\ntopic_id: ${topicId}\n`);
}

/** The topic's id; null for other files. */
export function decodeMetadata(bytes: Buffer): string | null {
  return /^version: 0\ntopic_id: (\S+)\s*$/.exec(bytes.toString())?.[1] ?? null;
}
