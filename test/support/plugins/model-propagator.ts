/**
 * The durable model of `runtime/testing/model-topic.ts` as a propagator; `world` is what a test looks into and keeps between
 * starts. Events whose ids `world.refused` holds are refused for the moment, as by a full disk.
 */

import { definePropagator, fields, flag, number } from 'threadkeeper/plugin';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { TransactionPart } from '../../../core/hooks/steps.ts';
import { MapZnodes } from '../../../runtime/testing/map-znodes.ts';
import { type ModelDisk, ModelTopic } from '../../../runtime/testing/model-topic.ts';

interface World {
  znodes: MapZnodes;
  readonly disks: Map<string, ModelDisk>;
  readonly topics: Map<string, ModelTopic>;
  readonly refused: Set<string>;
  /** Topics that cannot be created. */
  readonly forbidden: Set<string>;
}

export const world: World = {
  znodes: new MapZnodes(),
  disks: new Map(),
  topics: new Map(),
  refused: new Set(),
  forbidden: new Set(),
};

/** An empty world. */
export function newWorld(): MapZnodes {
  world.znodes = new MapZnodes();
  world.disks.clear();
  world.topics.clear();
  world.refused.clear();
  world.forbidden.clear();
  return world.znodes;
}

/** Ids of the events that a topic shows, by partition. */
export function idsIn(topic: string): readonly (readonly string[])[] {
  const model = world.topics.get(topic);
  return (model?.disk ?? []).map((entries, partition) =>
    entries.slice(0, model?.highWater(partition)).map(({ id }) => id),
  );
}

/** Takes what is not refused. */
class RefusingTopic extends ModelTopic {
  override async publish(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    const refused = events.filter(({ id }) => world.refused.has(id));
    const taken = events.filter((event) => !refused.includes(event));
    if (taken.length > 0) await super.publish(taken, signal);
    if (refused.length > 0) throw Object.assign(new Error('the disk is full'), { retryable: true, refused });
  }

  override async prepare(events: readonly CloudEvent[], signal: AbortSignal): Promise<TransactionPart> {
    if (events.some(({ id }) => world.refused.has(id))) {
      throw Object.assign(new Error('the disk is full'), { retryable: true });
    }
    return await super.prepare(events, signal);
  }
}

export default definePropagator({
  name: 'model',
  options: fields({ partitions: number({ min: 1, whole: true, otherwise: 1 }), scans: flag(true) }),
  create: ({ partitions, scans }, { topic }) => {
    if (world.forbidden.has(topic)) throw new Error('the policy forbids it');
    const disk = world.disks.get(topic) ?? [];
    world.disks.set(topic, disk);
    const model = new RefusingTopic({ topic, znodes: world.znodes, disk, partitions });
    world.topics.set(topic, model);
    return scans ? model : Object.assign(model, { scan: undefined });
  },
});
