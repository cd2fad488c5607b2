/** Runs as the web page and the command line list them. Their handler's view says what they are, and where. */

import type { KeyEntry } from '../../../../core/events/state/state-pages.ts';
import type { RunPosition } from '../../../../plugins/runs/position.ts';
import type { Listing } from '../../../../plugins/runs/reader.ts';
import type { RunRow } from '../../../../plugins/runs/run-row.ts';
import type { RunPhase } from '../../../../plugins/runs/run-state.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { peeksOf } from '../../calls/operations/table.ts';

export { isCancelledWithAll } from '../../../../plugins/runs/run-row.ts';
export type { RunPhase, RunRow };

export interface ListedRun
  extends RunRow,
    Pick<RunPosition, 'steps' | 'undos' | 'undoCounts' | 'retryVersion' | 'isChild'> {
  /** Null if the key has only early events. */
  readonly phase: RunPhase | null;
}

export function showsRuns({ pipelines }: Runtime, pipeline: string): boolean {
  return pipelines.hasState(pipeline) && 'showsRuns' in (pipelines.keysOf(pipeline).view ?? {});
}

/** Leaves out the keys that have no run. */
export async function listingsOf(host: Runtime, pipeline: string, stored: readonly KeyEntry[]): Promise<Listing[]> {
  const keys = stored.map(({ key }) => key);
  if (keys.length === 0 || !showsRuns(host, pipeline)) return [];
  // The cast is safe, because this is what such a view responds to that query.
  const found = (await peeksOf(pipeline, host).committed(keys, { type: 'listing' })) as (Listing | undefined)[];
  return found.filter((one) => one !== undefined);
}

export async function listedRuns(host: Runtime, pipeline: string, stored: readonly KeyEntry[]): Promise<ListedRun[]> {
  return (await listingsOf(host, pipeline, stored)).map(({ row, position }) => {
    const {
      phase = null,
      steps = [],
      undos = [],
      undoCounts,
      error = row.error,
      retryVersion,
      isChild,
    } = position ?? {};
    return { ...row, phase, steps, undos, undoCounts, error, retryVersion, isChild };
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
