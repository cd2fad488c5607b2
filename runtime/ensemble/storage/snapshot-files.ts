/**
 * Writes and reads snapshot files. A snapshot is written in slices under a temporary name, synced, and then renamed, so
 * a file that we wrote is complete once it has its name. One that ZooKeeper was writing when it stopped may not be: see
 * `looksComplete`.
 */

import { SnapshotError } from '../../../core/ensemble/tree/snapshot-format.ts';
import { JuteError } from '../../../core/kit/jute-reader.ts';
import { type FileSystem, readFully, writeFully } from '../../kit/files/file-system.ts';
import { StorageWriteError } from '../../kit/files/storage-errors.ts';
import { type Compression, type NamedFile, SNAPSHOT_MAGIC } from './file-names.ts';
import { CompressionError, SnapshotCompressor, SnapshotDecompressor } from './snapshot-compression.ts';

const TEMPORARY = '.tmp';
/** The last bytes of every section of a snapshot. */
const TERMINATOR = Buffer.from('000000012f', 'hex');
const HEADER_SIZE = 16;
const CHUNK_SIZE = 1 << 20;

export interface SnapshotSink {
  /** Writes the next slice. @throws StorageWriteError, for a full disk for example; the file is then removed already */
  write(bytes: Uint8Array): void;
  /** Makes the snapshot durable and gives it its name. Calls back once; after an error everything is as before. */
  commit(onDone: (error: StorageWriteError | null) => void): void;
  /**
   * Stops and removes the file. A `commit` in progress then reports an error. Does nothing once the file has its name.
   */
  abort(): void;
}

export interface SinkOptions {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  /** The name of the complete file. */
  readonly name: string;
  readonly compression: Compression;
  /** Called when the file is durable under its name, before `onDone`. May throw a system error. */
  readonly afterCommit: () => void;
}

/** @throws StorageWriteError when the file cannot be created */
export function openSink(options: SinkOptions): SnapshotSink {
  return new FileSink(options);
}

class FileSink implements SnapshotSink {
  readonly #options: SinkOptions;
  readonly #target: string;
  readonly #temporary: string;
  readonly #compressor: SnapshotCompressor;
  readonly #fd: number;
  #position = 0;
  #isOpen = true;
  #isSyncing = false;

  constructor(options: SinkOptions) {
    const { fileSystem, directory, name, compression } = options;
    this.#options = options;
    this.#target = `${directory}/${name}`;
    this.#temporary = this.#target + TEMPORARY;
    this.#compressor = new SnapshotCompressor(compression);
    try {
      fileSystem.remove(this.#temporary);
      this.#fd = fileSystem.open(this.#temporary, 'create');
    } catch (cause) {
      throw this.#failed(cause);
    }
  }

  write(bytes: Uint8Array): void {
    if (!this.#isOpen) throw this.#canceled();
    try {
      const stored = this.#compressor.compress(bytes);
      writeFully(this.#options.fileSystem, this.#fd, stored, this.#position);
      this.#position += stored.length;
    } catch (cause) {
      this.#discard();
      throw this.#failed(cause);
    }
  }

  commit(onDone: (error: StorageWriteError | null) => void): void {
    if (!this.#isOpen) {
      queueMicrotask(() => onDone(this.#canceled()));
      return;
    }
    this.#isSyncing = true;
    this.#options.fileSystem.datasync(this.#fd, (error) => {
      this.#isSyncing = false;
      const problem = this.#rename(error);
      if (problem === null) this.#syncName(onDone);
      else onDone(problem);
    });
  }

  abort(): void {
    if (this.#isOpen) this.#discard();
  }

  /** The second step of a commit: closes the synced file and gives it its name. */
  #rename(syncError: Error | null): StorageWriteError | null {
    const { fileSystem } = this.#options;
    if (!this.#isOpen) {
      fileSystem.close(this.#fd);
      return this.#canceled();
    }
    if (syncError !== null) {
      this.#discard();
      return this.#failed(syncError);
    }
    try {
      this.#isOpen = false;
      fileSystem.close(this.#fd);
      fileSystem.rename(this.#temporary, this.#target);
      return null;
    } catch (cause) {
      return this.#failed(cause);
    }
  }

  /** The last step of a commit: makes the name durable. */
  #syncName(onDone: (error: StorageWriteError | null) => void): void {
    const { fileSystem, directory, afterCommit } = this.#options;
    fileSystem.syncDirectory(directory, (error) => {
      try {
        if (error !== null) throw error;
        afterCommit();
      } catch (cause) {
        onDone(this.#failed(cause));
        return;
      }
      onDone(null);
    });
  }

  #discard(): void {
    const { fileSystem } = this.#options;
    this.#isOpen = false;
    try {
      // A sync in progress still uses the descriptor, and closes it when it ends.
      if (!this.#isSyncing) fileSystem.close(this.#fd);
      fileSystem.remove(this.#temporary);
    } catch {
      // The next start removes temporary files.
    }
  }

  #failed(cause: unknown): StorageWriteError {
    return new StorageWriteError(this.#target, 'writing snapshot', cause);
  }

  #canceled(): StorageWriteError {
    return this.#failed({ code: 'ECANCELED' });
  }
}

/**
 * A quick test whether the file can be a complete snapshot: by its first bytes, and the bytes that end every section.
 * The end of a compressed file shows nothing; whether that is complete turns out when it is read.
 */
export function looksComplete(fileSystem: FileSystem, { path, compression }: NamedFile): boolean {
  const fd = fileSystem.open(path, 'read');
  try {
    const magic = SNAPSHOT_MAGIC[compression];
    if (readFully(fileSystem, fd, 0, magic.length).toString('latin1') !== magic) return false;
    if (compression !== 'none') return true;
    const size = fileSystem.size(fd);
    if (size < HEADER_SIZE + TERMINATOR.length) return false;
    return readFully(fileSystem, fd, size - TERMINATOR.length, TERMINATOR.length).equals(TERMINATOR);
  } finally {
    fileSystem.close(fd);
  }
}

/**
 * Reads a snapshot in pieces, decompressed. A piece is valid during the call only.
 * @throws CompressionError
 */
export function readSnapshot(
  fileSystem: FileSystem,
  { path, compression }: NamedFile,
  onChunk: (chunk: Buffer) => void,
): void {
  const decompressor = new SnapshotDecompressor(compression, onChunk);
  const fd = fileSystem.open(path, 'read');
  try {
    for (let position = 0; ;) {
      const chunk = readFully(fileSystem, fd, position, CHUNK_SIZE);
      if (chunk.length === 0) break;
      position += chunk.length;
      decompressor.push(chunk);
    }
    decompressor.finish();
  } finally {
    fileSystem.close(fd);
  }
}

/** Whether reading a snapshot failed because its content is damaged. */
export function isSnapshotDamage(error: unknown): boolean {
  return (
    error instanceof SnapshotError ||
    error instanceof CompressionError ||
    error instanceof JuteError ||
    error instanceof RangeError
  );
}
