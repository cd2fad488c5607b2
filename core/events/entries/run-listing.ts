/** What a `RunKind` tells the lists of the web page and the command line about a run. */

import type { LabelFilter } from '../labels/labels.ts';
import type { PageRequest } from '../state/state-pages.ts';

/** What the indexes can find. */
export interface RunPageRequest extends PageRequest {
  readonly where: LabelFilter;
  readonly phase?: RunPhase | undefined;
  readonly reverse?: boolean | undefined;
  /** Orders the keys by the label `started`, the newest first, within these values of it. */
  readonly started?: Readonly<Record<'since' | 'until', string | null>>;
}

export type KeyPage = { readonly keys: readonly string[]; readonly next: string | null };

export interface Listing {
  readonly row: RunRow;
  readonly position?: RunPosition | undefined;
  /** The event that has started it. */
  readonly start?: ListedStart | undefined;
  readonly next?: NextJob | undefined;
}

export interface ListedStart {
  readonly id: string;
  readonly time?: string | undefined;
  readonly data?: unknown;
}

/** A start that came after its key's job had begun, and waits for that job's end. */
export interface NextJob {
  readonly phase: 'waiting' | 'delayed';
  readonly start: ListedStart;
  /** The number of the job that it waits for. */
  readonly behind: number;
}

/**
 * What a run is doing. `waiting`: for a slot. `delayed`: for its start or its next attempt. `suspended`: for an event, a sleep or a
 * child. `held`: for a retry or a cancel.
 */
export type RunPhase = (typeof PHASES)[number];

export const PHASES = ['waiting', 'delayed', 'running', 'suspended', 'held', 'done', 'failed', 'cancelled'] as const;

export type PhaseCounts = Record<RunPhase, number>;

/** For a phase or a status. */
export function isEnd(phase: string | undefined): phase is 'done' | 'failed' | 'cancelled' {
  return phase === 'done' || phase === 'failed' || phase === 'cancelled';
}

export function noRuns(): PhaseCounts {
  return { waiting: 0, delayed: 0, running: 0, suspended: 0, held: 0, done: 0, failed: 0, cancelled: 0 };
}

/** The commands that a run takes now. */
export interface RunActions {
  /** True for a run that is held or in a backoff, and for a failed job. */
  readonly canRetry: boolean;
  readonly canCancel: boolean;
  /** It is open, and may be in its undo already. */
  readonly canSkipUndo: boolean;
}

export interface RunRow extends RunActions {
  readonly key: string;
  readonly workflow: string;
  readonly status: 'not-started' | 'running' | 'held' | 'done' | 'failed' | 'cancelled';
  readonly startedAtMs: number | null;
  readonly endedAtMs: number | null;
  readonly waitsFor: string | null;
  readonly error: string | null;
  readonly stack: string | null;
  /** Whether somebody should look at the run. False if `run` itself has thrown a NonRetryableError, because it then failed on purpose. */
  readonly hasProblem: boolean;
  /** Its work has run, but the result could not be stored. Only a retry by key covers it. */
  readonly repeatsWork?: true | undefined;
  readonly isJob?: true | undefined;
}

/** How many undos a cancel would run, as far as the stored steps tell. A child's own undos are not counted. */
export interface UndoCounts {
  readonly certain: number;
  /** Of those: how many each name in `undos` has. */
  readonly byName: readonly number[];
  /** Steps with an undo that have not finished. They are undone if they may have had their effect. */
  readonly possible: number;
  /** The older steps that a large run does not show. */
  readonly unreadSteps: number;
}

export interface RunPosition {
  readonly phase: RunPhase;
  /** Its open steps, waits and undos, such as `waitFor "approved"`. Held ones come first. */
  readonly steps: readonly string[];
  /** The names of the steps that a cancel would undo, in that order. */
  readonly undos: readonly string[];
  /** Absent if there is nothing to undo. */
  readonly undoCounts?: UndoCounts | undefined;
  /** The run's error, or else that of a step that waits for its next attempt. */
  readonly error?: string | undefined;
  /** What that error's message leaves out: its code, and its causes with theirs. */
  readonly causes?: readonly string[] | undefined;
  /** The version that its hold advises for a retry. */
  readonly retryVersion?: number | undefined;
  /** Set for a child of `child`. */
  readonly isChild?: true | undefined;
}
