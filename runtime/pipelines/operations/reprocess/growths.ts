/** Finds the growths of a topic that a reprocess has to pass in order, and warns of those that nobody has recorded. */

import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { growthsIn, growthsPath } from '../../../../core/events/groups/growths.ts';
import type { InputPosition } from '../../../../core/events/groups/merge-position.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import { retry } from '../../../kit/retry.ts';
import type { BaseServices } from '../../lifecycle/services.ts';

export interface Growths {
  /** Oldest first. */
  readonly growths: readonly InputPosition[];
  readonly warnings: readonly string[];
}

export async function growthsAfter(from: InputPosition, services: BaseServices): Promise<Growths> {
  const { znodes, seams, draining: signal } = services;
  const found = await retry(() => znodes.read(growthsPath(from.topic)), { time: seams, signal });
  const growths = growthsIn(jsonIn(found?.data ?? null), from.topicId).filter(({ offsets }) =>
    offsets.some((end, partition) => end > (from.offsets[partition] ?? 0)),
  );
  const warning = `topic ${from.topic} has keys outside their partitions, as after a growth that nobody has recorded. A key's newer events may be handled before its older ones`;
  const order = `topic ${from.topic} has grown, so all events from before that are handled first, and later ones wait for them`;
  const warnings = [
    growths.length > 0 ? order : [],
    (await hasStrays([from, ...growths], services)) ? warning : [],
  ].flat();
  return { growths, warnings };
}

/** Looks at the first events of partition 0 in each span. They are the oldest, and every growth moves some of their keys. */
async function hasStrays(starts: readonly InputPosition[], { topics, draining }: BaseServices): Promise<boolean> {
  for (const [at, { topic, offsets }] of starts.entries()) {
    const next = starts[at + 1]?.offsets;
    const partitions = (next ?? starts[0]?.offsets ?? []).length;
    if (partitions === 1) continue;
    for await (const { events } of topics.named(topic).propagator.scanPartition(0, offsets[0] ?? 0, draining)) {
      const keys = events.flatMap(({ offset, event }) =>
        offset < (next?.[0] ?? Infinity) ? (keyOf(event) ?? []) : [],
      );
      if (keys.some((key) => partitionOfKey(key, partitions) !== 0)) return true;
      break;
    }
  }
  return false;
}
