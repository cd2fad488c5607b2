/**
 * Which records of `<pipeline>.state` a reprocess deletes: all that results from handling events, unless somebody else depends on it.
 */

import type { EventInit } from '../envelope/envelope.ts';
import { readStateEvent } from '../operators/state-log.ts';
import { readStoreEvent, type StoreRecord } from '../state/record-format.ts';
import { eventOfStateKey } from '../state/state-keys.ts';

/** The mark of a cancel goes: it would also cover the key's events that were handled before it. */
const KEPT_NOTES = {
  'the steps of a growth': /^homes\//,
  'erased events that are not read yet': /^erased\//,
  'the timeline': /^t(?:-clock)?\//,
  'replies that their callers have not taken': /^(?:v\/".*"\/)?r\/task\//s,
};
const KEPT_PATTERNS = Object.values(KEPT_NOTES);
/** See large-notes.ts. */
const PIECE = /^\+[\d.]+\//;
const KEY_OF_PIECE = /^n\/\d+\/\+[\d.]+\//;

export type Removal =
  { readonly of: 'operators'; readonly event: EventInit } | { readonly of: 'keys'; readonly record: StoreRecord };

/** Null if the record with this key stays. */
export function removalFor(topicKey: string): Removal | null {
  const event = eventOfStateKey(topicKey);
  if (event === null) return null;
  const record = readStoreEvent(event);
  if (record === null) return readStateEvent(event) && { of: 'operators', event };
  const name = record.type === 'note' ? record.name.replace(PIECE, '') : '';
  return KEPT_PATTERNS.some((pattern) => pattern.test(name)) ? null : { of: 'keys', record };
}

export function isKeyOfPiece(topicKey: string): boolean {
  return KEY_OF_PIECE.test(topicKey);
}
