/** The state of a workflow's key: the run's status, and what else is small. Only transitions.ts changes it. */

import type { RetriedBy } from '../../runs/commands.ts';
import type { KeptOutcomes } from '../../runs/outcomes.ts';
import type { Refusal } from '../../runs/refused-start.ts';
import type { ErrorRecord, WorkflowRun } from '../../runs/run-state.ts';

type ShownFields = Pick<
  WorkflowRun,
  'workflow' | 'id' | 'startedAtMs' | 'endedAtMs' | 'undoing' | 'error' | 'stack' | 'version' | 'dueAtMs' | 'round'
>;

export interface RunHead extends Refusal, Readonly<ShownFields> {
  /** The requests that wait for the result. */
  readonly callers: readonly string[];
  /** A held run is `running`, and has `held`. */
  readonly status: Exclude<WorkflowRun['status'], 'held'>;
  /** Why it is held: derived at each commit, from `stuck` and its steps. */
  readonly held?:
    | {
        readonly error: string;
        readonly stack?: string | undefined;
        readonly step?: string;
        readonly failure?: ErrorRecord;
      }
    | undefined;
  /** How often it was retried. */
  readonly retries?: number;
  readonly retriedBy?: RetriedBy;
  /** See fit.ts. */
  readonly consumed?: { readonly upTo: number; readonly putOffAfter?: number | undefined } | undefined;
  /** The code need not ask for the steps that had thrown in every attempt by this value of `retries`. See fit.ts. */
  readonly putBackIn?: number | undefined;
  /** The code need not ask for the steps up to this number, because it was free to drop steps when they were recorded. */
  readonly uncheckedUpTo?: number;
  /** A hold has reported a swallowed event. Waits that had ended by this `order` don't hold the run again. */
  readonly reportedUpTo?: number;
  /** What has failed the run. `step` is set for a `StepError`. */
  readonly failure?: (ErrorRecord & { readonly step?: string | undefined }) | undefined;
  /** Tells the runs of its key apart. Absent for the first. */
  readonly number?: number;
  /** Steps and events up to this number belong to a run that it has replaced. Each commit removes some. */
  readonly replacedUpTo?: number;
  /** If set, it takes the place of `replacedUpTo` for events, because a new round or run may keep some. */
  readonly earlyReplacedUpTo?: number;
  /** The children that have found the key taken by this run, each with the `order` of that time. They get the later events. */
  readonly waitingChildren?: Readonly<Record<string, number>>;
  readonly kept?: KeptOutcomes | undefined;
  /** Changes with each commit. A cached run is used only if its token matches. */
  readonly token: string;
  /** Tells runs with the same `id` apart. Absent if an edit has made the run. */
  readonly cause?: string;
  /** The last number that a step or an event was given. */
  readonly order: number;
  /** The size of the run's results and early events. */
  readonly bytes: number;
  readonly stepCount?: number | undefined;
  readonly earlyCount?: number | undefined;
  /** `run` has returned, so nothing will be undone. */
  readonly hasReturned?: true;
  /** `run` has returned `continueAsNew`. A cancel still ends the run, but undoes nothing. */
  readonly hasEndedRound?: true;
  /** A cancel waits for running steps, whose results still reach `run`. */
  readonly isCancelling?: true;
  /** A cancel has asked for no further undos. */
  readonly skipsUndo?: true | undefined;
  /** For a child: the one of its `callers` that is its parent's latest request. */
  readonly owner?: string | undefined;
  /** For a child: it has told its parent that a pause keeps it from ending. */
  readonly isPaused?: true | undefined;
  /** `run` itself has thrown a NonRetryableError, so the failure needs no attention. */
  readonly isExpected?: true;
  /** The whole run waits for a retry. */
  readonly stuck?: Stuck;
}

/** Why a whole run waits for a retry. */
export interface Stuck {
  readonly error: string;
  readonly stack?: string | undefined;
  /** What was thrown, for the hook `problem`. */
  readonly failure?: ErrorRecord | undefined;
  /** See compat/workflow/unversioned.ts. */
  readonly hasLetter?: boolean;
  /** Set if the code does not fit the run, and a retry with this version may help. */
  readonly retryVersion?: number | undefined;
  /** Set if older code has stopped it: the wait until it next looks for code of its version. */
  readonly lookAfterMs?: number;
  /** Set if an undo with `thenEveryMs` has stopped it. */
  readonly undo?: { readonly step: string; readonly thenEveryMs: number } | undefined;
}

export function emptyHead(workflow: string): RunHead {
  return { workflow, status: 'not-started', callers: [], token: '', order: 0, bytes: 0 };
}

export function isHead(state: unknown): state is RunHead {
  if (typeof state !== 'object' || state === null) return false;
  return 'token' in state && 'workflow' in state && !('steps' in state);
}
