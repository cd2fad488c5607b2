/**
 * How long a pipeline's inputs keep their events. A closed window keeps the members of `distinct` and `top` no longer (E842).
 *
 * | an input with | keeps them |
 * |---|---|
 * | a retention by time | for that time |
 * | a retention by size | as far back as the first event of each partition that has lost some |
 * | compaction | for a day, as Kafka keeps a tombstone. Nothing says when it removes an event. The rows of a `lookup` are not counted |
 */

import { flowOf, inputsOf } from '../../../core/events/plan/config-shape.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import { oldestMs } from '../../pipelines/base/topics/oldest-event.ts';
import type { Topic } from '../../pipelines/base/topics/topic.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';

const ASK_EVERY_MS = 60_000;
const COMPACTED_MS = 86_400_000;

interface Retention {
  readonly keepMs: number;
  /** What was stored before this time may be gone. */
  readonly cutMs: number;
}

interface RetentionServices {
  readonly topics: Pick<Topics, 'get'>;
  readonly seams: Pick<Seams, 'clock'>;
  readonly closing: AbortSignal;
}

/**
 * Returns a function for `StepContext.inputsKeepMs`. A step cannot wait, so a call returns what is known, and asks for the next one.
 * While a broker does not respond, its last response counts.
 */
export function followRetention(config: PipelineConfig, { topics, seams, closing }: RetentionServices): () => number {
  const { clock } = seams;
  const known = new Map<string, Retention>();
  let [askedMs, keepMs, cutMs] = [-Infinity, Infinity, -Infinity];
  const ask = async (name: string): Promise<void> => {
    const isTable = flowOf(config.generator).merges?.some((one) => one.topic === name && one.isTable) === true;
    const topic = topics.get(name);
    const cleanup = await topic?.propagator.rewind?.cleanup?.();
    if (topic === undefined || cleanup == null) return;
    const { policy, retentionMs, hasSizeLimit } = cleanup;
    const byTime = policy === 'compact' ? Infinity : (retentionMs ?? Infinity);
    known.set(name, {
      keepMs: policy === 'delete' || isTable ? byTime : Math.min(byTime, COMPACTED_MS),
      cutMs: policy !== 'compact' && hasSizeLimit ? await cutMsOf(topic, closing) : -Infinity,
    });
    keepMs = Math.min(...[...known.values()].map((one) => one.keepMs));
    cutMs = Math.max(...[...known.values()].map((one) => one.cutMs));
  };
  return () => {
    if (clock.elapsedMs() - askedMs >= ASK_EVERY_MS) {
      askedMs = clock.elapsedMs();
      void Promise.allSettled([config.topic, ...inputsOf(config)].map(ask));
    }
    // Stored times are wall times, and the step takes this span from the wall time again.
    const nowMs = clock.now();
    return Math.min(keepMs, Math.max(0, nowMs - cutMs));
  };
}

async function cutMsOf(topic: Topic, signal: AbortSignal): Promise<number> {
  const { bounds } = topic.propagator;
  if (bounds === undefined) return -Infinity;
  let cutMs = -Infinity;
  for (const partition of (await bounds.extent(signal)).ends.keys()) {
    const offset = await bounds.startOf(partition, signal);
    if (offset > 0) cutMs = Math.max(cutMs, (await oldestMs(topic, { partition, offset }, signal)) ?? -Infinity);
  }
  return cutMs;
}
