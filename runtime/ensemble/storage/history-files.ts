/**
 * Reads the snapshots and txns of a replica's history, while the replica may add, extend and purge files at any time.
 * Never changes them.
 *
 * The callers name the last zxid to read, because the log of a running replica may also contain uncommitted txns.
 */

import { settleWhole } from '../../../core/ensemble/history/reach.ts';
import { type LoggedTxn, readEntry, readTxnHeader, type TxnHeader } from '../../../core/ensemble/jute/txn.ts';
import type { DataTree } from '../../../core/ensemble/tree/data-tree.ts';
import { consistentFromOfTail, SNAPSHOT_TAIL_SIZE } from '../../../core/ensemble/tree/snapshot-format.ts';
import { SnapshotReader } from '../../../core/ensemble/tree/snapshot-reader.ts';
import type { TreeOptions } from '../../../core/ensemble/tree/tree-state.ts';
import { JuteError, JuteReader } from '../../../core/kit/jute-reader.ts';
import { formatZxid, toZxid, ZXID_ZERO, type Zxid } from '../../../core/kit/zxid.ts';
import { type FileSystem, readFully } from '../../kit/files/file-system.ts';
import { LogCorruptionError, systemCodeOf } from '../../kit/files/storage-errors.ts';
import { listFiles, logsAfter, type NamedFile } from './file-names.ts';
import { readLog } from './log-reader.ts';
import { follows } from './replay.ts';
import type { HistoryDirectories } from './replica-place.ts';
import { isSnapshotDamage, looksComplete, readSnapshot } from './snapshot-files.ts';

interface PastSnapshot extends NamedFile {
  /** States from this zxid on can be rebuilt from it. */
  readonly consistentFrom: Zxid;
}

interface TxnRange {
  /** Exclusive. */
  readonly after: Zxid;
  /** Inclusive. */
  readonly upTo: Zxid;
}

const NEVER = toZxid(Number.MAX_SAFE_INTEGER);
/**
 * A missing file counts as missing after this many attempts. Each can fail because a purge was faster, which is rare.
 */
const ATTEMPTS_MAX = 5;

export class HistoryFiles {
  readonly #fileSystem: FileSystem;
  readonly #place: HistoryDirectories;
  readonly #tree: TreeOptions;
  readonly #reader = new JuteReader();
  /** The `consistentFrom` at the end of each existing snapshot file, by name. Snapshot files never change. */
  #marks = new Map<string, Zxid | null>();
  /** Names of damaged snapshots. */
  readonly #damaged = new Set<string>();

  constructor(fileSystem: FileSystem, place: HistoryDirectories, tree: TreeOptions = {}) {
    this.#fileSystem = fileSystem;
    this.#place = place;
    this.#tree = { ...tree, digestEnabled: false };
  }

