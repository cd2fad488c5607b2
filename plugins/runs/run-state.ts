/** A run as `stateOf` and the web page show it. run.ts has the stored form. */

import { isEnd, PHASES, type RunPhase } from '../../core/events/entries/run-listing.ts';
import type { CloudEvent } from '../../core/hooks/index.ts';

/** The attempts of a step or of its undo. */
export interface Attempts {
  /** How many attempts have ended. Calls during an outage don't count. */
  attempts?: number | undefined;
  /** The last failure. */
  error?: string | undefined;
  /** Its stack, once no attempt is left. */
  stack?: string | undefined;
  /** When the next attempt is due, the sleep ends, or the wait times out. */
  dueAtMs?: number | undefined;
  /** Set while the step throws `UnavailableError`. */
  unavailableSinceMs?: number | undefined;
  /** When it ended, in milliseconds since 1970. */
  endedAtMs?: number | undefined;
}

/** A cause of a step's error. */
export interface ErrorRecord {
  readonly name: string;
  readonly message: string;
  readonly code?: string | number | undefined;
  /** As in the errors of HTTP clients. */
  readonly status?: number | undefined;
  readonly cause?: ErrorRecord | undefined;
}

/** The undo of a step. */
export interface UndoRecord extends Attempts {
  /** `failed`: the run waits for a retry. `stuck` means the same, in a run that an earlier release has stored. */
  status: 'pending' | 'done' | 'failed' | 'stuck';
}

/** One call of `step`, `sleep`, `waitFor`, `emit`, `call` or `child`. */
export interface StepRecord extends Attempts {
  /** Absent for `step`. */
  readonly kind?: 'sleep' | 'waitFor' | 'emit' | 'call' | 'child' | undefined;
  /** For `waitFor`, the event's type. */
  readonly name: string;
  /** Counts a name that repeats. Absent for the first. */
  readonly nth?: number | undefined;
  /** `abandoned`: the run ended without it, as after a lost race or a cancel. */
  status: 'pending' | 'done' | 'failed' | 'abandoned';
  /** When `run` first asked for it, in milliseconds since 1970. */
  readonly startedAtMs: number;
  /** For an open `waitFor`: its `match`, unless that has over 2,000 bytes. */
  match?: Readonly<Record<string, unknown>> | undefined;
  /** For `waitFor`, the event; absent after a timeout. */
  result?: unknown;
  /** The `code` of the error that the step failed with. */
  code?: string | number | undefined;
  /** The `cause` of that error. */
  cause?: ErrorRecord | undefined;
  /** An attempt may have taken effect without leaving a result. */
  isUncertain?: true;
  /** It has used up its attempts, and stays `pending` until the run is retried. */
  isHeld?: true;
  /** It had not ended when its branch lost a `race`. */
  hasLost?: true | undefined;
  /** For a call or a child: where its event went. */
  child?: { readonly topic: string; readonly key?: string | undefined; readonly pipeline?: string | undefined };
  /** The step was given an `undo`. */
  hasUndo?: true;
  /** Set once its undo is scheduled. */
  undo?: UndoRecord;
}

/** An event that no `waitFor` has taken yet. */
export interface EarlyEvent {
  /** When it was handled, in milliseconds since 1970. */
  readonly atMs: number;
  readonly event: CloudEvent;
}

export { PHASES, type RunPhase };

/** What `changes$` emits: an attempt has failed, or a run is held or has ended. */
export interface RunChange {
  readonly key: string;
  /** After the change. */
  readonly phase: RunPhase;
  /** The number of the attempt that has ended, from 1. Absent if the run has made none. */
  readonly attempt?: number | undefined;
  /** Why the attempt or the run has failed, or why the run is held or cancelled. */
  readonly error?: string | undefined;
}

/** What `counts` returns. The first three count work, as `status` does: a run that only waits for an event is in none. */
export type RunCounts = Readonly<
  Record<'waiting' | 'delayed' | 'running' | 'held' | 'done' | 'failed' | 'cancelled', number>
> & {
  /** Set if the first three lack the work of so many partitions, as while another process does not respond. */
  readonly uncountedPartitions?: number;
};

/** The state of a workflow's key, as `stateOf` returns it. */
export interface WorkflowRun<Result = unknown> {
  /** The workflow's name. */
  readonly workflow: string;
  /** A run that is being undone is still `running`. `held`: it waits for a retry or a cancel. `not-started`: the key only has early events. */
  status: 'not-started' | 'running' | 'held' | 'done' | 'failed' | 'cancelled';
  /** The handle's `get`, `get$` and `list` have it, and `stateOf` does not. */
  phase?: RunPhase | undefined;
  /** The workflow's `version` when the run began. */
  version?: number | undefined;
  /** From 2, after `continueAsNew`. Then `version`, `id`, `startedAtMs`, `steps` and the event's data are those of this round. */
  round?: number | undefined;
  /** It comes from `defineJob`. */
  isJob?: true | undefined;
  /** The run whose `child` or `call` has started it. `pipeline` is the first name that its pipeline had. */
  parent?: { readonly pipeline: string; readonly key: string };
  /** What `run` has last passed to `show`. */
  shown?: unknown;
  /** Set while its start is delayed, in milliseconds since 1970. */
  dueAtMs?: number | undefined;
  /** Unique for each run. It is part of each step's `id`. */
  id?: string;
  /** The event that started the run. */
  event?: CloudEvent;
  /** In milliseconds since 1970. */
  startedAtMs?: number;
  /** Set once the run has ended, with all its undos. */
  endedAtMs?: number;
  /** The steps. Finished steps are in the order in which they ended. */
  readonly steps: StepRecord[];
  /** For a large run: how many older steps are not shown. `setState` keeps them. */
  stepsLeftOut?: number;
  /** Oldest first. */
  early: EarlyEvent[];
  /** For a large run: how many later events are not shown. `setState` keeps them. */
  earlyLeftOut?: number;
  /** The requests that wait for the result. */
  callers: string[];
  /** Set while steps are undone: the status that follows. */
  undoing?: 'failed' | 'cancelled' | undefined;
  /** What `run` returned. */
  result?: Result;
  /** Why the run failed, was cancelled, or is held. */
  error?: string;
  /** The stack of that error. */
  stack?: string | undefined;
}

export type StepName = Pick<StepRecord, 'kind' | 'name' | 'nth'>;

/** No step of `run` has this count. */
export const ON_FAILURE = { name: 'onFailure', nth: 0 } as const;

export function hasEnded({ status }: Pick<WorkflowRun, 'status'>): boolean {
  return isEnd(status);
}

/** Identifies a step within its run. */
export function idOf({ kind, name, nth }: StepName): string {
  return `${kind ?? 'step'}:${nth ?? 1}:${name}`;
}

/** How messages name a step. */
export function labelOf({ kind, name, nth }: StepName): string {
  return `${kind ?? 'step'} ${JSON.stringify(name)}${nth ? ` (number ${nth})` : ''}`;
}
