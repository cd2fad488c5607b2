/**
 * The two identities of a run. Step ids depend on the starting event's id, so they stay if you send it again after a lost disk.
 * The ids of events also depend on its time: a key's later run may start with the same id, and `sql` would skip what it emits.
 */

import { hash } from 'node:crypto';
import { unescape as unescaped } from 'node:querystring';
import { withoutText } from '../../core/events/envelope/text-data.ts';
import { type CloudEvent, type Delivery, emitIdOf } from '../../core/hooks/index.ts';
import { CHOSEN_KEY } from './owner.ts';
import type { WorkflowRun } from './run-state.ts';

/** How many starts a key remembers, and how many other events. */
export const IDS_MAX = 100;
/** The `source` that every runtime gives an event without one, and so that of a handle's events. */
export const HANDLE_SOURCE = '/api';
/** A digest of data is compared only with those of the same id, so a short one is enough. */
export const DATA_DIGEST_CHARS = 8;

export function runIdOf(pipeline: string, { topic, key, event }: Delivery): string {
  // A call may be sent again after its failed job is forgotten.
  const id = event.workflowcall === undefined ? event.id : String(event.redriveof ?? event.id);
  // A child takes its id from its parent's call. A copy of that event does not.
  const ofCall = emitIdOf({ ...withoutText(event), id }, topic) === id ? event.workflowstep : undefined;
  // The key of a `child` depends on when its parent began.
  const ownKey = event.workflowowned !== undefined && ofCall !== undefined ? '' : key;
  return digestOf(pipeline, ownKey ?? '', event.source, ofCall ?? id);
}

export function causeOfRun({ topic, offset, event }: Delivery): string {
  // An event that is emitted again has another time.
  return digestOf(emitIdOf(event, topic) ?? event.time ?? offset);
}

export interface StartId extends Pick<CloudEvent, 'source' | 'id'> {
  readonly redriveof?: unknown;
  readonly workflowowned?: unknown;
  readonly withdrawid?: unknown;
}

export function startIdOf({ source, id, redriveof, workflowowned, withdrawid }: CloudEvent): StartId {
  return { source, id, redriveof, workflowowned, withdrawid };
}

/** Recognizes a start that is sent again, or redriven. */
export function identityOf({ source, id, redriveof, workflowowned, withdrawid }: StartId): string {
  // The parent's cancel has this id too. Unlike the source, it stays if the parent's pipeline is renamed.
  if (workflowowned === CHOSEN_KEY) return String(withdrawid);
  return digestOf(source, redriveof ?? id);
}

/** Compares two starts of one key. A generated key has only one child, whose source changes if its parent's pipeline is renamed. */
export function isSameStart(one: StartId, other: StartId): boolean {
  return (hasGeneratedKey(one) && hasGeneratedKey(other)) || identityOf(one) === identityOf(other);
}

function hasGeneratedKey({ workflowowned }: StartId): boolean {
  return workflowowned !== undefined && workflowowned !== CHOSEN_KEY;
}

/** Tells whether a repeat has the data of its original. */
export function dataDigestOf(data: unknown): string {
  return digestOf(data).slice(0, DATA_DIGEST_CHARS);
}

/** The kind and the text of the warning for a repeat with other data than its original. */
export function reusedIdWarning({ type, id }: CloudEvent): [kind: string, text: string] {
  const what = `event ${JSON.stringify(type)} is ignored: its id ${JSON.stringify(id)} was used before, with other data`;
  return ['reused id', `${what}. Give each event its own id`];
}

/** The run whose `call` has sent this start. */
export function parentOf(event: CloudEvent | undefined): WorkflowRun['parent'] {
  const [pipeline, key] = String(event?.workflowparent).split('/');
  return pipeline === undefined || key === undefined ? undefined : { pipeline, key: unescaped(key) };
}

export function digestOf(...parts: readonly unknown[]): string {
  return hashOf(JSON.stringify(parts));
}

/** The same as `digestOf` for the value that has this JSON. */
export function digestOfJson(json: string): string {
  return hashOf(`[${json}]`);
}

function hashOf(text: string): string {
  return hash('sha256', text).slice(0, 24);
}
