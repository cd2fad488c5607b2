/**
 * The two identities of a run. Step ids depend on the starting event's id, so they stay if you send it again after a lost disk.
 * The ids of events also depend on its time: a key's later run may start with the same id, and `sql` would skip what it emits.
 */

import { createHash } from 'node:crypto';
import { type Delivery, emitIdOf } from '../../core/hooks/index.ts';

export function idsOfRun(pipeline: string, { topic, offset, key, event }: Delivery): Record<'id' | 'cause', string> {
  const emitId = emitIdOf(event, topic);
  // A call may be sent again after its failed job is forgotten.
  const id = event.workflowcall === undefined ? event.id : String(event.redriveof ?? event.id);
  // A child takes its id from its parent's call. A copy of that event does not.
  const ofCall = emitIdOf({ ...event, id }, topic) === id ? event.workflowstep : undefined;
  return {
    id: digestOf(pipeline, key ?? '', event.source, ofCall ?? id),
    // An event that is emitted again has another time.
    cause: digestOf(emitId ?? event.time ?? offset),
  };
}

export function digestOf(...parts: readonly unknown[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 24);
}
