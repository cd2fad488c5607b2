/**
 * The internal interface between the engine and the two kinds of runs: jobs and workflows. core/hooks/run-host.ts has what the engine
 * adds to their contexts.
 *
 * A definition may come from another copy of the package, and each thread loads its own. So use no classes or symbols here.
 */

import type { StandardSchema } from '../../kit/standard-schema.ts';
import type { Delivery } from '../contracts.ts';
import type { LabelFilter } from '../labels/labels.ts';
import type { OpenRun, Standing } from '../state/phase-index.ts';
import type { Listing, RunPhase } from './run-listing.ts';
import type { CurrentKey, ViewedKey } from './viewed-key.ts';

export type { OpenRun, Standing };

/** What a job or a workflow gives the engine, as `view.runs`. Its own calls are bookkeeping, and its tasks call the user's code. */
export interface RunKind {
  /** The definition's name. */
  readonly name: string;
  readonly startRules: StartRules;
  readonly expiry: RunExpiry;
  /** For the findings: whether its long timeout is ours and not the user's. */
  readonly hasDefaultTimeout?: boolean;
  /** Whether a workflow's definition leaves `version` at its default. */
  readonly hasDefaultVersion?: boolean;
  /** A stored run with these labels needs a turn, which gives it others. */
  readonly outdatedLabels?: Readonly<Record<string, string>>;
  /** Null if the task calls none of the user's code. */
  describeTask(name: string, data: unknown): AttemptName | null;
  /** How messages name a task, such as `step "ship" of run "tea"`. */
  labelOfTask(name: string, key: string): string;
  /** Whether the task waits for a child run, which may take months, and tells its parent if it is held. */
  isChildTask?(name: string): boolean;
  /** Whether a task's result, as JSON, only asks for another call later. */
  isPostponed?(result: string): boolean;
  /** The error behind the label `problem`. */
  problemOf(state: unknown, key: string): Error | undefined;
  /** The run as a handle shows it. Undefined if the key has none. */
  runOf(key: CurrentKey): { readonly phase?: RunPhase | undefined } | undefined;
  /** For the phase index. It must agree with the phase of `runOf`, and it must be quick, because it follows each stored change. */
  readonly standingOf: (run: OpenRun) => Standing;
  /** Undefined if the key's committed state is not a run. */
  listing(key: CurrentKey): Listing | undefined;
  /** Returns the data of the run's command, or undefined if the run is not selected. */
  select(key: CurrentKey, decision: DecidedSelection): object | undefined;
  /** Set if the indexes tell which runs this cancel ends. That saves reading them all. */
  plainCancelOf?(decision: DecidedSelection): PlainCancel | undefined;
  /** Whether a retry has opened the committed run again after this decision, by the clock. */
  isReopenedAfter(key: ViewedKey, decision: DecidedSelection, nowMs: number): boolean;
  /** Whether the run began after this cancel by its offset, but before it by the clock. */
  isSparedButOlder(key: CurrentKey, command: Delivery): boolean;
  /**
   * The response for a caller that waits for this run, if the committed state alone shows that it is done. Otherwise the caller reads the
   * key as usual. A kind that has this method writes its key's state whenever a run ends.
   */
  resultIn?(state: unknown, key: string, run: AwaitedRun): object | undefined;
  /** Responds for a new key that has only this unhandled event. Undefined unless the query waits for the result of that start. */
  awaitOnlyStart?(query: unknown, event: Delivery['event']): OpenWait | undefined;
}

/** It ends each earlier run that waits or is delayed. */
export interface PlainCancel {
  /** If set, only the runs that had this phase at the decision. */
  readonly phase: 'waiting' | 'delayed' | undefined;
  /** It says nothing about the runs with this label. */
  readonly except: { readonly name: string; readonly value: string };
}

/** A `Reading` that waits for the end of a run. */
export interface OpenWait {
  readonly value: unknown;
  readonly next: unknown;
  readonly awaits: AwaitedRun;
}

/** A run by its number, or else by a start that has led to it. */
export interface AwaitedRun {
  readonly run?: number | undefined;
  readonly start?: { readonly source: string; readonly id: string } | undefined;
}

/** How the log and the status name a task. Users of jobs and workflows know nothing of tasks. */
export function labelOfTask(
  { name, key }: Readonly<Record<'name' | 'key', string>>,
  runs: RunKind | undefined,
): string {
  return runs?.labelOfTask(name, key) ?? `task ${JSON.stringify(name)} of key ${JSON.stringify(key)}`;
}

export function wordForTasks(runs: RunKind | undefined): 'jobs' | 'steps' | 'tasks' {
  if (runs === undefined) return 'tasks';
  return runs.startRules.isJob ? 'jobs' : 'steps';
}

