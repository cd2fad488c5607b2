/**
 * What a job's key stores: one record, as its state. Its labels and timers follow from that record. stored.ts shortens it.
 *
 * Only values above 8 KB are entries (large-values.ts), and so are the outcomes of jobs that were replaced a moment ago.
 */

import type { CloudEvent, LabelSettings, TimerSetting } from '../../core/hooks/index.ts';
import type { RetriedBy, StartPlace } from '../runs/commands.ts';
import type { StoredFailure } from '../runs/errors.ts';
import type { KnownStarts } from '../runs/known-starts.ts';
import type { KeptOutcomes } from '../runs/outcomes.ts';
import type { StepRecord } from '../runs/run-state.ts';
import { timeText } from '../runs/time-text.ts';
import type { SchemaOutput } from '../runs/values.ts';
import { isEnd, type Phase, statusOf } from './phases.ts';

const LABEL_MAX = 200;

/** The names of a job's two tasks. Stored tasks have them, and readers of its stream see them. */
export const TASKS = { run: 'run', onFailure: 'onFailure#step0' } as const;

/** A value of the label `waitsFor`. */
export const WAITS_FOR_ON_FAILURE = 'step "onFailure"';

export interface JobRecord {
  /** The name of its definition. */
  readonly queue: string;
  /** Grows with each change. It numbers the key's jobs, tasks and entries. */
  order: number;
  /** Absent if the key only has a refused start. */
  job?: Job | undefined;
  /** The start that waits for the job's end. */
  next?: Next | undefined;
  starts?: KnownStarts | undefined;
  /** Why the key's latest start is a dead letter. */
  refusal?: { readonly error: string; readonly atMs: number } | undefined;
  retriedBy?: RetriedBy;
  kept?: KeptOutcomes | undefined;
}

/** A record as a call or a view has read it. */
export interface Loaded {
  readonly record: JobRecord | undefined;
}

export interface Next {
  /** Tells the jobs of a key apart. A start that only replaces a job's data keeps it. */
  number: number;
  start: Start;
  dueAtMs?: number | undefined;
  /** The requests that have started it, and wait for its result. */
  callers?: readonly string[] | undefined;
}

export interface Job extends Next {
  phase: Phase;
  readonly startedAtMs: number;
  endedAtMs?: number | undefined;
  /** The `ref` in the data of its task, until that has an outcome. */
  task?: string | undefined;
  /** The job counts as begun even if its current task has not, as after a retry or a crash. A start then leaves its data alone. */
  hasBegun?: true | undefined;
  /** The calls of `run` and of `onFailure`. Until a task's outcome, its attempts are in that task. */
  run?: Calls | undefined;
  onFailure?: Calls | undefined;
  /** The last checkpoint of an earlier task, from which the next one resumes. */
  checkpoint?: Value | undefined;
  result?: Value | undefined;
  /** Why it has failed, is cancelled or is held. */
  error?: string | undefined;
  retries?: number | undefined;
  /** When it last asked to wait. Data formats before 19 lack it. */
  postponedAtMs?: number | undefined;
  /** When a retry last opened it again after its failure. Data formats before 19 lack it. */
  reopenedAtMs?: number | undefined;
  /** It is retried once `onFailure` has ended. */
  wantsRetry?: true | undefined;
  /** For a child: the one of its `callers` that is its parent's latest request. */
  owner?: string;
  /** The number of a postponed job whose place it has taken. */
  tookOver?: number | undefined;
}

export interface Start extends StartPlace {
  /** Derived from the event, so it is the same if that is handled again. */
  readonly id: string;
  /** The starting event, without its data. */
  readonly event: CloudEvent;
  readonly data: Value;
}

/** JSON: in the record, or in an entry that has `value` and `output`. */
export interface Value {
  readonly value?: unknown;
  /** Set instead of `value`, with `digest`, for large data that is still text. The commit moves it to an entry. */
  readonly json?: string;
  /** What the `input` schema has made of it, unless that is the same. */
  readonly output?: SchemaOutput | undefined;
  readonly entry?: string | undefined;
  /** The length of that entry, as JSON. */
  readonly chars?: number | undefined;
  /** Compares data without reading its entry. */
  readonly digest?: string | undefined;
}

export interface Calls extends Omit<StepRecord, 'name'>, StoredFailure {
  /** It has failed by using up its attempts, and not by a `NonRetryableError`. */
  readonly isExhausted?: true | undefined;
}

/** The name of the job's latest task. */
export function taskNameOf(job: Job | undefined): string {
  return job?.onFailure === undefined ? TASKS.run : TASKS.onFailure;
}

/** The key shows its refused start in place of a finished job. An open or failed one stays visible, because you can still act on it. */
export function shownRefusal({ job, refusal }: JobRecord): JobRecord['refusal'] {
  return job === undefined || job.phase === 'done' || job.phase === 'cancelled' ? refusal : undefined;
}

export function labelsOf(record: JobRecord): LabelSettings {
  const { job } = record;
  const workflow = record.queue.slice(0, LABEL_MAX);
  const refusal = shownRefusal(record);
  // It has no `problem`, because its dead letter already counts as failed work.
  if (refusal !== undefined) return { workflow, status: 'failed', started: new Date(refusal.atMs).toJSON() };
  if (job === undefined) return null;
  return {
    workflow,
    status: statusOf(job.phase),
    waitsFor: waitsFor(job),
    problem: problemOf(job)?.slice(0, LABEL_MAX),
    started: timeText(job.startedAtMs),
    delayed: job.dueAtMs === undefined ? undefined : 'true',
  };
}

function waitsFor({ phase, dueAtMs, onFailure }: Job): string | undefined {
  if (isEnd(phase)) return undefined;
  if (phase === 'held') return 'a retry';
  if (dueAtMs !== undefined) return 'its delay';
  return onFailure === undefined ? 'step "run"' : WAITS_FOR_ON_FAILURE;
}

function problemOf({ phase, error = 'failed', onFailure }: Job): string | undefined {
  if (phase !== 'failed' && phase !== 'held') return undefined;
  return onFailure?.status === 'failed' ? `onFailure failed: ${onFailure.error}` : error;
}

/** How long an ended job is kept. `dismissed` is for a failure that you have cancelled, or that a dead letter has. */
export type KeepTimes = Readonly<Record<'done' | 'failed' | 'dismissed', number>>;

/** `continue` ends a delay, `forget` removes the key, and `expire` removes the outcomes of replaced jobs. */
export function timersOf(record: JobRecord, keepMs: KeepTimes): Record<string, TimerSetting | null> {
  const at = (ms: number | undefined) => (ms === undefined || ms === Infinity ? null : { at: ms });
  return {
    continue: at(record.job?.dueAtMs),
    forget: at(forgetAtMs(record, keepMs)),
    expire: at(record.kept?.at(-1)?.[1]),
  };
}

/** Undefined while the key has an open job. */
export function forgetAtMs({ job, refusal }: JobRecord, keepMs: KeepTimes): number | undefined {
  const ofRefusal = refusal && refusal.atMs + keepMs.dismissed;
  if (job === undefined) return ofRefusal;
  if (!isEnd(job.phase)) return undefined;
  const unlessFailed = job.run?.status === 'failed' ? keepMs.dismissed : keepMs.done;
  const keptMs = job.phase === 'failed' ? keepMs.failed : unlessFailed;
  return Math.max((job.endedAtMs ?? job.startedAtMs) + keptMs, ofRefusal ?? 0);
}
