/** The errors that only workflows have. */

import { errorOf, isFinal, type StoredFailure } from '../../runs/errors.ts';
import { labelOf, type StepRecord } from '../../runs/run-state.ts';
import { StepError } from '../context.ts';

/** Whether the workflow has said that this is final. Nothing else fails a run or a step. */
export function isDeclared(error: unknown): boolean {
  return error instanceof StepError || isFinal(error);
}

export function stepErrorOf(record: StepRecord & StoredFailure): StepError<string | number> {
  const { name: step, error, code, cause } = record;
  const made = new StepError(`${labelOf(record)} failed: ${error}`, { step, code, cause: cause && errorOf(cause) });
  if (record.thrown?.status !== undefined) Object.assign(made, { status: record.thrown.status });
  // Uses the stored stack, because the new error's own stack shows only the replay.
  return Object.assign(made, record.stack && { stack: `StepError: ${made.message}\nCaused by: ${record.stack}` });
}
