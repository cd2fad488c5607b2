/**
 * Remembers how far `replay` has come, and decides where the next start continues.
 *
 * | the file | continues at |
 * |---|---|
 * | has the same bytes, or begins with the rows that were emitted | the first row that was not emitted |
 * | has only rows that are later than all emitted ones | its first row |
 * | anything else | nobody can tell, so the option `ifReplayed` decides |
 */

import { createHash } from 'node:crypto';
import type { TimedFile } from './timed-rows.ts';

/** What a checkpoint has under `replay`. After an upgrade it is empty: rows were emitted, but nobody has noted which. */
interface Replayed {
  /** The digest of the file's bytes. */
  readonly file?: string;
  /** How many rows, in the order of their times. */
  readonly count?: number;
  /** The digest of those rows. */
  readonly rows?: string;
  /** The latest time among them. */
  readonly lastMs?: number;
}

/** @returns the index of the first row to emit, or null if that is unknown */
export function firstNewRow(file: TimedFile, checkpoint: unknown): number | null {
  // Another generator may have left the checkpoint.
  if (!isOwn(checkpoint)) return 0;
  const replayed = checkpoint.replay;
  const { count, lastMs = Infinity } = replayed;
  if (count === undefined) return null;
  if (replayed.file === file.digest || new Progress(file).after(count).replay.rows === replayed.rows) return count;
  return file.rows.every(({ timeMs }) => timeMs > lastMs) ? 0 : null;
}

function isOwn(checkpoint: unknown): checkpoint is { readonly replay: Replayed } {
  return typeof checkpoint === 'object' && checkpoint !== null && 'replay' in checkpoint;
}

/** Makes the checkpoints of one file, with rising counts. */
export class Progress {
  readonly #file: TimedFile;
  readonly #hash = createHash('sha256');
  #count = 0;

  constructor(file: TimedFile) {
    this.#file = file;
  }

  after(count: number): { readonly replay: Replayed } {
    const { rows, digest } = this.#file;
    for (const { row } of rows.slice(this.#count, count)) this.#hash.update(JSON.stringify(row));
    this.#count = count;
    const lastMs = rows[count - 1]?.timeMs ?? 0;
    return { replay: { file: digest, count, rows: this.#hash.copy().digest('base64url'), lastMs } };
  }
}
