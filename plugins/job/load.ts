/** Reads a key's record for a call of the handler, or for a view. */

import { type Entries, NonRetryableError, type ViewedKey } from '../../core/hooks/index.ts';
import { readValue } from './large-values.ts';
import { convert, isOldRun } from './old-runs.ts';
import { isJobRecord, type Loaded } from './record.ts';

interface Stored {
  readonly state?: unknown;
  readonly entries: Entries;
}

/** Null if it has to read entries. */
export function loadNow({ state }: Stored): Loaded | null {
  if (state === undefined) return { record: undefined };
  return isJobRecord(state) && state.job?.result?.entry === undefined ? { record: state } : null;
}

/** @throws NonRetryableError if the state is not a job */
export async function load({ state, entries }: Stored, how?: 'without result'): Promise<Loaded> {
  if (state === undefined) return { record: undefined };
  if (isJobRecord(state)) {
    const { job } = state;
    if (job?.result === undefined || how === 'without result') return { record: state };
    return { record: { ...state, job: { ...job, result: await readValue(job.result, entries) } } };
  }
  if (!isOldRun(state)) {
    const error = "the key's state is not a job. If another handler wrote it, give the job its own pipeline";
    throw Object.assign(new NonRetryableError(error), { code: 'invalid-state' });
  }
  return convert(state, await entries.list());
}

/** Its record is undefined if the key's state is not a job. */
export function loadViewed({ state, entries }: ViewedKey): Loaded {
  if (isJobRecord(state)) return { record: state };
  if (!isOldRun(state)) return { record: undefined };
  return convert(state, entries.list());
}
