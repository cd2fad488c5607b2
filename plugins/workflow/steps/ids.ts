/** The ids of what a run sends. */

import { digestOf } from '../../runs/ids.ts';
import { idOf } from '../../runs/run-state.ts';
import type { ChildAddress, RunHead, StoredStep } from '../stored/run.ts';

/** The `idFrom` of an event that the run sends. */
export function causeIn({ id, cause = '' }: RunHead, name: string): string {
  return `${id}${cause}:${name}`;
}

/** The attribute `workflowstep` of a call's event. */
export function callIdOf({ id }: RunHead, record: StoredStep): string {
  return digestOf(id, record.round === undefined ? '' : `.${record.round}`, idOf(record));
}

export function addressOfChild(head: RunHead, record: StoredStep): ChildAddress {
  const { topic = '', key = '' } = record.child ?? {};
  return { topic, key, callId: callIdOf(head, record) };
}

/** The attribute `workflowparent` of a run's calls. */
export function parentIdOf({ pipeline, key }: { readonly pipeline: string; readonly key: string }): string {
  return `${pipeline}/${encodeURIComponent(Buffer.from(key).toString())}`;
}
