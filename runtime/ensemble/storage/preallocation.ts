/**
 * Writes zeros ahead of a log's records. Syncing bytes whose blocks already exist needs no metadata, and takes a third
 * less time. (Reserving the blocks without writing them does not help.)
 *
 * The steps grow with the file, from 64 KiB to a limit, so that a new replica writes little before its first
 * acknowledgement, and a busy one seldom.
 */

import type { FileSystem } from '../../kit/files/file-system.ts';

const STEP_MIN = 64 << 10;
const ZEROS = Buffer.alloc(STEP_MIN);

export class Preallocation {
  /** The size of the file with its zeros, as far as we know; 0 if nothing was preallocated. */
  size = 0;
  readonly #stepMax: number;

  /** @param stepMax  in bytes; 0 turns preallocation off */
  constructor(stepMax: number) {
    this.#stepMax = stepMax;
  }

  /**
   * Preallocates the next step if the records, which end at `end`, have used up the last one. Call it after the records
   * were written, so that zeros never take the last space from them. A full disk is not an error here.
   */
  growFor(fileSystem: FileSystem, fd: number, end: number): void {
    if (end <= this.size || this.#stepMax === 0) return;
    const step = Math.min(Math.max(this.size, STEP_MIN), this.#stepMax);
    const target = (Math.floor(end / step) + 1) * step;
    let position = end;
    try {
      while (position < target) {
        const written = fileSystem.write(fd, ZEROS, 0, Math.min(ZEROS.length, target - position), position);
        if (written <= 0) break;
        position += written;
      }
      this.size = position;
    } catch {
      this.size = end;
      fileSystem.truncate(fd, end);
    }
  }

  /** The file was truncated to `size`. */
  forget(size: number): void {
    this.size = Math.min(this.size, size);
  }
}
