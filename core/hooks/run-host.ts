/** What the engine gives jobs and workflows, beyond a handler's context. It is internal, like its counterpart `RunKind`. */

import type { Watch } from '../events/entries/run-kind.ts';
import type { AttemptSettings } from '../events/tasks/task-record.ts';

/** What the engine adds to their calls and tasks. */
export interface RunHost {
  /** Set only while attempts are watched. */
  watch?: Watch | undefined;
  /** Set only for the command `retry`, so that no other call pays for it. */
  isInBackoff?(task: string): Promise<boolean>;
  /** Only for a task. Its first attempt adopts these settings, and later ones keep those (E472). Returns the ones that apply. */
  offerSettings?(present: AttemptSettings): AttemptSettings | Promise<AttemptSettings>;
}

/** What the engine adds to the context of their `create`. */
export interface RunSetup {
  /** Only what the configuration says explicitly. */
  readonly configured?: AttemptSettings | undefined;
}
