/** Which process owns a key's partition. The znode of its offset names that process before it reads an event (E17). */

import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { Sink } from '../../sink/sink.ts';

/** @returns the id of a process. Null during a handover, and if the propagator does not tell */
export function ownerOfKey(sink: Sink, key: string): Promise<string | null> {
  return ownerOf(sink, sink.parts.bars.unhandled.partitionOf(key));
}

/** The owners of all partitions, or none if this process has the key. */
export async function ownersUnlessOwn(sink: Sink, key: string, ownId: string | null): Promise<(string | null)[]> {
  const { subscription, topic } = sink.intake;
  const own = subscription.assignments();
  if (!subscription.hasAssignments || own.has(sink.parts.bars.unhandled.partitionOf(key))) return [];
  const length = topic.propagator.partitionCount() ?? 0;
  return await Promise.all(Array.from({ length }, (_, one) => (own.has(one) ? ownId : ownerOf(sink, one))));
}

async function ownerOf({ intake }: Sink, partition: number): Promise<string | null> {
  const { member = '' } = propertiesOf(await intake.subscription.positionOf(partition));
  return /@(.+)/s.exec(String(member))?.[1] ?? null;
}
