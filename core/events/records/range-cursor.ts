/**
 * Reads the records of a range one by one, and builds no event. The steps of a stream need only a key, a time and a value.
 *
 * A record is *plain* if those say all that the steps have to know: we have written it, its value is JSON, and it has only attributes
 * that change nothing on its way (header-pattern.ts). For any other record, use `delivery()`.
 */

import type { Delivery } from '../contracts.ts';
import type { Cause } from './cause.ts';

/** Its members describe the record that `next` has moved to. `key`, `timeMs`, `value` and `cause` hold only if that is plain. */
export interface RangeCursor {
  readonly isPlain: boolean;
  /** Empty if it has none. */
  readonly key: string;
  /** The `time` of its event. */
  readonly timeMs: number;
  /** It is parsed for this move, and belongs to the caller. */
  readonly value: unknown;
  readonly cause: Cause;
  /** The timestamp of its record. */
  readonly writtenMs: number;
  /** Where it is stored. For the inputs of a merge, that is its delivery's `origin`. */
  readonly topic: string;
  readonly topicId: string | undefined;
  readonly partition: number;
  readonly offset: number;

  /** Moves to the next record, or at first to the first. @returns false at the end of the range */
  next(): boolean;

  /** The record as `open` of its range gives it. It is decoded again with each call. */
  delivery(): Delivery;
}
