/** What the tests of event time on a virtual clock share. */

import type { testTopology } from 'threadkeeper/testing';
import { propertiesOf } from '../../core/kit/properties.ts';
import { assert } from './suite.ts';

export type Topology = Awaited<ReturnType<typeof testTopology>>;

export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;
/** Long before the virtual clock's start. */
const PAST_MS = Date.parse('2023-05-01T00:00:00Z');

export function pastAt(minute: number): string {
  return new Date(PAST_MS + minute * MINUTE_MS).toISOString();
}

export function reading(partitionkey: string, minute: number, type = 'reading') {
  return { type, partitionkey, time: pastAt(minute) };
}

export function windowOf(minutes: number, more: object = {}) {
  return { use: 'window', options: { tumbling: { sizeMs: minutes * MINUTE_MS }, ...more } };
}

/** Each result as `key@minute=count`, sorted. */
export function countsIn(topology: Topology, topic: string): readonly string[] {
  const texts = topology.events(topic).map(({ event }) => {
    const { key, start, count } = propertiesOf(event.data);
    return `${key}@${(Date.parse(String(start)) - PAST_MS) / MINUTE_MS}=${count}`;
  });
  return texts.sort();
}

/** Ends the topology once the ensemble has taken so many commits. @returns false if the work needs no more */
export async function crashAfter(topology: Topology, commits: number, work: () => Promise<unknown>): Promise<boolean> {
  let left = commits;
  let closing: Promise<void> | undefined;
  const stop = topology.znodes.interfere(() => {
    if (left-- > 0) return 'none';
    closing ??= topology.close();
    return 'request lost';
  });
  await work().catch((error: unknown) => assert.ok(closing, String(error)));
  const hasCrashed = closing !== undefined;
  await (closing ?? topology.close());
  stop();
  return hasCrashed;
}
