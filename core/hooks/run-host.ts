/** What the engine gives jobs and workflows, beyond a handler's context. It is internal, like its counterpart `RunKind`. */

import type { Watch } from '../events/entries/run-kind.ts';
import type { AttemptSettings } from '../events/tasks/task-record.ts';

/** What the engine adds to their calls and tasks. */
export interface RunHost {
  /** Set only while attempts are watched. */
  watch?: Watch | undefined;
  /** Set for the event of a free key, if its result may have a `trip` in place of a state. */
  offersTrip?: boolean;
  /** Set only for the command `retry`, so that no other call pays for it. */
  isInBackoff?(task: string): Promise<boolean>;
  /**
   * Set only for the command `cancel`. Whether a task that is not running may have had an effect that no outcome will report, because of a
   * crash, a stop or a timeout. Null if its record does not tell.
   */
  isTaskUncertain?(task: string): Promise<boolean | null>;
  /** Only for a task. Its first attempt adopts these settings, and later ones keep those (E472). Returns the ones that apply. */
  offerSettings?(present: AttemptSettings): AttemptSettings | Promise<AttemptSettings>;
  /** Only for a task. While this is true, the user's code has not been called, so a cancel leaves nothing uncertain. */
  setPreparing?(isPreparing: boolean): void;
}

/** What the engine adds to the error of their tasks' outcomes. */
export interface RunTaskError extends Error {
  /** An earlier call has failed without using up the first attempt. */
  readonly wasTried?: true;
}

/** What the engine adds to the context of their `create`. */
export interface RunSetup {
  /** Only what the configuration says explicitly. */
  readonly configured?: AttemptSettings | undefined;
}
