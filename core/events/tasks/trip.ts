/**
 * A short job takes one *trip*: the engine calls its handler once, and the job stays an object until it is done (E198).
 *
 * For a plain start of a free key, `handle` returns a `RunTrip` in place of a state. That cannot cross threads, so only a handler on the
 * pipeline's own thread is offered a trip.
 */

import type { StoredTask } from './task-record.ts';

/** A `RunTrip` as the engine holds it, with its results as the key's records. */
export interface Trip {
  queuedRecord(): string | null;
  run(context: object): unknown;
  /** Null if the outcome has to go to `onTask`. Otherwise you must commit the record. @param result  as JSON */
  finish(task: StoredTask, result: string): string | null;
}
