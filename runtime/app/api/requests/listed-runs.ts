/** Runs as the web page and the command line list them. Their `RunKind` says what they are, and where. */

import type { RunKind } from '../../../../core/events/entries/run-kind.ts';
import type { Listing, RunPhase, RunPosition, RunRow } from '../../../../core/events/entries/run-listing.ts';
import { previewOf } from '../../../../core/events/plan/data-preview.ts';
import { type JobTimes, jobTimesOf } from '../../../../core/events/scheduling/queue-calls.ts';
import type { KeyEntry } from '../../../../core/events/state/state-pages.ts';
import { hasEnded } from '../../../../plugins/runs/run-state.ts';
import { wallMs } from '../../../kit/clock.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { peeksOf } from '../../calls/operations/table.ts';

export { isCancelledWithAll } from '../../../../plugins/runs/run-row.ts';
export type { RunPhase, RunRow };

export interface ListedRun
  extends RunRow,
    Pick<RunPosition, 'steps' | 'undos' | 'undoCounts' | 'retryVersion' | 'isChild' | 'causes'>,
    JobTimes {
  /** The beginning of its data, without what looks like a secret. */
  readonly preview?: string | undefined;
  /** Null if the key has only early events. */
  readonly phase: RunPhase | null;
  /** Set for an ended run. A worker that cannot remove runs never sets it. */
  readonly canRemove?: true | undefined;
}

export function runKindOf({ pipelines }: Runtime, pipeline: string): RunKind | undefined {
  return pipelines.hasState(pipeline) ? pipelines.keysOf(pipeline).view?.runs : undefined;
}

/** Leaves out the keys that have no run. */
export async function listingsOf(
  host: Runtime,
  pipeline: string,
  stored: readonly Pick<KeyEntry, 'key'>[],
): Promise<Listing[]> {
  const keys = stored.map(({ key }) => key);
  const kind = runKindOf(host, pipeline);
  if (keys.length === 0 || kind === undefined) return [];
  const found = await peeksOf(pipeline, host).committed(keys, (key) => kind.listing(key));
  return found.filter((one) => one !== undefined);
}

export async function listedRuns(
  host: Runtime,
  pipeline: string,
  stored: readonly Pick<KeyEntry, 'key'>[],
): Promise<ListedRun[]> {
  const listings = await listingsOf(host, pipeline, stored);
  if (listings.length === 0) return [];
  const calls = host.pipelines.keys.queueCallsOf(pipeline)?.latest(new Set(stored.map(({ key }) => key)));
  return listings.map((listing) => {
    const { row, position, start } = listing;
    const {
      phase = null,
      steps = [],
      undos = [],
      undoCounts,
      error = row.error,
      retryVersion,
      isChild,
      causes,
    } = position ?? {};
    const canRemove = hasEnded(row) || undefined;
    const preview = start?.data === undefined ? undefined : previewOf(start.data);
    const times = jobTimesOf(listing, calls?.get(row.key), wallMs());
    return {
      ...row,
      ...times,
      canRemove,
      phase,
      steps,
      undos,
      undoCounts,
      error,
      causes,
      retryVersion,
      isChild,
      preview,
    };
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
