/**
 * The znodes of a topic: created with it, and updated when it is opened with other settings.
 *
 * The partitions come first and the topic's own content last, so a topic whose znode has content is complete. The next creation completes
 * an interrupted one.
 */

import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { partitionPath, partitionsPath, TOPICS_PATH, topicPath } from '../../../../core/events/topics/names.ts';
import { encodeOwner, UNOWNED } from '../../../../core/events/topics/partition-owner.ts';
import {
  checkSettings,
  encodeTopic,
  isBeingDeleted,
  type NamedSettings,
  parseTopic,
  TOPIC_DEFAULTS,
  type TopicSettings,
  withNamed,
} from '../../../../core/events/topics/topic-settings.ts';
import { unknownTopic } from '../../../../core/kit/errors.ts';
import { creationsOf, type EventZnodes } from '../../shared/event-znodes.ts';
import type { ZnodeValue } from '../../shared/znodes.ts';
import { PARTITIONS_MAX } from '../owners/owner-placement.ts';

/** The topic has more partitions than the settings name. */
export class MorePartitionsError extends RangeError {}

export interface KeptTopic {
  readonly settings: TopicSettings;
  readonly id: string;
}

/**
 * @param wanted  undefined: as they are, and the topic must exist
 * @param fresh  the id for a topic that has none, and the defaults of a new one
 * @returns the effective settings
 * @throws RangeError for an unknown topic, invalid settings, or another number of partitions than it has
 */
export async function keepSettings(
  znodes: EventZnodes,
  name: string,
  wanted: NamedSettings | undefined,
  fresh: { readonly id: string; readonly defaults: NamedSettings },
): Promise<KeptTopic> {
  const path = topicPath(name);
  const found = await znodes.read(path);
  if (found === null || found.data.length === 0) {
    if (wanted === undefined) {
      throw unknownTopic(`there is no topic ${name}: correct the name, or declare it in "topics"`);
    }
    const defaults = withNamed(TOPIC_DEFAULTS, fresh.defaults);
    const created = { name, settings: checkSettings(name, withNamed(defaults, wanted)), id: fresh.id };
    return (await createTopic(znodes, found, created)) ? created : await keepSettings(znodes, name, wanted, fresh);
  }
  if (isBeingDeleted(path, found.data)) throw unknownTopic(`topic ${name} is being deleted: wait until that is done`);
  const { settings: before, id } = parseTopic(path, found.data);
  const kept = { settings: checkSettings(name, withNamed(before, wanted ?? {})), id: id ?? fresh.id };
  const mismatch = `topic ${name} has ${before.partitions} partitions, not ${kept.settings.partitions}`;
  const advice = `start with ${before.partitions}, and then run "threadkeeper events grow" or call growTopic`;
  if (kept.settings.partitions > before.partitions) throw new RangeError(`${mismatch}: ${advice}`);
  if (kept.settings.partitions < before.partitions)
    throw new MorePartitionsError(`${mismatch}, and it cannot shrink: use its current count, or omit the option`);
  const data = encodeTopic(kept);
  if (id !== null && (wanted === undefined || Buffer.from(found.data).equals(data))) return kept;
  const isSet = (await znodes.commit([{ type: 'set', path, data, version: found.version }])) === 'committed';
  return isSet ? kept : await keepSettings(znodes, name, wanted, fresh);
}

/**
 * In one transaction unless it has very many partitions.
 * @param topic  its znode, still empty; null if it does not exist, so nothing is below it
 * @returns false if another process creates it too
 */
async function createTopic(
  znodes: EventZnodes,
  topic: ZnodeValue | null,
  { name, ...content }: KeptTopic & { readonly name: string },
): Promise<boolean> {
  if (topic === null) await znodes.ensure(TOPICS_PATH);
  const path = topicPath(name);
  const above = [path, partitionsPath(name)];
  const paths = [
    ...above,
    ...Array.from({ length: content.settings.partitions }, (_, index) => partitionPath(name, index)),
  ];
  const found = topic === null ? [] : await znodes.readMany(paths);
  const creations = creationsOf(paths, found, (missing) => {
    return above.includes(missing) ? new Uint8Array(0) : encodeOwner(UNOWNED);
  });
  const data = encodeTopic(content);
  const ops: readonly ZnodeOp[] = [...creations, { type: 'set', path, data, version: topic?.version ?? 0 }];
  for (let at = 0; at < ops.length; at += PARTITIONS_MAX) {
    if ((await znodes.commit(ops.slice(at, at + PARTITIONS_MAX))) === 'conflict') return false;
  }
  return true;
}
