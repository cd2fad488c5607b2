/** `events offsets` and `events seek` for a stream that merges. It has no group, and its topic only stands for its inputs. */

import type { TopicPlace } from '../../../../core/hooks/topic-access.ts';
import type { GroupSummary } from '../../../events/topics.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { InputsTopic } from '../../../streams/inputs/inputs-topic.ts';

function mergingOf(pipelines: Pipelines, topic: string) {
  const config = pipelines.isUnstored(topic) ? pipelines.declared.find((one) => one.topic === topic) : undefined;
  return config && { config, inputs: (pipelines.services.topics.named(topic) as InputsTopic).inputs };
}

/** The stream's progress, in the form of a group. Null for any other topic. */
export async function mergeAsGroup(pipelines: Pipelines, topic: string): Promise<GroupSummary | null> {
  const merging = mergingOf(pipelines, topic);
  if (merging === undefined) return null;
  const { name, storedName: group } = merging.config;
  const offset = await merging.inputs.settled();
  const lag = (await pipelines.lag(name)) ?? 0;
  const partitions = [{ partition: 0, offset, lag }];
  return { group, topic, generation: 1, members: 1, partitions, lag, lastRebalance: null };
}

interface MergeSeek {
  readonly topic: string;
  readonly group: string;
  readonly to: TopicPlace;
  readonly keepState: boolean;
}

/** Moves the stream in all its inputs. @returns null for any other topic */
export async function seekMerge(
  pipelines: Pipelines,
  { topic, group, to, keepState }: MergeSeek,
): Promise<(GroupSummary & { warnings?: readonly string[] }) | null> {
  const merging = mergingOf(pipelines, topic);
  if (merging === undefined) return null;
  const { name, storedName } = merging.config;
  if (group !== storedName) pipelines.checkStored(topic);
  // That process would notice the seek only at its next commit.
  if (pipelines.services.sharing?.leases.has(storedName) === false)
    throw new RangeError(
      `another process reads the inputs of pipeline ${name}: run this command on its machine, with its --pid`,
    );
  if (typeof to === 'object' && 'offset' in to && to.offset > 0)
    throw new RangeError(`topic ${topic} stands for several partitions: seek to start, end or a time`);
  if (to !== 'end' && !keepState) pipelines.maintenance.checkSeekBack(name);
  await pipelines.maintenance.seekAlone(() => merging.inputs.seek(to));
  const after = await mergeAsGroup(pipelines, topic);
  return after === null || to === 'end' ? after : { ...after, warnings: await pipelines.maintenance.warnOfSeek(name) };
}
