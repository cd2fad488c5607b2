/**
 * Commits notes that another process waits for. The commit also changes a znode that all processes watch, so they read the store at
 * once.
 */

import type { StoreRecord } from '../../../../core/events/state/record-format.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { Commits, RecordWriter } from '../../event-path/commit/commit.ts';
import { redrivesPath } from '../../event-path/dead-letters/resend.ts';
import { type TaskIntake, valueRecordsOf } from './task-records.ts';

export interface SharedNotesOptions {
  readonly intake: TaskIntake;
  readonly commits: Pick<Commits, 'add'>;
  readonly seams: Seams;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
  readonly onChange: () => void;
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
  const writer: RecordWriter = {
    countOf: () => records.reduce((sum, { text }) => sum + 1 + valueRecordsOf(text?.length ?? 0), 0),
    addRecords(_, draft) {
      if (guard !== undefined) draft.guards.add(guard);
      for (const record of records) draft.add(record);
    },
  };
  const notice = { type: 'put', path: redrivesPath(intake.pipeline), data: String(seams.clock.now()) } as const;
  const commit = { type: 'records', what: 'a call that still runs', events: [], result: { znodes: [notice] } } as const;
  return new Promise((onSettled) => commits.add({ ...commit, writer, isRetried: false, onSettled }));
}
