/**
 * Reads a part of a file a chunk at a time. You may keep a view of a chunk for as long as the memory is yours.
 *
 * If the disk cannot read a sector (EIO), only the requested bytes are lost: a failed chunk is read again with just
 * those. Any other error is thrown.
 */

import { type FileSystem, readFully } from '../../../kit/files/file-system.ts';
import { systemCodeOf } from '../../../kit/files/storage-errors.ts';
import type { ReadMemory } from './read-memory.ts';

export interface ChunkOptions {
  readonly files: FileSystem;
  readonly fd: number;
  /** The end of the valid part of the file. */
  readonly end: number;
  /** Bytes read at once; more if more are asked for. */
  readonly chunkBytes: number;
  /** Where chunks are. Default: memory that is not used again. */
  readonly memory?: Pick<ReadMemory, 'take'> | undefined;
}

const NOTHING = Buffer.alloc(0);

export class ChunkReader {
  readonly #options: ChunkOptions;
  chunkBytes: number;
  #bytes: Buffer = NOTHING;
  #at = 0;

  constructor(options: ChunkOptions) {
    this.#options = options;
    this.chunkBytes = options.chunkBytes;
  }

  /** The chunk, and where in the file it begins. */
  get bytes(): Buffer {
    return this.#bytes;
  }

  get at(): number {
    return this.#at;
  }

  /**
   * Loads `size` bytes from `position` on into the chunk, or as many as there are.
   * @returns their position in the chunk, or null if the disk cannot read them
   */
  load(position: number, size: number): number | null {
    const at = position - this.#at;
    const { end } = this.#options;
    const wanted = Math.min(size, end - position);
    if (at >= 0 && at + wanted <= this.#bytes.length) return at;
    const chunk =
      this.#read(position, Math.min(Math.max(size, this.chunkBytes), end - position)) ?? this.#read(position, wanted);
    this.#bytes = chunk ?? NOTHING;
    this.#at = position;
    return chunk === null ? null : 0;
  }

  #read(position: number, length: number): Buffer | null {
    const { files, fd, memory } = this.#options;
    try {
      return readFully(files, fd, position, length, memory?.take(length));
    } catch (error) {
      if (systemCodeOf(error) === 'EIO') return null;
      throw error;
    }
  }
}
