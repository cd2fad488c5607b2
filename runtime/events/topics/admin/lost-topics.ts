/**
 * Gives topics their znodes back if the ensemble has lost them (E392). A topic's znodes are created before its files, and removed after
 * them. Without this, a pipeline would miss its state, and nothing would read the partitions of a lost growth.
 */

import { deadLetterTopicOf, OWN_TOPICS_PATH, stateTopicOf, topicPath } from '../../../../core/events/topics/names.ts';
import { isBeingDeleted, parseTopic } from '../../../../core/events/topics/topic-settings.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { nodeFileSystem as files } from '../../../kit/files/file-system.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import { growTopic } from './topic-growth.ts';
import { keepSettings } from './topic-znodes.ts';

/** Call it before any topic is opened. @param directory  of the topics @returns those that it has taken from their files */
export async function findLostTopics(znodes: EventZnodes, directory: string, log: PluginLog): Promise<Set<string>> {
  const found = new Set<string>();
  const find = async (topic: string): Promise<void> => {
    const folder = `${directory}/${topic}`;
    const numbers = files.list(folder).filter((name) => /^\d+$/.test(name));
    if (numbers.length === 0) return;
    const partitions = Math.max(...numbers.map(Number)) + 1;
    if (!(await restore(znodes, { topic, folder, partitions }))) return;
    log.warn(
      `the ensemble has lost writes, so topic ${topic} is taken from its files, with ${partitions} partitions. Check its settings`,
    );
    found.add(topic);
    const isOwn = topic.endsWith(stateTopicOf('')) || topic.endsWith(deadLetterTopicOf(''));
    if (isOwn) await znodes.ensure(`${OWN_TOPICS_PATH}/${topic}`);
  };
  const topics = files.list(directory).filter((name) => /^[\w-][\w.-]*$/.test(name));
  // A stray file is no topic, and a topic that cannot be read says so when it is opened.
  await Promise.allSettled(topics.map(find));
  return found;
}

interface FoundTopic {
  readonly topic: string;
  readonly folder: string;
  /** At least so many: a partition gets its folder with its first record. */
  readonly partitions: number;
}

/** @returns whether znodes were missing */
async function restore(znodes: EventZnodes, { topic, folder, partitions }: FoundTopic): Promise<boolean> {
  const path = topicPath(topic);
  const data = (await znodes.read(path))?.data ?? new Uint8Array();
  if (data.length > 0 && isBeingDeleted(path, data)) return false;
  const known = data.length === 0 ? null : parseTopic(path, data);
  if (known !== null && known.settings.partitions >= partitions) return false;
  // The main thread needs this code for nothing else.
  const { PartitionFiles } = await import('../../storage/partition/partition-files.ts');
  const id = new PartitionFiles(files, {
    directory: `${folder}/${partitions - 1}`,
    epoch: 0,
    isSynced: false,
  }).readTopic();
  if (id === null || (known !== null && known.id !== id)) return false;
  if (known === null) await keepSettings(znodes, topic, { partitions }, { id, defaults: {} });
  else await growTopic(znodes, { ...known, topic, partitions });
  return true;
}
