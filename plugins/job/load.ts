/** Reads a key's record for a call of the handler, or for a view. */

import { type Entries, NonRetryableError, type ViewedKey } from '../../core/hooks/index.ts';
import { convert, isOldRun } from '../compat/job/old-runs.ts';
import { readValue } from './large-values.ts';
import type { Loaded } from './record.ts';
import { isStoredRecord, recordOf } from './stored.ts';

interface Stored {
  readonly key: string | null;
  readonly state?: unknown;
  readonly entries: Entries;
}

/** Null if it has to read entries. */
export function loadNow({ key, state }: Stored): Loaded | null {
  if (state === undefined) return { record: undefined };
  if (!isStoredRecord(state) || state.job?.result?.entry !== undefined) return null;
  return { record: recordOf(state, key ?? '') };
}

/** @throws NonRetryableError if the state is not a job */
export async function load({ key, state, entries }: Stored, how?: 'without result'): Promise<Loaded> {
  if (state === undefined) return { record: undefined };
  if (isStoredRecord(state)) {
    const record = recordOf(state, key ?? '');
    const { job } = record;
    if (job?.result === undefined || how === 'without result') return { record };
    return { record: { ...record, job: { ...job, result: await readValue(job.result, entries) } } };
  }
  if (!isOldRun(state)) {
    const error = "the key's state is not a job. If another handler wrote it, give the job its own pipeline";
    throw Object.assign(new NonRetryableError(error), { code: 'invalid-state' });
  }
  return convert(state, await entries.list());
}

/** Its record is undefined if the key's state is not a job. */
export function loadViewed({ key, state, entries }: ViewedKey): Loaded {
  if (isStoredRecord(state)) return { record: recordOf(state, key) };
  if (!isOldRun(state)) return { record: undefined };
  return convert(state, entries.list());
}
