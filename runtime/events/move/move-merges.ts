/**
 * Translates the positions of the merges that read a moved topic.
 *
 * A merge may still be running, and owns its checkpoint. So the translation goes into a znode beside that, which the merge reads once
 * its input has another id.
 */

import {
  type InputPosition,
  mergePositionIn,
  movedInputsIn,
  movedInputsPath,
  positionIn,
} from '../../../core/events/groups/merge-position.ts';
import { readCheckpoints } from '../shared/checkpoints.ts';
import type { EventZnodes } from '../shared/event-znodes.ts';
import { jsonIn } from '../shared/znodes.ts';

export interface MovedTopic {
  readonly sourceId: string;
  readonly targetId: string;
  /** Where the copy has the first record at or after each offset. */
  translate(offsets: readonly number[]): Promise<readonly number[]>;
}

/**
 * It goes by what is stored, because this process may not have the pipelines.
 * @returns by pipeline, the offsets in the copy of each stream that reads the topic without storing its events again
 */
export async function moveMerges(
  znodes: EventZnodes,
  { sourceId, targetId, translate }: MovedTopic,
): Promise<ReadonlyMap<string, readonly number[]>> {
  const ofStreams = new Map<string, readonly number[]>();
  for (const [pipeline, json] of await readCheckpoints(znodes)) {
    const checkpoint = mergePositionIn(json);
    const { merged } = checkpoint;
    if (merged.length === 0) continue;
    const path = movedInputsPath(pipeline);
    const found = positionIn(sourceId, merged, movedInputsIn(await readJson(znodes, path)));
    if (found === null) continue;
    const { stored, position } = found;
    const copy = { topic: stored.topic, topicId: targetId, ...(await translated(position, translate)) };
    await replace(znodes, path, stored.topic, [...new Set([copy, position, stored])]);
    if ('count' in checkpoint) ofStreams.set(pipeline, copy.offsets);
  }
  return ofStreams;
}

async function translated({ offsets, ahead = [] }: InputPosition, translate: MovedTopic['translate']) {
  const at = async (partition: number, offset: number) =>
    (await translate(offsets.with(partition, offset)))[partition] ?? 0;
  const ranges: [number, number, number][] = [];
  for (const [partition, first, next] of ahead)
    ranges.push([partition, await at(partition, first), await at(partition, next)]);
  return { offsets: await translate(offsets), ...(ranges.length > 0 && { ahead: ranges }) };
}

async function replace(
  znodes: EventZnodes,
  path: string,
  topic: string,
  equal: readonly InputPosition[],
): Promise<void> {
  for (;;) {
    const { version } = await znodes.ensure(path);
    const others = movedInputsIn(await readJson(znodes, path)).filter((one) =>
      one.every((side) => side.topic !== topic),
    );
    const data = Buffer.from(JSON.stringify([equal, ...others]));
    if ((await znodes.commit([{ type: 'set', path, data, version }])) === 'committed') return;
  }
}

/** Null if it is absent, or no JSON. The generator reports its own damaged checkpoint. */
async function readJson(znodes: EventZnodes, path: string): Promise<unknown> {
  return jsonIn((await znodes.read(path))?.data ?? null) ?? null;
}
