/** Stores the outcome of a task in the record of its step, call, child or undo. */

import type { EmittedEvent, TaskOutcome } from '../../../core/hooks/index.ts';
import { idOf, labelOf } from '../../runs/run-state.ts';
import { cancelOfOrphan, hearChild, reportUnknownChild } from '../steps/child.ts';
import { endCall } from '../steps/send.ts';
import { endStep } from '../steps/step.ts';
import type { TaskData } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import type { Turn } from './turn.ts';
import { endUndo } from './undo.ts';

export function recordOutcome({ run, cached: { replay }, workflow, warn }: Turn, outcome: TaskOutcome): void {
  const record = run.stepOf(outcome.data as TaskData | undefined);
  for (const cancel of orphanCancels(outcome, run)) run.emit(cancel);
  if (record === undefined) return;
  if (record.undo !== undefined) return endUndo(run, record, outcome);
  const { thenEveryMs } = workflow.retry;
  if (record.kind === 'child') hearChild(run, record, outcome, thenEveryMs);
  else if (record.kind === 'call') endCall(run, record, outcome, thenEveryMs);
  else endStep(run, record, outcome);
  if (record.stop !== undefined) reportUnknownChild(run, record, outcome, warn);
  if (record.hasLost && record.status === 'done')
    warn('late step', `${labelOf(record)} has succeeded after its branch lost a race. It is undone only if the run is`);
  const request = replay?.requests.get(idOf(record));
  if (request !== undefined) replay?.update(request);
}

export function orphanCancels({ data, error }: TaskOutcome, run?: Run): EmittedEvent[] {
  if (error?.code !== 'cancelled') return [];
  const cancel = cancelOfOrphan(data, run);
  return cancel === undefined ? [] : [cancel];
}
