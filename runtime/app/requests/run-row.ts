/** What lists show of a run, and what you can do with it, from its labels and the head of its state. */

import type { Labels } from '../../../core/events/labels/labels.ts';
import type { KeyEntry } from '../../../core/events/state/state-pages.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';

const ERROR_CHARS_MAX = 300;

export interface RunRow {
  readonly key: string;
  readonly workflow: string;
  readonly status: string;
  readonly startedAtMs: number | null;
  readonly endedAtMs: number | null;
  readonly waitsFor: string | null;
  readonly error: string | null;
  readonly stack: string | null;
  /** It is held or waits for a redrive, or has failed as a job or without a `version`. */
  readonly canRetry: boolean;
  readonly canCancel: boolean;
  /** It needs attention. A run in which `run` itself has thrown a NonRetryableError does not. */
  readonly hasProblem: boolean;
}

export function rowOf({ key, state, labels }: KeyEntry): RunRow | null {
  const head = propertiesOf(state);
  if (typeof head.workflow !== 'string' || typeof head.status !== 'string' || !Array.isArray(head.callers)) return null;
  const { status = head.status, waitsFor = null, problem } = labels ?? labelsOfOld(head);
  // A refused start hides the key's earlier run. Only a redrive helps it.
  if (status === 'failed' && head.status !== status && typeof head.refusedAtMs === 'number') {
    const error = `its latest start is a dead letter: ${head.deadStart}`.slice(0, ERROR_CHARS_MAX);
    const times = { startedAtMs: head.refusedAtMs, endedAtMs: head.refusedAtMs };
    const actions = { canRetry: false, canCancel: false, hasProblem: false };
    return { key, workflow: head.workflow, status, ...times, waitsFor, error, stack: null, ...actions };
  }
  // A retry changes the label before the state.
  const { endedAtMs, error } = status === head.status ? head : propertiesOf(null);
  const held = propertiesOf(status === 'held' ? head.held : null);
  const message = status === 'running' ? (problem ?? error) : (held.error ?? error);
  const stack = held.stack ?? (status === 'failed' ? head.stack : null);
  const isOpen = status === 'running' || status === 'held';
  return {
    key,
    workflow: head.workflow,
    status,
    startedAtMs: typeof head.startedAtMs === 'number' ? head.startedAtMs : null,
    endedAtMs: typeof endedAtMs === 'number' ? endedAtMs : null,
    waitsFor,
    error: typeof message === 'string' ? message.slice(0, ERROR_CHARS_MAX) : null,
    stack: typeof stack === 'string' ? stack : null,
    canRetry: status === 'failed' ? head.version === undefined || head.isJob === true : isOpen && problem !== undefined,
    // Without a `version`, only a cancel keeps a retry from running a failed run again.
    canCancel:
      (head.undoing ?? status) === 'failed' ? head.version === undefined : isOpen && head.undoing === undefined,
    hasProblem: problem !== undefined,
  };
}

/** A run of data format 6 has no labels, but its state has its steps. */
function labelsOfOld({ status, error, steps }: Readonly<Record<string, unknown>>): Labels {
  if (status === 'failed') return { problem: String(error) };
  const all = status === 'running' && Array.isArray(steps) ? steps.map(propertiesOf) : [];
  const open = all.find((step) => ['pending', 'stuck'].includes(String(propertiesOf(step.undo ?? step).status)));
  if (open === undefined) return {};
  const waitsFor = `${open.undo ? 'the undo of ' : ''}${open.kind ?? 'step'} ${JSON.stringify(open.name)}`;
  const undo = propertiesOf(open.undo);
  return undo.status === 'stuck'
    ? { waitsFor: 'a redrive', problem: `${waitsFor} failed: ${undo.error}` }
    : { waitsFor };
}
