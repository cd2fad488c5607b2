/**
 * Deletes a topic in steps. A crash may come after each of them:
 *
 *     mark its znode as deleted       from now on the topic cannot be opened. The next deletion, or creation of a topic of that name,
 *                                     completes the steps below
 *     every owner closes its files    also a fenced one: its late writes would appear in a new topic
 *     remove the files, durably
 *     remove the offsets of its groups, then its znodes, the marked one last
 *
 * Waits while no replica can remove the files, and for a replica that hangs until it is back or given up.
 */

import { GROUPS_PATH, groupOfZnode, groupPath, topicPath } from '../../../../core/events/topics/names.ts';
import {
  encodeDeletion,
  isBeingDeleted,
  parseSettings,
  TOPIC_DEFAULTS,
} from '../../../../core/events/topics/topic-settings.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';

/** The topic is in use: nothing was changed. */
export class TopicInUseError extends Error {
  readonly code = 'TOPIC_IN_USE';
  readonly topic: string;

  constructor(topic: string, problem: string) {
    super(`topic ${topic} ${problem}`);
    this.name = 'TopicInUseError';
    this.topic = topic;
  }
}

/** The first step, which decides it. @throws RangeError for an unknown topic */
export async function markDeleted(znodes: EventZnodes, topic: string): Promise<void> {
  const path = topicPath(topic);
  for (;;) {
    const found = await znodes.read(path);
    if (found === null) throw new RangeError(`there is no topic ${topic}`);
    if (isBeingDeleted(path, found.data)) return;
    // An empty znode was left by an interrupted creation.
    const settings = found.data.length === 0 ? TOPIC_DEFAULTS : parseSettings(path, found.data);
    const op = { type: 'set', path, data: encodeDeletion(settings), version: found.version } as const;
    if ((await znodes.commit([op])) === 'committed') return;
  }
}

export interface DeletionServices {
  readonly znodes: EventZnodes;
  /** Removes the files: `OwnerPlacement.removeFiles`. */
  readonly removeFiles: (topic: string) => Promise<void>;
}

/** The other steps, also after a crash. The topic must not be open in this process. */
export async function completeDeletion(topic: string, { znodes, removeFiles }: DeletionServices): Promise<void> {
  await removeFiles(topic);
  await removeTopicZnodes(znodes, topic);
}

/** Whether a deletion was decided and is not complete. */
export async function isMarkedDeleted(znodes: EventZnodes, topic: string): Promise<boolean> {
  const path = topicPath(topic);
  const found = await znodes.read(path);
  return found !== null && isBeingDeleted(path, found.data);
}

/** The znodes, once the files are gone. */
async function removeTopicZnodes(znodes: EventZnodes, topic: string): Promise<void> {
  for (const group of await znodes.children(GROUPS_PATH))
    await znodes.removeTree(groupPath(groupOfZnode(group), topic));
  await znodes.removeTree(topicPath(topic));
}
