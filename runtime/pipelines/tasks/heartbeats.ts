/**
 * A process shows others that a call of its own still runs, by renewing a note (E351, E357). The machines' clocks may disagree. So a
 * reader never compares the note's time with its own: it measures how long the note has stayed the same.
 */

import type { StoreRecord } from '../../../core/events/state/record-format.ts';
import type { SharedNotesOptions } from './shared-notes.ts';

/** A process counts as gone once a reader has seen no renewal for this long. */
const SILENCE_MS = 10_000;
/** The expiry only cleans up after a process that is gone, so it is far beyond any usual difference of clocks. */
const KEEP_MS = 86_400_000;

/** Each renewal has another `expiresMs`. @param text  null removes the note */
export function heartbeat(name: string, partition: number, nowMs: number, text: 'true' | null = 'true'): StoreRecord {
  return { type: 'note', partition, name, text, expiresMs: Math.ceil(nowMs + KEEP_MS) };
}

type HeartbeatsOptions = Pick<SharedNotesOptions, 'intake' | 'seams'>;

export class Heartbeats {
  readonly #options: HeartbeatsOptions;
  /** By name: the last renewal, and the elapsed time at which this process first saw it. */
  readonly #seen = new Map<string, { readonly expiresMs: number; readonly atMs: number }>();

  constructor(options: HeartbeatsOptions) {
    this.#options = options;
  }

  /** It reads the store. */
  isAlive(name: string): boolean {
    const { intake, seams } = this.#options;
    const note = intake.store.noteOf(name);
    if (note === null) {
      this.#seen.delete(name);
      return false;
    }
    const [last, atMs] = [this.#seen.get(name), seams.clock.elapsedMs()];
    if (last?.expiresMs === note.expiresMs) return atMs - last.atMs < SILENCE_MS;
    this.#seen.set(name, { expiresMs: note.expiresMs, atMs });
    return true;
  }
}
