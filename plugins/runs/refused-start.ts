/**
 * A start that becomes a dead letter begins no run. Its key then shows as `failed`, in place of an earlier run or of nothing. That run's
 * stream is cleared, but its steps and result stay, so a redrive or a later start finds the key as it was. An open or failed run stays
 * visible, because you can still act on it.
 */

import type { WorkflowRun } from './run-state.ts';

export const REDRIVE_ADVICE = 'has a start that was refused: redrive its dead letter, or start it again';

/** The part of a run's head that says why its key's latest start is a dead letter, and since when. */
export interface Refusal extends Readonly<Pick<WorkflowRun, 'status'>> {
  readonly deadStart?: string | undefined;
  readonly refusedAtMs?: number | undefined;
}

export function showsRefusal({ refusedAtMs, status }: Refusal): boolean {
  return refusedAtMs !== undefined && status !== 'running' && status !== 'failed';
}

/** Whether a value from `stateOf` shows a refused start, and no run. Every real run has an `id`. */
export function isShownRefusal({ status, id }: { readonly status?: unknown; readonly id?: unknown }): boolean {
  return status === 'failed' && id === undefined;
}

export function refusalText(error: string | undefined): string {
  return `its latest start is a dead letter: ${error}`;
}
