/**
 * Which records of `<pipeline>.state` a reprocess deletes: all that results from handling events, unless somebody else depends on it.
 */

import type { CloudEvent, EventInit } from '../envelope/envelope.ts';
import { readStateEvent, stateEvent } from '../operators/state-log.ts';
import { readStoreEvent, type StoreRecord } from '../state/record-format.ts';

/** The mark of a cancel goes: it would also cover the key's events that were handled before it. */
const KEPT_NOTES = {
  'the steps of a growth': /^homes\//,
  'erased events that are not read yet': /^erased\//,
  'the timeline': /^t(?:-clock)?\//,
  'replies that their callers have not taken': /^(?:v\/".*"\/)?r\/task\//s,
};
/** See large-notes.ts. */
const PIECE = /^\+[\d.]+\//;

export type Removal =
  | { readonly of: 'operators'; readonly event: EventInit }
  | { readonly of: 'keys' | 'pieces'; readonly record: StoreRecord };

/** Null if the event's record stays. */
export function removalFor(event: CloudEvent): Removal | null {
  const change = readStateEvent(event);
  if (change !== null) return { of: 'operators', event: stateEvent({ ...change, value: undefined }) };
  const found = readStoreEvent(event);
  if (found === null) return null;
  const record = { ...found, text: null };
  if (record.type !== 'note') return { of: 'keys', record };
  const name = record.name.replace(PIECE, '');
  if (Object.values(KEPT_NOTES).some((pattern) => pattern.test(name))) return null;
  return { of: name === record.name ? 'keys' : 'pieces', record };
}
