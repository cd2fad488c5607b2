/** Says whether a cancel or a retry of a selection covers a run, and what the run checks again when it gets that command. */

import { ENDED_STATUSES, type PlainCancel } from '../../core/events/entries/run-kind.ts';
import type { RunPosition } from '../../core/events/entries/run-listing.ts';
import type { Conditions } from './commands.ts';
import { causeOf, UNDO_OF } from './position.ts';
import type { RunPhase, StepRecord, WorkflowRun } from './run-state.ts';

/** The labels that all runs in a phase have. */
const LABELS_OF_PHASE = {
  waiting: { status: 'running' },
  delayed: { status: 'running' },
  running: { status: 'running' },
  suspended: { status: 'running' },
  held: { status: 'held' },
  done: { status: 'done' },
  failed: { status: 'failed' },
  cancelled: { status: 'cancelled' },
} as const satisfies Record<RunPhase, object>;

/** A selection as the worker gets it. */
export interface Selection {
  readonly prefix: string;
  /** Each selected run has one of these sets of labels. */
  readonly where: readonly { readonly status?: string; readonly problem?: true }[];
  readonly filter: RunFilter;
  /** See `DecisionRequest`. */
  readonly mark?: readonly number[] | undefined;
}

/** The times are those of a run's start. */
export interface RunFilter extends Pick<Conditions, 'keepRunning' | 'undo' | 'version' | 'endsBackoff'> {
  readonly status?: string | null | undefined;
  readonly phase?: RunPhase | null | undefined;
  readonly step?: string | null | undefined;
  readonly error?: string | null | undefined;
  /** Whether `error` may also be in the causes. You have to ask for that, because a cancel or a removal then covers more. */
  readonly inCauses?: boolean | undefined;
  readonly sinceMs?: number | null | undefined;
  readonly untilMs?: number | null | undefined;
  /** Only the runs whose holds advise this version. */
  readonly retryVersion?: number | undefined;
}

/** The labels that all runs with this status or phase have. */
export function labelsOf({ status, phase }: RunFilter): Selection['where'][number] | undefined {
  if (status != null) return { status };
  return phase == null ? undefined : LABELS_OF_PHASE[phase];
}

export type Chosen = RunFilter & { readonly prefix?: string | undefined };

/** By default, it has the open runs. So emptying a queue keeps its failed jobs. */
export function selectionToCancel({ prefix = '', ...filter }: Chosen): Selection {
  const named = labelsOf(filter);
  return { prefix, filter, where: named ? [named] : [{ status: 'held' }, { status: 'running' }] };
}

/** Unless you name their status, runs that have given up on purpose are not retried. */
export function selectionToRetry(isJob: boolean | undefined, { prefix = '', ...filter }: Chosen): Selection {
  const named = labelsOf(filter);
  const usual = (status: string) => (status === 'running' ? { status } : { status, problem: true as const });
  const where = named ? [named] : retriedStatuses(filter.version).map(usual);
  return { prefix, filter: { ...filter, endsBackoff: endsBackoffs(isJob, filter) }, where };
}

/** What a removal covers. The phase of an ended run is its status. */
export function endedStatusesOf({ status, phase }: RunFilter): readonly string[] {
  return ENDED_STATUSES.filter((ended) => (status ?? ended) === ended && (phase ?? ended) === ended);
}

/** What a retry covers by default. A run with the wrong version is held only once it continues. */
export function retriedStatuses(version: number | undefined): readonly string[] {
  // Running ones come first, because a retry makes more of them.
  return version === undefined ? ['failed', 'held'] : ['running', 'held'];
}

/** Whether the retry of a selection ends backoffs (E471). You have to name their phase, so that a retry of all spares a service that is down. */
export function endsBackoffs(isJob: boolean | undefined, { phase }: RunFilter): boolean | undefined {
  return isJob && phase === 'delayed';
}

/** The retry of a run that you name also ends its backoff, unless it is only meant to change the version. */
export function retryOfKey(version: number | undefined): Conditions {
  return { version, endsBackoff: version === undefined };
}

export function hasLabels({ where }: Selection, status: string | undefined, hasProblem: boolean): boolean {
  return where.some((one) => (one.status ?? status) === status && (!one.problem || hasProblem));
}

export function isInTime({ sinceMs, untilMs }: RunFilter, startedMs: number): boolean {
  return startedMs >= (sinceMs ?? -1) && startedMs < (untilMs ?? Infinity);
}

/** Whether the filter asks for more than a run's labels tell. */
export function needsPosition({ phase, step, error, retryVersion }: RunFilter): boolean {
  return (phase ?? step ?? error ?? retryVersion) != null;
}

/** Undefined if the selection asks for more than the phase index knows. `keepRunning` only concerns runs that are running. */
export function plainCancelOf({ where, filter }: Selection, except?: PlainCancel['except']): PlainCancel | undefined {
  const phase = filter.phase ?? undefined;
  const isNarrowed = needsPosition({ ...filter, phase: undefined }) || (filter.sinceMs ?? filter.untilMs) != null;
  const hasOpen = where.some(({ status, problem }) => status === 'running' && !problem);
  if (except === undefined || isNarrowed || !hasOpen) return undefined;
  return phase === undefined || phase === 'waiting' || phase === 'delayed' ? { phase, except } : undefined;
}

export function hasPosition(
  { phase, step, error, inCauses, retryVersion }: RunFilter,
  key: string,
  run: Pick<RunPosition, 'steps' | 'retryVersion' | 'causes'> & Pick<RunFilter, 'phase' | 'error'>,
): boolean {
  if (phase != null && run.phase !== phase) return false;
  if (step != null && !run.steps.includes(step)) return false;
  if (retryVersion !== undefined && run.retryVersion !== retryVersion) return false;
  if (error == null) return true;
  const texts = run.error == null ? [] : [run.error, causeOf(run.error, key)];
  if (inCauses) texts.push(...(run.causes ?? []));
  return texts.some((one) => one.toLowerCase().includes(error.toLowerCase()));
}

/** The run with the phase that it had at the decision. Its delay or its backoff may have ended since, as during downtime. */
export function withPhaseAt(atMs: number, run: WorkflowRun): WorkflowRun {
  if (run.phase !== 'waiting') return run;
  const hadDelay = run.isJob === true && Number(run.event?.workflowdelayms) > 0;
  const hasWaited = ({ error, startedAtMs }: StepRecord): boolean =>
    error !== undefined || (hadDelay && startedAtMs > (run.startedAtMs ?? 0));
  const waits = [run, ...run.steps.filter((step) => step.status === 'pending' && hasWaited(step))];
  return waits.some(({ dueAtMs = 0 }) => dueAtMs > atMs) ? { ...run, phase: 'delayed' } : run;
}

/** @param status  that of the selected run */
export function conditionsOf(filter: RunFilter, status: string | undefined): Conditions {
  const { phase, step, undo, version, endsBackoff } = filter;
  // A run that was selected as waiting may have begun by the time that its command arrives.
  const keepRunning = filter.keepRunning || (phase != null && phase !== 'running' && phase !== 'held');
  return {
    status: (filter.status ?? phase) == null ? undefined : status,
    keepRunning,
    // The run checks only its steps, not its undos.
    step: step == null || step.startsWith(UNDO_OF) ? undefined : step,
    undo,
    version,
    endsBackoff,
  };
}
