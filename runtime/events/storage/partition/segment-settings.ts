/** How a partition's segments are written and kept. One object, all defaults in one table. */

import type { Codec } from '../../../../core/events/batch-bytes/batch-header.ts';
import type { TopicSettings } from '../../../../core/events/topics/topic-settings.ts';

export interface SegmentSettings {
  /** A segment that would grow beyond this is followed by a new one; a batch is never split. Below 2 GiB, default 64 MiB. */
  readonly segmentBytesMax: number;
  /** A segment whose first batch is older than this is followed by a new one. Milliseconds, default one day. */
  readonly segmentAgeMsMax: number;
  /** Segments all of whose records are older than this are removed. Milliseconds; null: never. Default a week. */
  readonly retentionMs: number | null;
  /** The oldest sealed segment is removed if this much stays without it. Bytes; null: never. Default null. */
  readonly retentionBytes: number | null;
  /** The most bytes reserved after the end of a growing segment; 0: none. Steps begin at 64 KiB. Default 1 MiB. */
  readonly preallocateBytes: number;
  /**
   * Whether `sync` waits for the disk. If not, the operating system writes later: the end of the process loses nothing, but a machine that
   * goes down loses acknowledged events. Default true.
   */
  readonly forceSync: boolean;
  /** Old segments are removed, or old records of each key, or both. Default delete. */
  readonly cleanup: 'delete' | 'compact' | 'both';
  /** Compression of batches that come uncompressed; others stay as they are. Default none. */
  readonly compression: Codec;
  /** The largest batch that a client may send, header included. Default 1,048,588 as in Kafka. */
  readonly batchBytesMax: number;
  /** Times of records: those of their producer (`create`), or of the append. Default create. */
  readonly timestampType: 'create' | 'append';
  /** How much older than now clients' records may be. Milliseconds; null: any age. Default null. */
  readonly timestampBeforeMsMax: number | null;
  /** How far in the future the times of clients' records may be. Milliseconds. Default one hour. */
  readonly timestampAfterMsMax: number;
  /** Bytes of a segment between two entries of its index. Default 32 KiB. */
  readonly indexIntervalBytes: number;
  /** How long compaction keeps tombstones and markers of transactions at least. Milliseconds. Default one day. */
  readonly tombstoneMs: number;
  /** Compaction begins once this part of the sealed bytes was written since the last one. 0 to 1, default 0.5. */
  readonly dirtyRatioMin: number;
  /** Records are not compacted before this age. Milliseconds, default 0. */
  readonly compactionLagMsMin: number;
  /** A sealed segment whose last record has this age is compacted, however little is dirty. Milliseconds. Default: never. */
  readonly compactionOverdueMs: number;
  /** Keys that a compaction pass holds in memory; further keys wait for its next round. Default 200,000. */
  readonly compactionKeysMax: number;
  /** About how many bytes one call of `clean` reads and writes. Default 1 MiB: a few milliseconds. */
  readonly cleanSliceBytes: number;
}

const HOUR_MS = 3_600_000;

export const SEGMENT_DEFAULTS: SegmentSettings = Object.freeze<SegmentSettings>({
  segmentBytesMax: 64 << 20,
  segmentAgeMsMax: 24 * HOUR_MS,
  retentionMs: 7 * 24 * HOUR_MS,
  retentionBytes: null,
  preallocateBytes: 1 << 20,
  forceSync: true,
  cleanup: 'delete',
  compression: 'none',
  batchBytesMax: 1_048_588,
  timestampType: 'create',
  timestampBeforeMsMax: null,
  timestampAfterMsMax: HOUR_MS,
  indexIntervalBytes: 32 << 10,
  tombstoneMs: 24 * HOUR_MS,
  dirtyRatioMin: 0.5,
  compactionLagMsMin: 0,
  compactionOverdueMs: Number.POSITIVE_INFINITY,
  compactionKeysMax: 200_000,
  cleanSliceBytes: 1 << 20,
});

/** The settings of a topic's partitions, including those that only Kafka clients can set. */
export function segmentSettingsOf(settings: TopicSettings): SegmentSettings {
  const { kafkaConfigs = {} } = settings;
  const number = (config: string, otherwise: number): number => Number(kafkaConfigs[config] ?? otherwise);
  const beforeMs = kafkaConfigs['message.timestamp.before.max.ms'];
  const limit = (config: string): number => number(config, Number.POSITIVE_INFINITY);
  // A record waits for one half of the lag in the growing segment at most, and for the other half in a sealed one.
  const halfLagMs = settings.cleanup === 'delete' ? Number.POSITIVE_INFINITY : limit('max.compaction.lag.ms') / 2;
  const mustFlush = Math.min(limit('flush.messages'), limit('flush.ms')) <= Number.MAX_SAFE_INTEGER;
  // Files are deleted whole, so this bounds what stays on the disk beyond `keepHandledMs`.
  const handledMs =
    settings.cleanup === 'delete' ? Math.max(HOUR_MS, (settings.keepHandledMs ?? Infinity) / 8) : Infinity;
  return {
    ...SEGMENT_DEFAULTS,
    segmentBytesMax: settings.segmentBytes,
    segmentAgeMsMax: Math.min(settings.segmentMs ?? Number.POSITIVE_INFINITY, halfLagMs, handledMs),
    retentionMs: settings.retentionMs,
    retentionBytes: settings.retentionBytes,
    cleanup: settings.cleanup,
    compression: settings.compression,
    forceSync: settings.fsync || mustFlush,
    compactionLagMsMin: number('min.compaction.lag.ms', 0),
    compactionOverdueMs: halfLagMs,
    batchBytesMax: number('max.message.bytes', SEGMENT_DEFAULTS.batchBytesMax),
    timestampType: kafkaConfigs['message.timestamp.type'] === 'LogAppendTime' ? 'append' : 'create',
    timestampBeforeMsMax: beforeMs === undefined ? null : Number(beforeMs),
    timestampAfterMsMax: number('message.timestamp.after.max.ms', SEGMENT_DEFAULTS.timestampAfterMsMax),
    tombstoneMs: number('delete.retention.ms', SEGMENT_DEFAULTS.tombstoneMs),
    dirtyRatioMin: number('min.cleanable.dirty.ratio', SEGMENT_DEFAULTS.dirtyRatioMin),
  };
}
