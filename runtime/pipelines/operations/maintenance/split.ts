/** `events move --split`: gives the change logs of operators on Kafka a partition for each one of their input, while events flow (E573). */

import { stateTopicOf } from '../../../../core/events/topics/names.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import { needsChangeLog, partitionsOf } from '../../lifecycle/open-topics.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';

export interface SplitTopic {
  readonly topic: string;
  /** The topic that its pipeline reads, and how many partitions that has. */
  readonly input: string;
  readonly partitions: number;
}

/**
 * Idempotent.
 * @param name  of a state topic, or of its pipeline. Null for all
 * @throws RangeError with the reason for a refusal
 */
export async function splitChangeLogs(running: RunningPipelines, name: string | null): Promise<readonly SplitTopic[]> {
  const { services, checked } = running;
  running.lock.checkNotHeld();
  const all = checked.pipelines.flatMap((pipeline) => {
    const topic = stateTopicOf(pipeline.config.storedName);
    const { changeLog } = services.topics.get(topic)?.propagator ?? {};
    return changeLog !== undefined && needsChangeLog(pipeline, services) ? [{ pipeline, topic, changeLog }] : [];
  });
  const chosen = all.filter(({ pipeline, topic }) => name === null || name === topic || hasName(pipeline, name));
  if (name !== null && chosen.length === 0) {
    const others = all.map(({ topic }) => topic).join(', ') || 'none';
    throw new RangeError(`${name} is not the change log of operators on Kafka. This process has these: ${others}`);
  }
  const done: SplitTopic[] = [];
  for (const { pipeline, topic, changeLog } of chosen) {
    const input = pipeline.config.topic;
    const partitions = await partitionsOf(services.topics.named(input));
    await changeLog.split(partitions);
    services.seams.log.info(`topic ${topic} is split for the ${partitions} partitions of topic ${input}`);
    done.push({ topic, input, partitions });
  }
  return done;
}

function hasName({ config }: CheckedPipeline, name: string): boolean {
  return config.name === name || config.splitFrom === name;
}