  /** Calls `read` again if a file was purged meanwhile. */
  retryIfPurged<Value>(read: () => Value): Value {
    for (let attempt = 1; ; attempt++) {
      try {
        return read();
      } catch (error) {
        if (systemCodeOf(error) !== 'ENOENT' || attempt === ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** The usable snapshots, in ascending order. @param end  the last txn to read */
  snapshots(end: Zxid): readonly PastSnapshot[] {
    const files = listFiles(this.#fileSystem, this.#place.snapshots, 'snapshot').filter(
      (file) => file.zxid <= end && !this.#damaged.has(file.name) && looksComplete(this.#fileSystem, file),
    );
    const marks = new Map(files.map((file) => [file.name, this.#markOf(file)]));
    this.#marks = marks;
    return settleWhole(
      files.map((file) => ({ ...file, consistentFrom: marks.get(file.name) ?? null })),
      end,
    );
  }

  /** Loads the tree of a snapshot; null if it is damaged. */
  load(file: NamedFile): DataTree | null {
    try {
      const reader = new SnapshotReader('file', this.#tree);
      readSnapshot(this.#fileSystem, file, (chunk) => reader.push(chunk));
      const tree = reader.finish(file.zxid);
      // Clients cannot follow the changes of this tree, so it need not remember them.
      tree.history.startAfter(NEVER);
      return tree;
    } catch (error) {
      if (!isSnapshotDamage(error)) throw error;
      this.#damaged.add(file.name);
      return null;
    }
  }

  /**
   * Calls `take` with the txns of a range, in order. The ends of the range need not be zxids of txns.
   * @throws LogCorruptionError if a txn is missing or does not decode, or the log ends before `upTo`
   */
  readTxns({ after, upTo }: TxnRange, take: (txn: LoggedTxn) => void): void {
    let last = after;
    this.#eachEntry({ after, upTo }, (entry, zxid, path) => {
      if (!follows(last, zxid)) throw gapBetween(path, last, zxid);
      // The first txn after the range proves that the range is complete.
      if (zxid <= upTo) take(this.#decode(path, entry));
      last = zxid;
    });
    if (last < upTo) throw gapBetween(this.#place.logs, last, upTo);
  }

  /** The headers of the txns from `from` on, in order. The first ones may already be purged. */
  readHeaders(from: Zxid, upTo: Zxid, take: (header: TxnHeader) => void): void {
    this.#eachEntry({ after: from, upTo, isInclusive: true }, (entry, zxid) => {
      if (zxid <= upTo) take(readTxnHeader(this.#reader.reset(entry)));
    });
  }

  /** All txns in the log, in order, regardless of the snapshots. */
  readAll(upTo: Zxid, take: (txn: LoggedTxn) => void): void {
    this.#eachEntry({ after: ZXID_ZERO, upTo }, (entry, zxid, path) => {
      if (zxid <= upTo) take(this.#decode(path, entry));
    });
  }

  /** The last txn up to `end`, from the log or the newest snapshot; 0 in an empty directory. */
  lastZxid(end = Number.POSITIVE_INFINITY): Zxid {
    const isBefore = ({ zxid }: NamedFile): boolean => zxid <= end;
    let last = listFiles(this.#fileSystem, this.#place.snapshots, 'snapshot').findLast(isBefore)?.zxid ?? ZXID_ZERO;
    const log = listFiles(this.#fileSystem, this.#place.logs, 'log').findLast(isBefore);
    if (log === undefined) return last;
    const onEntry = (_entry: Buffer, zxid: Zxid): void => {
      if (zxid <= end && zxid > last) last = zxid;
    };
    readLog(this.#fileSystem, log.path, onEntry, { upTo: end });
    return last;
  }

  /** The entries after `after`, up to the first one with the zxid `upTo` or a later one. */
  #eachEntry(
    { after, upTo, isInclusive = false }: TxnRange & { readonly isInclusive?: boolean },
    take: (entry: Buffer, zxid: Zxid, path: string) => void,
  ): void {
    let isOver = false;
    for (const { path } of logsAfter(listFiles(this.#fileSystem, this.#place.logs, 'log'), after)) {
      if (isOver) return;
      const onEntry = (entry: Buffer, zxid: Zxid): void => {
        isOver = zxid >= upTo;
        if (zxid > after || (isInclusive && zxid === after)) take(entry, zxid, path);
      };
      readLog(this.#fileSystem, path, onEntry, { upTo });
    }
  }

  #decode(path: string, entry: Buffer): LoggedTxn {
    try {
      return readEntry(this.#reader.reset(entry));
    } catch (error) {
      if (!(error instanceof JuteError)) throw error;
      throw new LogCorruptionError(path, 0, `a txn does not decode: ${error.message}`);
    }
  }

  #markOf(file: NamedFile): Zxid | null {
    const known = this.#marks.get(file.name);
    return known === undefined ? consistentFromOfTail(this.#tailOf(file)) : known;
  }

  /** To find the end of a compressed file, we have to read all of it. */
  #tailOf(file: NamedFile): Uint8Array {
    if (file.compression === 'none') return this.#endOf(file.path);
    let tail: Buffer = Buffer.alloc(0);
    try {
      readSnapshot(this.#fileSystem, file, (chunk) => {
        tail = Buffer.from(Buffer.concat([tail, chunk]).subarray(-SNAPSHOT_TAIL_SIZE));
      });
    } catch (error) {
      if (!isSnapshotDamage(error)) throw error;
    }
    return tail;
  }

  #endOf(path: string): Buffer {
    const fd = this.#fileSystem.open(path, 'read');
    try {
      const size = this.#fileSystem.size(fd);
      return readFully(this.#fileSystem, fd, Math.max(size - SNAPSHOT_TAIL_SIZE, 0), SNAPSHOT_TAIL_SIZE);
    } finally {
      this.#fileSystem.close(fd);
    }
  }
}

function gapBetween(path: string, last: Zxid, next: Zxid): LogCorruptionError {
  return new LogCorruptionError(path, 0, `records between ${formatZxid(last)} and ${formatZxid(next)} are missing`);
}
