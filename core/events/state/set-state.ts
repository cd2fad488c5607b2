/**
 * `setState` as an event in its key's queue. It enters through the pipeline's index of waiting events, like a redrive, so it has no
 * offset and no producer can forge it.
 */

import { isSameJson } from '../../kit/json-text.ts';
import type { Delivery } from '../contracts.ts';
import type { EventInit } from '../envelope/envelope.ts';
import type { KeyChange } from './key-record.ts';

export const SET_EVENT = 'threadkeeper.set';

/** The options of `setState`. */
export interface SetStateOptions {
  /** The change applies only if the key's state equals this value. Null means that the key has no state. */
  readonly ifState?: unknown;
  /** Takes `state` and `ifState` as they are stored, without the handler's `view`. Default false. */
  readonly raw?: boolean | undefined;
}

/** The event's data. */
export interface StateChange extends KeyChange, SetStateOptions {
  /** If the change is too large for an event: the name of the note that has it. */
  readonly note?: string;
}

/** @returns what to change; null if the key's state differs from `ifState` */
export function unlessConflict({ ifState, raw: _, ...change }: StateChange, stateNow: () => unknown): KeyChange | null {
  return ifState === undefined || isSameJson(ifState, stateNow() ?? null) ? change : null;
}

export function noteOfChange({ event }: Delivery): string | undefined {
  return (event.data as StateChange).note;
}

export function setEventOf(key: string, data: StateChange): EventInit {
  return { type: SET_EVENT, partitionkey: key, data };
}

/** False for a published event of this type, also after a redrive. */
export function isSet({ offset, event }: Delivery): boolean {
  return offset < 0 && event.type === SET_EVENT && event.redriveof === undefined;
}
