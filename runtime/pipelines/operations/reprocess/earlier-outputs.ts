/**
 * Guesses where handlers emit to, from the last events of each topic. A handler need not declare that, and the process that a fix has
 * just started has not seen it emit. It may miss a topic, but it names only those that hold events of that handler.
 */

import { emitIdOf } from '../../../../core/events/envelope/emit-id.ts';
import type { SeenOutput } from '../../../../core/events/groups/merge-position.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { Topic } from '../../base/topics/topic.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';

const SAMPLE = { partitions: 4, offsets: 200, withinMs: 10_000 };
const SOURCE_PREFIX = '/pipelines/';

export async function earlierOutputs({ checked, services }: RunningPipelines): Promise<readonly SeenOutput[]> {
  const late = AbortSignal.timeout(SAMPLE.withinMs);
  const seen: SeenOutput[] = [];
  for (const { name } of checked.topics) {
    if (late.aborted) break;
    // A topic that cannot be read must not prevent the reprocess. Its report says that the list may be incomplete.
    const emitters = await raceAbort(emittersTo(services.topics.named(name), late), late).catch(() => []);
    for (const pipeline of emitters) seen.push([pipeline, name]);
  }
  return seen;
}

async function emittersTo({ name, propagator }: Topic, signal: AbortSignal): Promise<ReadonlySet<string>> {
  const { ends = [] } = (await propagator.bounds?.extent(signal)) ?? {};
  const written = [...ends.entries()].filter(([, end]) => end > 0);
  const emitters = new Set<string>();
  for (const [partition, end] of written.slice(0, SAMPLE.partitions)) {
    for await (const { events } of propagator.scanPartition(partition, Math.max(0, end - SAMPLE.offsets), signal)) {
      const emitted = events.filter(({ event }) => event.source.startsWith(SOURCE_PREFIX) && emitIdOf(event, name));
      for (const { event } of emitted) emitters.add(event.source.slice(SOURCE_PREFIX.length));
    }
  }
  return emitters;
}
