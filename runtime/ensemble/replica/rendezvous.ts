/**
 * Stops several threads at one moment, so that what they note about themselves fits together. A backup needs that.
 *
 * Each thread arrives between two turns of its event loop, takes its notes, and blocks until the others have arrived. If one is late,
 * the others continue without it, and the rendezvous has failed.
 */

import { preciseMs } from '../../kit/clock.ts';

export interface Rendezvous {
  /** In shared memory: the number of threads that have not arrived yet. Negative: one has given up. */
  readonly missing: Int32Array;
  /** How long a thread waits for the others. */
  readonly waitMsMax: number;
}

export interface RendezvousResult<Notes> {
  /** Null if the rendezvous failed. */
  readonly notes: Notes | null;
  /** How long the thread was paused. */
  readonly pauseMs: number;
}

export function makeRendezvous({ threads, waitMsMax }: { threads: number; waitMsMax: number }): Rendezvous {
  const missing = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  missing[0] = threads;
  return { missing, waitMsMax };
}

/** Blocks the calling thread. @param takeNotes  must be synchronous */
export function attend<Notes>({ missing, waitMsMax }: Rendezvous, takeNotes: () => Notes): RendezvousResult<Notes> {
  const arrivedMs = preciseMs();
  // It arrives first, so that nobody waits for its notes. They stay true: the thread does nothing else until it leaves.
  if (Atomics.sub(missing, 0, 1) === 1) Atomics.notify(missing, 0);
  const notes = takeNotes();
  for (;;) {
    const count = Atomics.load(missing, 0);
    const pauseMs = preciseMs() - arrivedMs;
    if (count <= 0) return { notes: count === 0 ? notes : null, pauseMs };
    if (pauseMs < waitMsMax) Atomics.wait(missing, 0, count, waitMsMax - pauseMs);
    else if (Atomics.compareExchange(missing, 0, count, -1) === count) Atomics.notify(missing, 0);
  }
}
