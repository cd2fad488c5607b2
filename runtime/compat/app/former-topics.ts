/**
 * Commands for a definition's `<name>.merged`, which usually stores nothing. A script gets the response that it got
 * while those were topics.
 */

import { flowOf } from '../../../core/events/plan/config-shape.ts';
import type { TopicPlace } from '../../../core/hooks/topic-access.ts';
import type { GroupSummary } from '../../events/topics.ts';
import type { Pipelines } from '../../pipelines/pipelines.ts';
import type { InputsTopic } from '../../pipelines/streams/inputs/inputs-topic.ts';

/** Whether it is such a topic, and nothing has asked for its events. */
export function storesNothing(pipelines: Pipelines, topic: string): boolean {
  return pipelines.isUnstored(topic) && !inputsOf(pipelines, topic).copy.isDemanded;
}

function inputsOf(pipelines: Pipelines, topic: string): InputsTopic['inputs'] {
  return (pipelines.services.topics.named(topic) as InputsTopic).inputs;
}

/** @throws RangeError if it is such a topic. An empty list would look as if nothing had happened */
export function checkHasPast(pipelines: Pipelines, topic: string): void {
  if (storesNothing(pipelines, topic))
    throw new RangeError(
      `topic ${topic} stores no past events: use --follow to see new ones, or look at its definition's inputs and state`,
    );
}

/** Whether it is such a topic. @throws RangeError for the merged one of a definition with state */
export async function growsNothing(pipelines: Pipelines | null, topic: string): Promise<boolean> {
  if (pipelines === null) return false;
  if (!pipelines.isUnstored(topic)) return storesNothing(pipelines, topic);
  const steps = pipelines.declared.flatMap((one) => (one.topic === topic ? one.operators : []));
  if (!steps.some((step) => flowOf(step).isHeld)) return true;
  const { MERGES } = await import('../../pipelines/streams/growth/obstacles.ts');
  throw new RangeError(`topic ${topic} cannot grow: its definition ${MERGES}`);
}

/** Stands for the group in which the definition has read that topic. Null for any other topic. */
export async function formerGroupOf(pipelines: Pipelines, topic: string): Promise<GroupSummary | null> {
  const merging = mergingOf(pipelines, topic);
  if (merging === undefined) return null;
  const offset = await inputsOf(pipelines, topic).settled();
  const lag = (merging && (await pipelines.lag(merging.name))) ?? 0;
  const partitions = [{ partition: 0, offset, lag }];
  return {
    group: merging?.storedName ?? topic,
    topic,
    generation: 1,
    members: 1,
    partitions,
    lag,
    lastRebalance: null,
  };
}

function mergingOf(pipelines: Pipelines, topic: string) {
  return pipelines.isUnstored(topic) ? pipelines.declared.find((one) => one.topic === topic) : undefined;
}

/** @throws RangeError if another process runs that topic's merge, which would notice a seek only at its next commit */
export function checkMergesHere(pipelines: Pipelines, topic: string): void {
  const merging = mergingOf(pipelines, topic);
  if (merging !== undefined && pipelines.services.sharing?.leases.has(merging.storedName) === false)
    throw new RangeError(
      `another process reads the inputs of pipeline ${merging.name}: run this command on its machine, with its --pid`,
    );
}

/** Moves that group, which for a merged topic means all inputs. @returns null for any other group */
export async function seekFormerGroup(
  pipelines: Pipelines,
  { topic, group, to }: { readonly topic: string; readonly group: string; readonly to: TopicPlace },
): Promise<(GroupSummary & { warnings?: readonly string[] }) | null> {
  const before = await formerGroupOf(pipelines, topic);
  if (before?.group !== group) return null;
  const merging = mergingOf(pipelines, topic);
  if (merging === undefined) return null;
  if (typeof to === 'object' && 'offset' in to && to.offset > 0)
    throw new RangeError(`topic ${topic} stands for several partitions: seek to start, end or a time`);
  await pipelines.maintenance.seekAlone(() => inputsOf(pipelines, topic).seek(to));
  const after = (await formerGroupOf(pipelines, topic)) ?? before;
  return to === 'end' ? after : { ...after, warnings: await pipelines.maintenance.warnOfSeek(merging.name) };
}
