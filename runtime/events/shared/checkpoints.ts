/** Reads the checkpoints of pipelines for the parts of the event log that have to know how far a merge has read. */

import type { EventZnodes } from './event-znodes.ts';
import { jsonIn } from './znodes.ts';

const PIPELINES_PATH = '/threadkeeper/pipelines';

/** The stored names of all that have ever run. */
export function listPipelines(znodes: EventZnodes): Promise<readonly string[]> {
  return znodes.children(PIPELINES_PATH);
}

/** By stored name. One that is missing or damaged is undefined. @param wanted  null for all pipelines */
export async function readCheckpoints(
  znodes: EventZnodes,
  wanted: readonly string[] | null = null,
): Promise<ReadonlyMap<string, unknown>> {
  const names = wanted ?? (await listPipelines(znodes));
  const found =
    names.length === 0 ? [] : await znodes.readMany(names.map((name) => `${PIPELINES_PATH}/${name}/checkpoint`));
  return new Map(names.map((name, at) => [name, jsonIn(found[at]?.data ?? null)]));
}
