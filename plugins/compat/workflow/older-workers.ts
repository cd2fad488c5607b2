/** The check before a deploy asks for snapshots of the open runs. An older process refuses that, without a code. */

import { propertiesOf } from '../../runs/errors.ts';
import type { WorkflowRun } from '../../runs/run-state.ts';

type ListRuns = (status: 'running' | 'held') => AsyncIterable<{ readonly run: WorkflowRun }>;

/** For a worker's error. Any other cause fails the next read too. */
export const mayLackSnapshots = (error: unknown) => propertiesOf(error).name === 'RangeError';

/** A process without the pipeline can still show that no run has anything to replay. @throws the error, unless it is that refusal */
export async function needsSnapshots(error: unknown, list: ListRuns): Promise<boolean> {
  if (!(error instanceof TypeError)) throw error;
  for (const status of ['running', 'held'] as const)
    for await (const { run } of list(status)) if (run.steps.length > 0) return true;
  return false;
}
