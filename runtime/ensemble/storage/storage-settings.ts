/** The settings for a replica's files: how they are written, and how long they are kept. */

import { flag, number, oneOf, optional, type ValuesOf } from '../../../core/kit/fields.ts';
import { readNumber, zoo } from '../../../core/kit/zoo-key.ts';

const KIB_MAX = 2 ** 31 - 1;
/** The longest timer of Node.js. */
const HOURS_MAX = 596;

export const STORAGE_SETTINGS = {
  /** Compression of new snapshots. Existing ones can have any format. */
  snapshotCompression: zoo('snapshot.compression.method', oneOf(['none', 'gz', 'snappy'], 'none'), {
    read: (text) => (text === '' ? 'none' : text),
  }),
  /**
   * Accept a directory that has logs but no snapshot, as ZooKeeper 3.4 can leave it. Off: refuse it, because it may
   * have lost its snapshots.
   */
  snapshotTrustEmpty: zoo('snapshot.trust.empty', flag(false), {
    caution: (value) => (value === true ? 'a directory that has lost its snapshots starts without their data' : null),
  }),
  /** Snapshots that a purge keeps, with their logs. */
  autopurgeSnapRetainCount: zoo(
    'autopurge.snapRetainCount',
    number({ min: 3, max: 1_000_000, whole: true, otherwise: 3 }),
    { isTogether: true },
  ),
  /** Interval between purges of old files. `null`: after every snapshot. 0: never, as in ZooKeeper. */
  autopurgeIntervalHours: zoo('autopurge.purgeInterval', optional(number({ min: 0, max: HOURS_MAX, whole: true })), {
    read: (text) => {
      const value = readNumber(text);
      return typeof value === 'number' ? Math.max(value, 0) : value;
    },
  }),
  /** Space to preallocate for a log file at a time, while each sync writes less than 32 KiB. 0: off. */
  preAllocKiB: zoo('preAllocSize', number({ min: 0, max: 1 << 20, whole: true, otherwise: 1024 })),
  /** Start a new log file at this size. `null`: only when a snapshot is taken. */
  txnLogSizeLimitKiB: zoo('txnLogSizeLimitInKb', optional(number({ min: 1, max: KIB_MAX, whole: true })), {
    read: (text) => {
      const value = readNumber(text);
      return typeof value === 'number' && value <= 0 ? null : value;
    },
  }),
  /** Log a warning when a sync of the transaction log takes longer than this. */
  fsyncWarningThresholdMs: zoo(
    'fsync.warningthresholdms',
    number({ min: 0, max: KIB_MAX, whole: true, otherwise: 1000 }),
  ),
  /**
   * Acknowledge a write only when it is on disk. Off: acknowledged writes survive a crash of the process, but not of
   * the machine.
   */
  forceSync: zoo('forceSync', flag(true), {
    read: (text) => text !== 'no',
    caution: (value, text) => {
      if (value === false) return 'acknowledged writes may be lost when the machine crashes';
      return /^(yes|true)$/i.test(text) ? null : 'the log is still synced: ZooKeeper accepts only no here';
    },
  }),
};

export interface StorageSettings extends ValuesOf<typeof STORAGE_SETTINGS> {}
