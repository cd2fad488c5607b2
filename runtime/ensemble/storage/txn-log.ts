/**
 * Writes a replica's txn log.
 *
 *     append ──copy──> batch ──flush──> one write ──> one fdatasync in flight ──> onDurable(zxid)
 *
 * Group commit: entries appended while a sync is in flight form the next batch. A batch is written only when the one
 * before it is on disk, because recovery relies on that (core/ensemble/jute/txn-log.ts). After an error the log is
 * fenced: bytes that were not synced stay in memory, and nothing is acknowledged.
 */

import { LOG_HEADER_SIZE, writeLogHeader } from '../../../core/ensemble/jute/log-header.ts';
import type { TxnBatch } from '../../../core/ensemble/jute/txn-batch.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { JuteWriter } from '../../../core/kit/jute-writer.ts';
import type { Zxid } from '../../../core/kit/zxid.ts';
import { type FileSystem, type SyncCallback, writeFully } from '../../kit/files/file-system.ts';
import { LogFencedError } from '../../kit/files/storage-errors.ts';
import { fileName, LOG_TEMPORARY } from './file-names.ts';
import { LOG_BATCH_BYTES_MAX, readLog } from './log-reader.ts';
import { Preallocation } from './preallocation.ts';
import type { StorageSettings } from './storage-settings.ts';

type LogSettings = Pick<StorageSettings, 'preAllocKiB' | 'txnLogSizeLimitKiB' | 'forceSync'>;

export interface TxnLogOptions {
  readonly fileSystem: FileSystem;
  /** The version-2 directory, which must exist. */
  readonly directory: string;
  /** Called before a log file is created, to ensure that there is a snapshot. May throw a system error. */
  readonly beforeCreate: () => void;
  /** Every entry up to `zxid` is on disk. Never called during `append` or `flush`. */
  readonly onDurable: (zxid: Zxid) => void;
  /** The log was fenced. Called once for each failure, possibly during `flush`. */
  readonly onFenced: (error: LogFencedError) => void;
  readonly settings: LogSettings;
  /** Limit of bytes that are appended but not durable. Beyond it `append` throws. Default 64 MiB. */
  readonly pendingBytesMax?: number;
}

const PENDING_BYTES_MAX = 64 << 20;
/** The memory of a larger batch is released after use. */
const KEPT_BATCH_BYTES = 1 << 20;
/** For larger batches, writing every block twice costs more than their syncs gain. */
const PREALLOCATED_BELOW_BYTES = 32 << 10;

interface Batch {
  readonly writer: JuteWriter;
  firstZxid: Zxid;
  lastZxid: Zxid;
  /** Whether it is the first one of a new file. */
  startsFile: boolean;
}

interface OpenFile {
  readonly fd: number;
  readonly path: string;
  readonly preallocation: Preallocation;
  /** The offset after the last durable record. */
  position: number;
  /** Whether the file's name is durable. */
  isNameDurable: boolean;
}

export class TxnLog {
  readonly #options: TxnLogOptions;
  readonly #fileSystem: FileSystem;
  readonly #settings: LogSettings;
  readonly #pendingBytesMax: number;
  /** Oldest first. While `#busy`, the first one is being synced and takes no more entries. */
  readonly #batches: Batch[] = [];
  readonly #spare: JuteWriter[] = [];
  #file: OpenFile | null = null;
  #rolled = true;
  #busy = false;
  #closed = false;
  #finishing: { readonly pending: 'write' | 'drop'; readonly callback: () => void } | null = null;
  #pendingBytes = 0;
  #fenced: LogFencedError | null = null;

  constructor(options: TxnLogOptions) {
    this.#options = options;
    this.#fileSystem = options.fileSystem;
    this.#settings = options.settings;
    this.#pendingBytesMax = options.pendingBytesMax ?? PENDING_BYTES_MAX;
  }

  /** Why nothing is acknowledged at the moment, or null. */
  get fenced(): LogFencedError | null {
    return this.#fenced;
  }

