/** A run as the web page lists it: its row, and where its handler's view says that it is. */

import type { KeyEntry } from '../../../core/events/state/state-pages.ts';
import type { RunPosition } from '../../../plugins/runs/position.ts';
import type { RunPhase } from '../../../plugins/runs/run-state.ts';
import { peeksOf } from '../operations/table.ts';
import type { Runtime } from '../runtime.ts';
import { canSkipUndo, type RunRow, rowOf } from './run-row.ts';

export type { RunPhase };

export interface ListedRun extends RunRow, Pick<RunPosition, 'steps' | 'undos'> {
  /** Null if the key has only early events, or its handler is no longer a workflow or a job. */
  readonly phase: RunPhase | null;
  readonly canSkipUndo: boolean;
}

/** Leaves out the keys that have no run. */
export async function listedRuns(host: Runtime, pipeline: string, stored: readonly KeyEntry[]): Promise<ListedRun[]> {
  const rows = stored.flatMap((one) => {
    const row = rowOf(one);
    return row === null ? [] : { ...row, canSkipUndo: canSkipUndo(row, one) };
  });
  const keys = rows.map(({ key }) => key);
  const positions = keys.length === 0 ? [] : await peeksOf(pipeline, host).committed(keys, { type: 'position' });
  return rows.map((row, at) => {
    // The cast is safe, because this is what a view responds to that query.
    const { phase = null, steps = [], undos = [], error = row.error } = (positions[at] ?? {}) as Partial<RunPosition>;
    return { ...row, phase, steps, undos, error };
  });
}

/** A key as it is stored, without its handler's view. */
export async function storedKeyOf(
  { pipelines }: Runtime,
  pipeline: string,
  key: string,
): Promise<KeyEntry | undefined> {
  const { entries } = await pipelines.keysOf(pipeline).entries({ prefix: key, after: null, limit: 1, raw: true });
  return entries.find((one) => one.key === key);
}
