/** What a handle and the command line share with the check of a workflow, which is in workflow/check. */

import type { RunsRuntime } from './queue.ts';

/** The runs for which `check` has found the same. */
export interface RunGroup {
  readonly reason: string;
  readonly count: number;
  /** The first twenty, in the order of keys. */
  readonly keys: readonly string[];
}

/**
 * What `check` has found.
 *
 * Each list has one group for each reason, with its first twenty keys. Starts and events that wait to be handled don't count. A run
 * that is already held is a misfit only if the code does not fit it.
 */
export interface CheckReport {
  /** How many open runs it has replayed, including the misfits. */
  readonly checked: number;
  /** The runs that this code would hold. */
  readonly misfits: readonly RunGroup[];
  /** The runs that fit, but have an open `waitFor` whose `match` would change. */
  readonly changedMatches: readonly RunGroup[];
  /** The open runs that it could not judge, such as those that kept changing. */
  readonly unchecked: readonly RunGroup[];
}

/** What a check reads from. A runtime has it. */
export interface CheckSource extends Pick<RunsRuntime, 'states' | 'entries'> {
  /** Those of this process, which may differ from the worker's. */
  readonly configuredPipelines?: readonly {
    readonly name: string;
    readonly formerNames: readonly string[];
    readonly splitFrom: string | null;
    readonly handler: { readonly options: unknown } | null;
  }[];
}

export interface CheckRequest {
  readonly source: CheckSource;
  readonly pipeline: string;
  readonly topic: string;
  /** Takes the place of the handler's settings in the configuration. */
  readonly handler?: { readonly options?: unknown } | undefined;
  readonly onProgress?: (checked: number) => void;
}