  /**
   * Copies records. The next `flush` writes them, or they follow the write in flight. A fenced log still accepts entries,
   * because the leader has already proposed them; new writes are refused before that.
   * @throws LogFencedError once `pendingBytesMax` is reached: this replica cannot keep up any more
   */
  append({ first, last, records }: TxnBatch): void {
    invariant(!this.#closed && this.#finishing === null, 'a log that is being finished takes no entries', { first });
    const size = records.length;
    if (this.#pendingBytes + size > this.#pendingBytesMax) {
      throw this.#fenced ?? new LogFencedError(this.#options.directory, { code: 'EBUSY' });
    }
    const batch = this.#batchFor(first, size);
    batch.writer.writeBytes(records);
    batch.lastZxid = last;
    this.#pendingBytes += size;
  }

  /** Starts to write. While a batch is in flight this does nothing, because the next one follows automatically. */
  flush(): void {
    if (this.#busy || this.#fenced !== null) return;
    this.#writeNext();
  }

  /** The next entry starts a new file. */
  roll(): void {
    this.#rolled = true;
  }

  /**
   * Closes the current file, so that the files can be truncated or replaced. The next entry starts a new one. Pending
   * entries are written first (`write`) or dropped (`drop`, which also lifts a fence). Calls back when nothing is in
   * flight; until then nothing may be appended.
   */
  finish(pending: 'write' | 'drop', callback: () => void): void {
    invariant(this.#finishing === null, 'there is one call of finish at a time');
    this.#finishing = { pending, callback };
    if (this.#busy) return;
    if (pending === 'write' && this.#batches.length > 0) this.flush();
    else this.#settle();
  }

  /** After a full disk: writes the same bytes again at the same offset. Another failure is reported again. */
  retry(): void {
    if (this.#fenced === null || !this.#fenced.retryable || this.#busy) return;
    this.#fenced = null;
    this.#writeNext();
  }

  /** Waits for the sync in flight. Entries that were never flushed are dropped. */
  close(callback: () => void): void {
    this.#closed = true;
    this.#finishing = { pending: 'drop', callback };
    if (!this.#busy) this.#settle();
  }

  // A new file starts a new batch, so that no batch spans two files. A batch never exceeds the size that recovery
  // expects of one write. The batch in flight takes no more entries, because the kernel already has its bytes.
  #batchFor(zxid: Zxid, size: number): Batch {
    const last = this.#batches[this.#batches.length - 1];
    const isOpen = last !== undefined && !(this.#busy && this.#batches.length === 1);
    if (isOpen && !this.#rolled && last.writer.length + size <= LOG_BATCH_BYTES_MAX) return last;
    const batch: Batch = {
      writer: this.#spare.pop() ?? new JuteWriter(1 << 12),
      firstZxid: zxid,
      lastZxid: zxid,
      startsFile: this.#rolled,
    };
    this.#rolled = false;
    this.#batches.push(batch);
    return batch;
  }

  #writeNext(): void {
    const batch = this.#batches[0];
    if (batch === undefined) return;
    try {
      const file = this.#fileFor(batch);
      writeFully(this.#fileSystem, file.fd, batch.writer.view(), file.position);
      const { length } = batch.writer;
      if (length < PREALLOCATED_BELOW_BYTES)
        file.preallocation.growFor(this.#fileSystem, file.fd, file.position + length);
      this.#busy = true;
      this.#sync(file, (error) => this.#onSynced(file, batch, error));
    } catch (error) {
      this.#fence(error);
    }
  }

  #sync({ fd }: OpenFile, callback: SyncCallback): void {
    if (this.#settings.forceSync) return this.#fileSystem.datasync(fd, callback);
    // Later, like a real sync: `onDurable` must not be called during `flush`.
    queueMicrotask(() => callback(null));
  }

  #onSynced(file: OpenFile, batch: Batch, error: Error | null): void {
    if (error !== null) {
      this.#fence(error);
      return;
    }
    if (!file.isNameDurable) {
      // Without a durable name, recovery would not find the file.
      this.#fileSystem.syncDirectory(this.#options.directory, (directoryError) => {
        file.isNameDurable = directoryError === null;
        this.#onSynced(file, batch, directoryError);
      });
      return;
    }
    file.position += batch.writer.length;
    if (file.position > (this.#settings.txnLogSizeLimitKiB ?? Number.POSITIVE_INFINITY) * 1024) this.#rolled = true;
    this.#pendingBytes -= batch.writer.length;
    this.#batches.shift();
    this.#busy = false;
    const zxid = batch.lastZxid;
    this.#recycle(batch);
    // Start the next batch before the callback, so that the disk is not idle meanwhile.
    const dropsRest = this.#finishing?.pending === 'drop';
    if (!dropsRest) this.#writeNext();
    this.#options.onDurable(zxid);
    if (dropsRest || this.#batches.length === 0) this.#settle();
  }

  #fileFor(batch: Batch): OpenFile {
    if (this.#file !== null && !batch.startsFile) return this.#file;
    this.#closeFile();
    this.#options.beforeCreate();
    const path = `${this.#options.directory}/${fileName('log', batch.firstZxid)}`;
    if (this.#fileSystem.exists(path)) {
      const { lastZxid } = readLog(this.#fileSystem, path, () => {});
      invariant(lastZxid === null, 'a new log file never replaces one with records', { path, lastZxid });
      this.#fileSystem.remove(path);
    }
    this.#file = {
      fd: this.#createFile(path),
      path,
      preallocation: new Preallocation(this.#settings.preAllocKiB * 1024),
      position: LOG_HEADER_SIZE,
      isNameDurable: false,
    };
    batch.startsFile = false;
    return this.#file;
  }

  // ZooKeeper 3.8 refuses a directory whose newest log is empty, so a log gets its name only after the header is
  // written.
  #createFile(path: string): number {
    const temporary = `${this.#options.directory}/${LOG_TEMPORARY}`;
    this.#fileSystem.remove(temporary);
    const fd = this.#fileSystem.open(temporary, 'create');
    try {
      const header = new JuteWriter(LOG_HEADER_SIZE);
      writeLogHeader(header);
      writeFully(this.#fileSystem, fd, header.view(), 0);
      this.#fileSystem.rename(temporary, path);
      return fd;
    } catch (cause) {
      this.#fileSystem.close(fd);
      throw cause;
    }
  }

  /**
   * Truncates the file to its durable records. That leaves a clean end for a restart, and drops pages that the kernel
   * may consider written although the disk never got them, which can happen after a failed fsync. If the truncation
   * fails too, recovery removes the rest as an unfinished write.
   */
  #fence(cause: unknown): void {
    this.#busy = false;
    const file = this.#file;
    if (file !== null) {
      try {
        this.#fileSystem.truncate(file.fd, file.position);
      } catch {
        // The first error is the one to report.
      }
      file.preallocation.forget(file.position);
    }
    this.#fenced = new LogFencedError(file?.path ?? this.#options.directory, cause);
    this.#options.onFenced(this.#fenced);
    if (this.#finishing?.pending === 'drop') this.#settle();
  }

  /** Completes `finish` or `close`: drops what is left, and closes the file. */
  #settle(): void {
    const finishing = this.#finishing;
    if (finishing === null || this.#busy) return;
    for (const batch of this.#batches) this.#recycle(batch);
    this.#batches.length = 0;
    this.#pendingBytes = 0;
    this.#fenced = null;
    this.#rolled = true;
    this.#closeFile();
    this.#finishing = null;
    finishing.callback();
  }

  /** Removes the preallocated zeros, so that a complete file is no larger than its records. */
  #closeFile(): void {
    const file = this.#file;
    if (file === null) return;
    this.#file = null;
    try {
      if (file.preallocation.size > file.position) this.#fileSystem.truncate(file.fd, file.position);
    } catch {
      // Zeros after the records only waste space.
    }
    this.#fileSystem.close(file.fd);
  }

  #recycle(batch: Batch): void {
    if (batch.writer.length <= KEPT_BATCH_BYTES && this.#spare.length < 2) this.#spare.push(batch.writer.reset());
  }
}
