/**
 * Makes small appends to many partitions durable with one sync. A sync costs about as much processor time as ten events, however
 * little it writes.
 *
 *     segments (page cache) ─copy─▶ journal file ─sync─▶ answers
 *     a file is full or old ─▶ its segments are synced ─▶ it is removed
 *
 * The journal is only read if its owner did not shut down cleanly (journal-replay.ts). It is a shortcut: what it does not take, for
 * whatever reason, is synced in its segment.
 */

import { encodeRecord, JOURNAL_EXTENSION } from '../../../core/events/log/journal-record.ts';
import { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { Preallocation } from '../../ensemble/storage/preallocation.ts';
import { type FileSystem, writeFully } from '../../kit/files/file-system.ts';
import { settled, type UnsyncedPiece } from '../storage/partition/group-sync.ts';
import type { PartitionLog } from '../storage/partition/partition-log.ts';

export interface JournalOptions {
  readonly directory: string;
  /** Its files' names begin with it. No other journal has ever had it. */
  readonly name: string;
  readonly files: FileSystem;
  readonly warn: (text: string) => void;
  /** A file could not be removed. */
  readonly onFailed: (error: unknown) => void;
}

export interface JournaledPartition {
  readonly topic: string;
  readonly partition: number;
  readonly log: PartitionLog;
}

export interface Piece extends JournaledPartition, UnsyncedPiece {}

interface JournalFile {
  readonly path: string;
  readonly fd: number;
  readonly preallocation: Preallocation;
  /** The logs that have pieces in this file. */
  readonly logs: Set<PartitionLog>;
  bytes: number;
  ticks: number;
  /** Resolves after its last sync; never rejects. */
  syncing: Promise<unknown>;
}

/** Writing more than this twice costs more than a sync. */
const PIECE_BYTES_MAX = 64 << 10;
const RECORD_BYTES_MAX = 4 << 20;
/** This and the next bound how long a replay takes. */
const FILE_BYTES = 16 << 20;
const RETIRING_MAX = 2;
const FILE_TICKS = 5;
const PREALLOCATE_BYTES = 1 << 20;
/** Zeros ahead make small syncs cheaper; with larger records they would only be written twice. */
const RESERVE_BELOW_BYTES = 16 << 10;

export class Journal {
  readonly #options: JournalOptions;
  readonly #writer = new JuteWriter();
  #file: JournalFile | null = null;
  #fileCount = 0;
  #hasDirectory = false;
  readonly #retiring = new Set<Promise<void>>();
  /** After a failed write, until the next tick. */
  #isPaused = false;
  #hasWarned = false;
  #isKept = false;

  constructor(options: JournalOptions) {
    this.#options = options;
  }

  /** The part of a round that is worth a record: none, or the pieces of several partitions. */
  choose(round: Iterable<JournaledPartition>): readonly Piece[] {
    if (this.#isPaused || this.#isKept || this.#retiring.size >= RETIRING_MAX) return [];
    const pieces: Piece[] = [];
    let bytes = 0;
    for (const { topic, partition, log } of round) {
      const unsynced = log.unsynced();
      if (unsynced === null || unsynced.size > PIECE_BYTES_MAX || bytes > RECORD_BYTES_MAX) continue;
      bytes += unsynced.size;
      const { segment, baseOffset, position, size, endOffset } = unsynced;
      pieces.push({ topic, partition, log, segment, baseOffset, position, size, endOffset });
    }
    return pieces.length > 1 ? pieces : [];
  }

  /** Call it right after `choose`, once the previous call has resolved. Never rejects. @returns whether the pieces are durable */
  async write(pieces: readonly Piece[]): Promise<boolean> {
    try {
      this.#file ??= this.#create();
      const file = this.#file;
      const syncing = this.#append(file, pieces);
      file.syncing = syncing.catch(() => undefined);
      if (file.bytes >= FILE_BYTES) this.#retire();
      await syncing;
      this.#hasWarned = false;
      return true;
    } catch (error) {
      const { warn, directory } = this.#options;
      if (!this.#hasWarned)
        warn(`${directory} cannot be written, so each partition is synced by itself: ${String(error)}`);
      this.#hasWarned = true;
      // The syncs of the segments show whether the disk has failed.
      this.#isPaused = true;
      this.#retire();
      return false;
    }
  }

  /** Call it about once per second. */
  tick(): void {
    this.#isPaused = false;
    if (this.#file !== null && ++this.#file.ticks >= FILE_TICKS) this.#retire();
  }

  /** Resolves once all files written so far have been removed, unless they are kept. */
  async empty(): Promise<void> {
    this.#retire();
    await Promise.all(this.#retiring);
  }

  /** Writes and removes nothing more: the files are left for a replay. */
  keep(): void {
    this.#isKept = true;
  }

  #create(): JournalFile {
    const { files, directory, name } = this.#options;
    this.#fileCount += 1;
    const path = `${directory}/${name}.${this.#fileCount}${JOURNAL_EXTENSION}`;
    if (!this.#hasDirectory) {
      files.makeDirectory(directory);
      this.#hasDirectory = true;
    }
    const fd = files.open(path, 'create');
    const preallocation = new Preallocation(PREALLOCATE_BYTES);
    return { path, fd, preallocation, logs: new Set(), bytes: 0, ticks: 0, syncing: Promise.resolve() };
  }

  async #append(file: JournalFile, pieces: readonly Piece[]): Promise<void> {
    const { files, directory } = this.#options;
    const record = encodeRecord(this.#writer, pieces, ({ segment, position }, target) =>
      segment.read(position, target),
    );
    const isNew = file.bytes === 0;
    for (const { log } of pieces) file.logs.add(log);
    writeFully(files, file.fd, record, file.bytes);
    file.bytes += record.length;
    if (record.length < RESERVE_BELOW_BYTES) file.preallocation.growFor(files, file.fd, file.bytes);
    await settled((done) => files.datasync(file.fd, done));
    if (isNew) await settled((done) => files.syncDirectory(directory, done));
  }

  #retire(): void {
    const file = this.#file;
    if (file === null) return;
    this.#file = null;
    const retiring = this.#remove(file)
      .catch(this.#options.onFailed)
      .finally(() => this.#retiring.delete(retiring));
    this.#retiring.add(retiring);
  }

  /** If a log fails to sync acknowledged batches, it reports this, and the files are kept. */
  async #remove({ path, fd, logs, syncing }: JournalFile): Promise<void> {
    const { files, directory } = this.#options;
    await syncing;
    files.close(fd);
    // One after the other: nobody waits for them, and other syncs need the pool.
    for (const log of logs) await log.flush().catch(() => undefined);
    if (this.#isKept) return;
    files.remove(path);
    await settled((done) => files.syncDirectory(directory, done));
  }
}
