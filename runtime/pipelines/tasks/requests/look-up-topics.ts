/** Opens the topics of other pools that a transaction sends to (E204). */

import type { RunKind } from '../../../../core/events/entries/run-kind.ts';
import type { Commit } from '../../event-path/commit/commit.ts';
import type { PoolPeers } from './request-peers.ts';

/**
 * An unknown topic is usually a typo, and its commit is refused later. But a child has a definition, so it may wait for its first
 * worker. Its pipeline has the name of its topic, unless the event's attribute `awaitedby` has another one.
 */
export async function lookUpTopics(
  group: readonly Commit[],
  pools: PoolPeers,
  kind: RunKind | undefined,
): Promise<void> {
  for (const { result } of group) {
    const { events = [], tasks = [] } = result;
    for (const { name, task } of tasks) {
      const request = task?.unsent && events[task.unsent.eventIndex];
      if (request === undefined || !pools.isToLookUp(request.topic, task?.unsent)) continue;
      const pipeline = String(task?.unsent?.pipeline ?? request.event.awaitedby ?? request.topic);
      await pools.lookUp(request.topic, kind?.isChildTask?.(name) ? pipeline : undefined);
    }
    for (const { topic } of events) if (pools.isToLookUp(topic)) await pools.lookUp(topic);
  }
}
