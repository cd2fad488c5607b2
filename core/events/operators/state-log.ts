/**
 * The change log of operators: changes of their state, as events of a topic that is compacted by key.
 *
 * An event's key names the partition, the operator and the state's key; its data is the value. An event without data deletes
 * the key. So the last event of each key, in any order of the keys, is the state.
 */

import type { CloudEvent, EventInit } from '../envelope/envelope.ts';
import { STATE_TYPE } from '../envelope/short-entry.ts';

export interface LoggedChange {
  /** A partition of the pipeline's topic. */
  readonly partition: number;
  readonly operator: string;
  readonly key: string;
  /** JSON. Undefined: the key was deleted. */
  readonly value: unknown;
}

/** The entry in which an operator records its options. */
export const STEP_LIST_ENTRY = '\u0001definition';

/** The entry with the feeders that no configuration shows. After a restart, the hold has to wait for them before they have emitted again. */
export const FEEDERS_ENTRY = '!feeders';

/** The names of operators in the change log: the second `window` is `window#2`. Adding or removing other operators does not change them. */
export function loggedNames(operators: readonly { readonly name: string }[]): readonly string[] {
  const counts = new Map<string, number>();
  return operators.map(({ name }) => {
    const count = (counts.get(name) ?? 0) + 1;
    counts.set(name, count);
    return count === 1 ? name : `${name}#${count}`;
  });
}

/** For the log and for a plan. */
export function removalNotice(operator: string): string {
  return `operator ${operator} is removed, and emits nothing that it still holds. "threadkeeper events reprocess" deletes its state`;
}

export function stateEvent({ partition, operator, key, value }: LoggedChange, id?: string): EventInit {
  const partitionkey = JSON.stringify([partition, operator, key]);
  const event = id === undefined ? { type: STATE_TYPE, partitionkey } : { type: STATE_TYPE, partitionkey, id };
  return value === undefined ? event : Object.assign(event, { data: value });
}

/** Null for an event that does not belong to a change log. */
export function readStateEvent({ type, partitionkey, data }: EventInit): LoggedChange | null {
  if (type !== STATE_TYPE || typeof partitionkey !== 'string') return null;
  const parts = partsOf(partitionkey);
  if (!Array.isArray(parts) || parts.length !== 3) return null;
  const [partition, operator, key]: readonly unknown[] = parts;
  if (typeof partition !== 'number' || typeof operator !== 'string' || typeof key !== 'string') return null;
  return { partition, operator, key, value: data };
}

/** Whether the event sets or deletes an entry that holds work. The record of an operator's options holds none. */
export function isOperatorEntry(event: CloudEvent): boolean {
  const change = readStateEvent(event);
  return change !== null && change.key !== STEP_LIST_ENTRY;
}

function partsOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
