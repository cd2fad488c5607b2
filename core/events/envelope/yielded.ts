/**
 * Reads what generators yield: one event, a list, or a list with a checkpoint or with a callback for refusals.
 *
 * Checks only this outer form; `completeEvent` checks each event. An object with a `type` is an event, even if it has an
 * attribute named `checkpoint`.
 */

import { losslessJson } from '../../kit/lossless-json.ts';

export interface Yielded {
  readonly values: readonly unknown[];
  /** Undefined: the generator gives none. */
  readonly checkpoint: unknown;
  /** Called if the topic refuses the events. Null: the runtime retries until it accepts them. */
  readonly refused: ((reason: string) => void) | null;
}

export function readYielded(yielded: unknown): Yielded {
  if (Array.isArray(yielded)) return { values: yielded, checkpoint: undefined, refused: null };
  if (typeof yielded === 'object' && yielded !== null && !('type' in yielded)) {
    const batch: { readonly events?: unknown; readonly checkpoint?: unknown; readonly refused?: unknown } = yielded;
    const { events, checkpoint, refused } = batch;
    if (Array.isArray(events) && 'checkpoint' in yielded) return { values: events, checkpoint, refused: null };
    if (Array.isArray(events) && typeof refused === 'function') {
      return { values: events, checkpoint: undefined, refused: (reason) => void refused(reason) };
    }
  }
  return { values: [yielded], checkpoint: undefined, refused: null };
}

/**
 * A generator may keep changing the object that it yielded, and a checkpoint ahead of its events would skip some after a crash.
 * @throws TypeError if JSON would lose a part of it
 */
export function copyOfCheckpoint(checkpoint: unknown): unknown {
  return checkpoint === undefined ? undefined : JSON.parse(losslessJson(checkpoint, 'checkpoints'));
}
