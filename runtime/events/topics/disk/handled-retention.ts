/**
 * `keepHandledMs`: removes the events of that age that every group has handled (E382).
 *
 * It goes by the offsets in znodes, which may lag but never lead. Events that wait for a retry, a delay or their tenant are either
 * above the offset, or have a copy in their pipeline's state topic.
 */

import { parseOffset } from '../../../../core/events/groups/group-state.ts';
import { mergedOffsets, mergePositionIn } from '../../../../core/events/groups/merge-position.ts';
import { offsetPath } from '../../../../core/events/topics/names.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { TopicLog } from '../topic-log.ts';

/** Null: the topic keeps its handled events. A compacted one is a table, whose rows stay. */
export function keepHandledMsOf({ settings: { keepHandledMs, dedupeMs, cleanup } }: TopicLog): number | null {
  // A start reads the ids for deduplication from the topic.
  return keepHandledMs == null || cleanup !== 'delete' ? null : Math.max(keepHandledMs, dedupeMs);
}

/** A pipeline whose `merge` reads the topic. */
export interface MergeReader {
  readonly name: string;
  readonly checkpointPath: string;
}

interface Removal {
  readonly beforeMs: number;
  readonly groups: () => Promise<readonly string[]>;
  readonly merges?: readonly MergeReader[];
  readonly znodes: EventZnodes;
}

async function offsetsOfMerge(
  { checkpointPath }: MergeReader,
  topic: TopicLog,
  znodes: EventZnodes,
): Promise<readonly number[]> {
  const found = await znodes.read(checkpointPath);
  if (found === null || found.data.length === 0) return [];
  return mergedOffsets(mergePositionIn(JSON.parse(Buffer.from(found.data).toString())), topic.name, topic.id);
}

/** @returns a group that has not handled all the old events; null if there are old events and no group */
export async function removeHandled(topic: TopicLog, removal: Removal): Promise<string | null | undefined> {
  const { merges = [] } = removal;
  let groups: readonly string[] | undefined;
  let holder: string | undefined;
  for (const partition of topic.partitions) {
    if (partition.servedBy === null || partition.start >= partition.highWater) continue;
    // Taken first, because events may arrive during the search.
    const oldTo = Math.min(partition.highWater, (await partition.offsetAt(removal.beforeMs)) ?? 0);
    if (oldTo <= partition.start) continue;
    groups ??= await removal.groups();
    if (groups.length + merges.length === 0) return null;
    const paths = groups.map((group) => offsetPath(group, topic.name, partition.index));
    const found = await removal.znodes.readMany(paths);
    const offsets = paths.map((path, at) => (found[at] ? parseOffset(path, found[at].data).offset : 0));
    for (const merge of merges)
      offsets.push((await offsetsOfMerge(merge, topic, removal.znodes))[partition.index] ?? 0);
    const to = Math.min(oldTo, ...offsets);
    // A group that has handled everything may stand before a transaction's marker.
    if (to < oldTo - 1) holder = [...groups, ...merges.map(({ name }) => name)][offsets.indexOf(to)];
    if (to > partition.start) await partition.removeBefore(to);
  }
  return holder;
}
