/** Without a `version`, a deploy may have put new steps in the way of an undo. The replay skips them. */

import { idOf } from '../../runs/run-state.ts';
import type { CachedRun } from '../replay/cache.ts';
import type { Replay, Request } from '../replay/replay.ts';
import { byOrder, type StoredStep } from '../stored/records.ts';

/** How many steps without a record a replay may skip on its way to an undo. */
const SKIPS_MAX = 1000;

/** Brings the cached replay to the record. @returns the last step that it has skipped */
export async function skipTo(cached: CachedRun, record: StoredStep): Promise<Request | undefined> {
  const replay = await cached.replayed();
  const skipped = await replayUpTo(replay, record);
  if (replay.requests.has(idOf(record))) return skipped;
  // If a step that a deploy has put in the way has failed the run, its error has ended this replay too.
  const failed = [...cached.run.steps.values()].filter(
    ({ status, order }) => status === 'failed' && order > record.order,
  );
  cached.replay = null;
  return await replayUpTo(await cached.replayed(), record, failed.sort(byOrder).at(-1));
}

/** Replays up to the record. Earlier steps without a result resolve with `undefined`. @returns the last skipped step */
async function replayUpTo(replay: Replay, record: StoredStep, except?: StoredStep): Promise<Request | undefined> {
  let skipped: Request | undefined;
  for (let skips = 0; skips < SKIPS_MAX; ) {
    // Replays past the step too, because its undo may use variables that `run` assigns later.
    await replay.settleAll({ except });
    if (replay.requests.has(idOf(record))) break;
    const open = [...replay.open];
    const next = open.find((request) => request.record === undefined) ?? open[0];
    if (next === undefined) break;
    if (next.record === undefined) skips += 1;
    await replay.settle(next, { value: undefined });
    skipped = next;
  }
  return skipped;
}
