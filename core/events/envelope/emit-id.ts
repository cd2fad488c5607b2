/**
 * The form of an id that is derived from an event's cause, so that work which runs again emits the same id.
 *
 *     <24 hex digits: hash of the cause>-<8: check of the topic and the event's own id><3: check of the source>
 *
 * Handlers copy ids, so an id alone does not identify an event. The checks tell the event that the id was made for from its copies.
 * An emitted event that has an id already carries the derived one in its attribute `emitid`.
 */

import { murmur2OfText } from '../../kit/murmur2.ts';
import type { CloudEvent } from './envelope.ts';

export const HASH_DIGITS = 24;
const TOPIC_DIGITS = 8;
const SOURCE_DIGITS = 3;
const FORM = /^[0-9a-f]{24}-[0-9a-f]{11}$/;

interface Emitted {
  readonly topic: string;
  readonly source: string;
  /** The id that the event has already. */
  readonly ownId?: string | undefined;
}

export function makeEmitId(hash: string, { topic, source, ownId = '' }: Emitted): string {
  return `${hash}-${checkOf(`${hash}${topic}/${ownId}`, TOPIC_DIGITS)}${checkOf(hash + source, SOURCE_DIGITS)}`;
}

export function isEmitId(id: unknown): id is string {
  return typeof id === 'string' && id[HASH_DIGITS] === '-' && FORM.test(id);
}

/**
 * Identifies an event that a handler has emitted to this topic. If the handler runs again, as after a restore, the event gets another
 * offset but the same result here. Null for events that were published, and for their forwarded copies.
 */
export function emitIdOf({ id, emitid, source }: CloudEvent, topic: string): string | null {
  const found = emitid ?? id;
  if (!isEmitId(found)) return null;
  const ownId = emitid === undefined ? undefined : id;
  return found === makeEmitId(found.slice(0, HASH_DIGITS), { topic, source, ownId }) ? found : null;
}

/** Whether the runtime chose the id for this event, or for one that this is a copy of. */
export function hasDerivedId({ id, source }: CloudEvent): boolean {
  return isEmitId(id) && id.endsWith(checkOf(id.slice(0, HASH_DIGITS) + source, SOURCE_DIGITS));
}

function checkOf(text: string, digits: number): string {
  return (murmur2OfText(text) >>> 0).toString(16).padStart(digits, '0').slice(-digits);
}