/** What their results can do with a task, beyond a `TaskSetting`. */
export interface RunTaskSetting {
  /** Lets a task in a backoff run now. It keeps its attempts and its checkpoint. */
  readonly endBackoff?: true;
  /** Removes a waiting task. Unlike an abort, this needs no second commit for an outcome. */
  readonly discard?: true;
  /** For a request: the index of the result's event that it precedes. By default, it follows all of them. */
  readonly sentBefore?: number;
}

/** What their results can have, beyond a handler's. */
export interface RunResult {
  /** Events that the key has accepted earlier, and that no run will read. The commit stores each as a dead letter. */
  readonly unread?: readonly UnreadEvent[];
  /** Only if the call offers it. The result then has nothing else but one eager task. */
  readonly trip?: RunTrip;
}

/** A job that stays an object until it is done (E198). Its results have the form of a handler's. */
export interface RunTrip {
  /** The result that `handle` has left out. It is the same at any time, and has no timers, entries or replies. */
  queued(): object;
  /** Stands for `runTask`. Its context needs no state. */
  run(context: object): unknown;
  /** Stands for `onTask`. It returns null unless the job is done, and its record is all that changes. It has no effect. */
  done(task: TripTask, result: unknown): object | null;
}

export interface TripTask {
  readonly id: string;
  readonly name: string;
  readonly key: string;
  readonly attempt: number;
}

export interface UnreadEvent {
  readonly event: Delivery['event'];
  readonly why: string;
}

/** The error code of a task that its run no longer needs. */
export const SKIPPED = 'step-skipped';

/** What the web page needs to start a run, and to send it events. */
export interface StartRules {
  readonly startOn: string;
  readonly input: StandardSchema | undefined;
  /** A workflow's schema for each type of event. */
  readonly events?: Readonly<Record<string, StandardSchema>> | undefined;
  readonly isJob: true | undefined;
  /** Whether a start replaces an ended run. */
  readonly restarts: boolean;
}

/** When ended runs are deleted. A time that the definition does not set counts as Infinity, so that a default deletes nothing early. */
export interface RunExpiry {
  /** The name of the timer that deletes a run. */
  readonly timer: string;
  readonly keepMs: Readonly<Record<'done' | 'failed', number>>;
  /** When that timer is due by these times. Undefined unless the key's run has ended. */
  dueMsOf(key: ViewedKey): number | undefined;
  /** Whether the run has unread events, or may have to stay beyond a timer that earlier code has set. Its handler then decides. */
  isKept?(key: ViewedKey): boolean;
  /** Undefined unless the key's run has ended, and its handler has nothing left to do but delete it. */
  endedAtMsOf(key: ViewedKey): number | undefined;
  originOf(key: ViewedKey): RunOrigin;
  /** The keys of the runs that this one has called, and still waits for or may ask again. */
  childrenNeededBy(key: ViewedKey): readonly string[];
}

/** The values of the label `status` after a run's end. */
export const ENDED_STATUSES = ['done', 'failed', 'cancelled'] as const;

/** Where the event that has started a run was, and which run has sent it. */
export interface RunOrigin {
  readonly partition?: number | undefined;
  readonly offset?: number | undefined;
  readonly parent?: { readonly pipeline: string; readonly key: string } | undefined;
}

interface AttemptName {
  readonly kind: 'job' | 'step' | 'undo' | 'onFailure';
  readonly name: string;
  /** The attempts of the tasks before this one. */
  readonly earlier?: number | undefined;
}

/** Takes what the user's code has done, for the hook `attempted` and the metrics. */
export interface Watch {
  /** Runs the user's code inside the plugins' contexts, such as the attempt's span. */
  enter<Result>(call: () => Result): Result;
  /** The error as it was thrown, before we wrap or store it. */
  threw(error: unknown): void;
  /** Since when the work has waited, if not since its task began. Null: this is not its first call. */
  wasDue(atMs: number | null): void;
  endedRun(status: string): void;
}

export interface DecisionRequest {
  readonly id: string;
  readonly command: 'cancel' | 'retry';
  readonly prefix: string;
  /** Each selected run has one of these sets of labels. */
  readonly where: readonly LabelFilter[];
  /** The rest of the selection. Only the `RunKind` reads it. */
  readonly filter: unknown;
  /** For a cancel: where each partition ended when its runs were counted. It spares the runs that were started since. */
  readonly mark?: readonly number[] | undefined;
}

/** What a decision has done. */
export interface Decided {
  /** How many runs have acted, or are sure to. */
  readonly count: number;
  /** The pipeline is paused, so the runs are only selected. They handle their cancels once it resumes. */
  readonly isStored?: true;
}

export interface DecidedSelection extends DecisionRequest {
  readonly atMs: number;
  /** The topic was replaced since, so only their times tell earlier runs from later ones. */
  readonly hasMoved?: true;
}
