/**
 * Commits notes that another process waits for. The commit also changes a znode that all processes watch, so they read the store at
 * once.
 */

import type { StoreRecord } from '../../../core/events/state/record-format.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import { type Commits, writerFor } from '../event-path/commit/commit.ts';
import { redrivesPath } from '../event-path/dead-letters/resend.ts';
import type { TaskIntake } from './task-records.ts';

export interface SharedNotesOptions extends SinkContext {
  readonly intake: TaskIntake;
  readonly commits: Pick<Commits, 'add'>;
}

/**
 * Call `onChange` afterwards, unless you are inside a step. Never rejects.
 * @param guard  a partition that must still be this process's. Default: none
 * @returns whether they were committed
 */
export function commitNotes(
  { intake, commits, seams }: SharedNotesOptions,
  records: readonly StoreRecord[],
  guard?: number,
): Promise<boolean> {
  const writer = writerFor(records, guard);
  const notice = { type: 'put', path: redrivesPath(intake.pipeline), data: String(seams.clock.now()) } as const;
  const commit = { type: 'records', what: 'a call that still runs', events: [], result: { znodes: [notice] } } as const;
  return new Promise((onSettled) => commits.add({ ...commit, writer, isRetried: false, onSettled }));
}
