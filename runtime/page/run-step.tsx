/** Recognizes a run and its steps by their shapes. */

import type { WorkflowRun } from '#runtime/app/api/requests/listed-runs.js';

/** The timeline has steps as they are stored, and so also `isReset`. */
export type Step = WorkflowRun['steps'][number] & { readonly isReset?: true };

export function isRun(state: unknown): state is WorkflowRun {
  const { workflow, status, callers, steps } = fieldsOf(state);
  const hasHead = typeof workflow === 'string' && typeof status === 'string' && Array.isArray(callers);
  return hasHead && Array.isArray(steps) && steps.every(isStep);
}

export function isStep(step: unknown): step is Step {
  return typeof fieldsOf(step).name === 'string' && Number.isFinite(fieldsOf(step).startedAtMs);
}

export function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' ? { ...value } : {};
}
