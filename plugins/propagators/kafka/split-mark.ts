/**
 * The first record in partition 1 of a split state topic. It tells that topic from one whose keys are hashed over several partitions,
 * also where no znode knows it: after a restore, on a new ensemble, and in `events move`.
 */

import { randomUUID } from 'node:crypto';
import type { CloudEvent } from 'threadkeeper/plugin';

/** The type of the propagator's own records, which every other reader skips. */
export const OWN_TYPE = 'threadkeeper.commit';
export const MARK_PARTITION = 1;
const KEY_PREFIX = 'threadkeeper.split/';

/** Two processes may each write one. With the same key, compaction would remove the first. */
export function splitMark(nowMs: number): CloudEvent {
  const id = randomUUID();
  const content = { type: OWN_TYPE, partitionkey: KEY_PREFIX + id, data: true };
  return { specversion: '1.0', source: '/threadkeeper', id, time: new Date(nowMs).toISOString(), ...content };
}

export function isSplitMark(key: string | Uint8Array | null | undefined): boolean {
  return key != null && Buffer.from(key).toString().startsWith(KEY_PREFIX);
}
