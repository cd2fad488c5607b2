/** The labels of a run, by which lists and alerts find it. */

import type { LabelSettings, Labels } from '../../../core/hooks/index.ts';
import { UNDO_OF } from '../../runs/position.ts';
import { showsRefusal } from '../../runs/refused-start.ts';
import { idOf, labelOf, ON_FAILURE } from '../../runs/run-state.ts';
import type { StoredStep } from './records.ts';
import type { Run } from './run.ts';

const LABEL_MAX = 200;

interface NextWork {
  /** The step whose undo is next. */
  readonly undoing?: StoredStep | undefined;
  /** Default: all pending steps. */
  readonly awaited?: ReadonlySet<StoredStep> | undefined;
}

export function labelsOf(run: Run, next: NextWork = {}): LabelSettings {
  const { workflow, status, version, dueAtMs, startedAtMs, refusedAtMs } = run.head;
  // It has no `problem`, because its dead letter already counts as failed work.
  if (showsRefusal(run.head)) return { workflow: shorten(workflow), status: 'failed', started: timeOf(refusedAtMs) };
  return {
    workflow: shorten(workflow),
    status: run.whyHeld ? 'held' : status,
    waitsFor: shorten(waitsFor(run, next)),
    problem: shorten(problemOf(run)),
    version: version?.toString(),
    started: timeOf(startedAtMs),
    delayed: dueAtMs === undefined ? undefined : 'true',
  };
}

function waitsFor(run: Run, { undoing, awaited = run.pending }: NextWork): string | undefined {
  if (run.whyHeld) return 'a retry';
  if (run.head.dueAtMs) return 'its delay';
  if (undoing !== undefined) return `${UNDO_OF}${labelOf(undoing)}`;
  const [oldest] = awaited;
  return oldest && andMore(labelOf(oldest), awaited.size - 1);
}

/** Whether the run's oldest open step needs no slot. */
export function namesWait({ waitsFor = '' }: Labels): boolean {
  return /^(?:sleep|waitFor|call|child) /.test(waitsFor);
}

export function namesUndo({ waitsFor = '' }: Labels): boolean {
  return waitsFor.startsWith(UNDO_OF);
}

function problemOf(run: Run): string | undefined {
  const { status, error = 'failed', isExpected } = run.head;
  if (status !== 'failed') return run.whyHeld?.error;
  const onFailure = run.steps.get(idOf(ON_FAILURE));
  if (onFailure?.status === 'failed') return `onFailure failed: ${onFailure.error}`;
  return isExpected ? undefined : error;
}

/** Ends a list that names only its first items. */
export function andMore(named: string, others: number): string {
  return others > 0 ? `${named} and ${others} more` : named;
}

function shorten(text: string | undefined): string | undefined {
  return text?.slice(0, LABEL_MAX);
}

function timeOf(ms: number | undefined): string | undefined {
  if (ms === undefined) return undefined;
  // A repair may have set a time that no Date can hold.
  return new Date(ms).toJSON() ?? undefined;
}
