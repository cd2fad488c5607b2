/**
 * Translates what earlier releases have stored. Up to data format 6, a key's state was its whole `WorkflowRun`, without entries or
 * labels. Such a run is converted as an edit would store it: for good at its next turn, and in memory for a read.
 */

import type { Entries, LabelSettings, ViewedKey } from '../../../core/hooks/index.ts';
import { issueInRun } from '../../runs/run-schema.ts';
import type { WorkflowRun } from '../../runs/run-state.ts';
import { editRun } from '../../workflow/stored/edit.ts';
import { isHead, type RunHead, type Stuck } from '../../workflow/stored/head.ts';
import { labelsOf } from '../../workflow/stored/labels.ts';
import type { StoredStep } from '../../workflow/stored/records.ts';
import { Run } from '../../workflow/stored/run.ts';
import type { OldStep } from '../runs/old-records.ts';
import { currentHead } from './unversioned.ts';

/** A key's state in any format. */
export type StoredState = RunHead | WorkflowRun;

/** What a read needs of a key. */
export interface KeyWithHead {
  readonly head: RunHead;
  readonly labels: NonNullable<LabelSettings>;
  readonly entries: Pick<ViewedKey['entries'], 'get'>;
}

/** The wording of data format 11 and earlier. Today's message may change freely. */
const VERSION_ADVICE = /^the code .*, retry it with version (\d+)$/;

export function isWholeRun(state: unknown): state is WorkflowRun {
  return issueInRun(state) === null;
}

export async function loadRun(state: StoredState, entries: Entries): Promise<Run> {
  return isHead(state) ? new Run(state, await entries.list()) : upgrade(state);
}

/** @returns undefined if the key's state is not a run */
export function withHead({ state, labels, entries }: ViewedKey): KeyWithHead | undefined {
  if (isHead(state)) return { head: currentHead(state), labels, entries };
  if (!isWholeRun(state)) return undefined;
  const run = upgrade(state);
  const converted = run.takeChanges().entries;
  const get = <Value>(name: string) => converted[name] as Value | undefined;
  return { head: currentHead(run.head), labels: { ...labelsOf(run), ...labels }, entries: { get } };
}

/** The steps of a whole run keep the ids that they were started with. @param state  what the edit replaces */
export function editOptionsFor(state: unknown): OldStep {
  return state === undefined || isHead(state) ? {} : { hasRawId: true };
}

function upgrade(old: WorkflowRun): Run {
  const run = Run.empty(old.workflow);
  editRun(run, old, editOptionsFor(old));
  return run;
}

/** Up to data format 11, only its message said which version a hold advises for a retry. */
export function versionInOldHold({ error }: Stuck): number | undefined {
  const found = VERSION_ADVICE.exec(error);
  return found === null ? undefined : Number(found[1]);
}

/** Data format 6 has committed an emit in the turn after its step. */
export function isPendingEmit({ kind, record }: { kind?: unknown; record?: StoredStep | undefined }): boolean {
  return kind === 'emit' && record?.dueAtMs !== undefined;
}

/** Data format 6 ran steps without tasks, so nothing shows whether such a step has begun. */
export function mayRunWithoutTask({ hasRawId, hasLost, heldIn }: StoredStep & OldStep): boolean {
  return hasRawId === true && heldIn === undefined && !hasLost;
}
