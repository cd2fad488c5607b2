/** The ids of what a run sends. */

import { digestOf } from '../../runs/ids.ts';
import { idOf } from '../../runs/run-state.ts';
import type { RunHead } from '../stored/head.ts';
import type { ChildAddress, StoredStep } from '../stored/records.ts';

/** The `idFrom` of an event that the run sends. */
export function causeIn({ id, cause = '' }: RunHead, name: string): string {
  return `${id}${cause}:${name}`;
}

/** Gives a step new ids after a rewind. */
export function roundSuffixOf({ round }: Pick<StoredStep, 'round'>): string {
  return round === undefined ? '' : `.${round}`;
}

/** The attribute `workflowstep` of a call's event. */
export function callIdOf({ id }: RunHead, record: StoredStep): string {
  return digestOf(id, roundSuffixOf(record), idOf(record));
}

export function addressOfChild(head: RunHead, record: StoredStep): ChildAddress {
  const { topic = '', key = '' } = record.child ?? {};
  const callId = callIdOf(head, record);
  return { topic, key, callId, ...(record.hasChosenKey && { id: causeIn(head, callId) }) };
}

export function childIdOf({ key, id = key }: ChildAddress): string {
  return id;
}

/** The attribute `workflowparent` of a run's calls. */
export function parentIdOf({ pipeline, key }: { readonly pipeline: string; readonly key: string }): string {
  return `${pipeline}/${encodeURIComponent(Buffer.from(key).toString())}`;
}
