/**
 * How far a topic and the groups that read it have come; and what is visible in it, event by event. Offsets are not events:
 * transactions leave gaps.
 */

import type { Delivery } from '../../core/events/contracts.ts';
import { parseOffset } from '../../core/events/groups/group-state.ts';
import { offsetPath } from '../../core/events/topics/names.ts';
import { hasCode } from '../../core/kit/errors.ts';
import type { LagReport } from '../../runtime/app/api/requests/event-requests.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { scanTopic } from '../../runtime/events/topics/consume/topic-scan.ts';
import { AdminClient } from '../../runtime/kit/admin/admin-client.ts';
import { checkpointPath } from '../../runtime/pipelines/event-path/source/checkpoint.ts';
import { askAdmin } from './ask-admin.ts';
import type { KilledService } from './killed-service.ts';

/** Events between two transactions of a reader. */
const PULL_MAX = 4096;

/** A pipeline's place is that of its group. */
export interface GroupPlace {
  readonly group: string;
  readonly topic: string;
  readonly partitions: number;
}

/** Offsets that a group has consumed, over all partitions. */
export async function consumedBy(clientPort: number, { group, topic, partitions }: GroupPlace): Promise<number> {
  const paths = Array.from({ length: partitions }, (_, partition) => offsetPath(group, topic, partition));
  const texts = await ownZnodes(clientPort, paths);
  const offsetIn = (text: string | null, at: number) =>
    text ? parseOffset(paths[at] ?? '', Buffer.from(text)).offset : 0;
  return texts.map(offsetIn).reduce((sum, offset) => sum + offset, 0);
}

/** Whether a pipeline's generator, which counts its events, has come to the last one, and everything that is visible is consumed. */
export async function isThrough(
  { clientPort }: Pick<KilledService, 'clientPort'>,
  { group, topic }: GroupPlace,
  events: number,
): Promise<boolean> {
  const [reached = null] = await ownZnodes(clientPort, [checkpointPath(group)]);
  if (reached === null || Number(reached) < events) return false;
  return await hasReadAll(clientPort, { group, topic });
}

/**
 * Whether a group has consumed everything that is visible. A pipeline's offsets don't show that: on a busy machine, it commits
 * the offsets of a slow key and keeps its events in the index. `events lag` counts those too.
 */
export async function hasReadAll(
  clientPort: number,
  { group, topic }: Pick<GroupPlace, 'group' | 'topic'>,
): Promise<boolean> {
  const lags = (await askAdmin(clientPort, 'events.lag')) as readonly LagReport[];
  return lags.find((one) => one.group === group && one.topic === topic)?.lag === 0;
}

/** The texts of the runtime's znodes, or null. Its port keeps them closed, so this asks its local socket. */
export async function ownZnodes(clientPort: number, paths: readonly string[]): Promise<readonly (string | null)[]> {
  const admin = await AdminClient.connect(clientPort);
  const texts: (string | null)[] = [];
  try {
    for (const path of paths) {
      const found = await admin.ask('znodes.read', { path }).catch((error: unknown) => {
        if (!hasCode(error, 'NO_NODE')) throw error;
        return { data: null };
      });
      texts.push((found as { readonly data: string | null }).data);
    }
    return texts;
  } finally {
    admin.close();
  }
}

/** Events that are visible in a topic, counted one by one; 0 for one that is not there. */
export async function visibleIn(runtime: Runtime, topic: string): Promise<number> {
  const log = await runtime.eventLog();
  if (!(await log.hasTopic(topic))) return 0;
  const { partitions } = await log.openTopic(topic);
  let count = 0;
  for await (const events of scanTopic(partitions, new AbortController().signal)) count += events.length;
  return count;
}

/**
 * Gives all visible events, from the first one on, in the order of each partition; again and again the same ones. What was taken is
 * settled, so that the reader remembers nothing of it. @returns how many
 */
export async function readVisible(
  runtime: Runtime,
  topic: string,
  take: (delivery: Delivery) => void,
): Promise<number> {
  const consumer = await runtime.consumer(topic, { group: `check-${topic}`, ack: 'manual' });
  await consumer.seek('start');
  let read = 0;
  while (consumer.lag > 0) {
    const pulled = (await consumer.pull(PULL_MAX)) ?? [];
    for (const delivery of pulled) take(delivery);
    read += pulled.length;
    await consumer.settle(pulled);
  }
  await consumer.close();
  return read;
}

/** The same as a list. Unlike `visibleIn`, it also reads a topic on Kafka. */
export async function deliveriesIn(runtime: Runtime, topic: string): Promise<Delivery[]> {
  const deliveries: Delivery[] = [];
  await readVisible(runtime, topic, (delivery) => deliveries.push(delivery));
  return deliveries;
}
