/**
 * `keepHandledMs`: removes the events of that age that every group has handled (E382).
 *
 * It goes by the offsets in znodes, which may lag but never lead. Events that wait for a retry, a delay or their tenant are either
 * above the offset, or have a copy in their pipeline's state topic.
 */

import { parseOffset } from '../../../../core/events/groups/group-state.ts';
import { offsetPath } from '../../../../core/events/topics/names.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { TopicLog } from '../topic-log.ts';

/** Null: the topic keeps its handled events. A compacted one is a table, whose rows stay. */
export function keepHandledMsOf({ settings: { keepHandledMs, dedupeMs, cleanup } }: TopicLog): number | null {
  // A start reads the ids for deduplication from the topic.
  return keepHandledMs == null || cleanup !== 'delete' ? null : Math.max(keepHandledMs, dedupeMs);
}

interface Removal {
  readonly beforeMs: number;
  readonly groups: () => Promise<readonly string[]>;
  readonly znodes: EventZnodes;
}

/** @returns a group that has not handled all the old events; null if there are old events and no group */
export async function removeHandled(topic: TopicLog, removal: Removal): Promise<string | null | undefined> {
  let groups: readonly string[] | undefined;
  let holder: string | undefined;
  for (const partition of topic.partitions) {
    if (partition.servedBy === null || partition.start >= partition.highWater) continue;
    // Taken first, because events may arrive during the search.
    const oldTo = Math.min(partition.highWater, (await partition.offsetAt(removal.beforeMs)) ?? 0);
    if (oldTo <= partition.start) continue;
    groups ??= await removal.groups();
    if (groups.length === 0) return null;
    const paths = groups.map((group) => offsetPath(group, topic.name, partition.index));
    const found = await removal.znodes.readMany(paths);
    const offsets = paths.map((path, at) => (found[at] ? parseOffset(path, found[at].data).offset : 0));
    const to = Math.min(oldTo, ...offsets);
    // A group that has handled everything may stand before a transaction's marker.
    if (to < oldTo - 1) holder = groups[offsets.indexOf(to)];
    if (to > partition.start) await partition.removeBefore(to);
  }
  return holder;
}
