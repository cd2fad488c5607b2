/**
 * A short job takes one *trip*: the engine calls its handler once, and the job stays an object until it is done (E198).
 *
 * For a plain start of a free key, `handle` returns a `RunTrip` in place of a state. That cannot cross threads, so only a handler on the
 * pipeline's own thread is offered a trip.
 */

import type { StoredTask } from './task-record.ts';

/** The job's side. Its results have the form of a handler's. */
export interface RunTrip {
  /** The job's id: a hash in hexadecimal digits. */
  readonly id: string;
  /** The result that `handle` has left out. It is the same at any time, and has no timers, entries or replies. */
  queued(): object;
  /** Stands for `runTask`. Its context needs no state. */
  run(context: object): unknown;
  /** Stands for `onTask`. It returns null unless the job is done, and its record is all that changes. It has no effect. */
  done(task: Pick<StoredTask, 'id' | 'name' | 'key' | 'attempt'>, result: unknown): object | null;
}

/** The engine's side: the same, with the results as the key's records. */
export interface Trip {
  queuedRecord(): string | null;
  run(context: object): unknown;
  /** Null if the outcome has to go to `onTask`. Otherwise you must commit the record. @param result  as JSON */
  finish(task: StoredTask, result: string): string | null;
}
