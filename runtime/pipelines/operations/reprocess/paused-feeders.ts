/** A pause lets running calls finish. A reprocess from the end waits for those of its feeders, or their results would come after that end. */

import type { SeenOutput } from '../../../../core/events/groups/merge-position.ts';
import { upstreamOf } from '../../../../core/events/plan/upstream.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { OtherProcesses } from './other-processes.ts';

const LOOK_MS = 50;

/** Waits for each feeder for up to its `stopTimeoutMs`. @returns a warning for each that has not finished by then */
export async function untilFeedersRest(
  running: RunningPipelines,
  { topics, seen }: { readonly topics: readonly string[]; readonly seen: readonly SeenOutput[] },
  others: OtherProcesses,
): Promise<readonly string[]> {
  const { seams, draining, feeders, pauses } = running.services;
  const paused = running.checked.pipelines.filter(({ config }) => pauses.has(config.storedName));
  const all = feeders().all(seen);
  // The first result of a handler may go anywhere.
  const unknown = all.filter(({ reads, writes }) => writes.length === 0 && !reads.some((one) => topics.includes(one)));
  const names = [...upstreamOf(all, topics), ...unknown].map(({ pipeline }) => pipeline.name);
  const mayFeed = ({ config, handler }: CheckedPipeline): boolean =>
    names.includes(config.name) && handler?.view?.runs === undefined;
  const warnings = paused.filter(mayFeed).map(async ({ config: { name, handling } }) => {
    const endMs = seams.clock.elapsedMs() + handling.stopTimeoutMs;
    while (running.byName.get(name)?.isAtRest === false || !(await others.areOthersAtRest(name))) {
      if (seams.clock.elapsedMs() >= endMs)
        return `paused pipeline ${name} has calls that did not finish within stopTimeoutMs. Their results are not skipped`;
      await seams.clock.wait(LOOK_MS, draining);
    }
    return [];
  });
  return (await Promise.all(warnings)).flat();
}
