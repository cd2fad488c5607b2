/** Counts what a pipeline has left in a place where it no longer reads, and deletes it. */

import type { DeadLetter, Delivery } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { parseOffset } from '../../../../core/events/groups/group-state.ts';
import { mergePositionIn } from '../../../../core/events/groups/merge-position.ts';
import {
  type CatalogEntry,
  hasName,
  isInspectable,
  type Leftovers,
  type Place,
  type TopicPlace,
} from '../../../../core/events/plan/catalog.ts';
import { COUNTED_MAX, NOTHING_LEFT, StoreTally } from '../../../../core/events/plan/mismatches.ts';
import { type OpenWork, OpenWorkTally } from '../../../../core/events/plan/open-work.ts';
import { mergedTopicOf } from '../../../../core/events/plan/outline.ts';
import { deadLetterIn } from '../../../../core/events/results/dead-letter.ts';
import {
  deadLetterTopicOf,
  OWN_TOPICS_PATH,
  replyTopicOf,
  stateTopicOf,
} from '../../../../core/events/topics/names.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import { DEAD_LETTERS_MAX } from '../../../pipelines/event-path/dead-letters/dead-letters.ts';
import { checkpointPath } from '../../../pipelines/event-path/source/checkpoint.ts';
import type { StoredTopic, StoredTopics } from './stored-topics.ts';

/** @throws Error if the place cannot be read */
export async function countLeftovers(topics: StoredTopics, entry: CatalogEntry, place: Place): Promise<Leftovers> {
  const { storedName } = entry;
  const { znodes } = topics;
  const events = await topics.use(place, async (topic) => {
    const { count: unhandled, hasRead } = await countUnsettled(znodes, topic, storedName);
    return { unhandled, hasRead, partitions: topic.partitions };
  });
  const store = await topics.use({ ...place, topic: stateTopicOf(storedName) }, (topic) => countStore(topic.scan()));
  // Pipelines can share a topic for their dead letters.
  const isOwn = ({ event }: Delivery): boolean => hasName(entry, deadLetterIn(event)?.pipeline ?? '');
  const dead = lettersOf(storedName, place);
  const letters = isInspectable(dead)
    ? await topics.use(dead, (topic) => countUnsettled(znodes, topic, `${storedName}.redrive`, isOwn))
    : null;
  const ofInputs = place.topic === mergedTopicOf(storedName) && (await hasReadInputs(znodes, storedName));
  return { ...NOTHING_LEFT, ...events, ...ofInputs, ...store, deadLetters: letters?.count ?? 0 };
}

/** A stream that puts its inputs in order has its position in a checkpoint. It leaves no event behind, because those topics keep them. */
async function hasReadInputs(znodes: EventZnodes, storedName: string) {
  const { count } = propertiesOf(jsonIn((await znodes.read(checkpointPath(storedName)))?.data ?? null));
  return typeof count === 'number' && { hasRead: count > 0, partitions: 1 };
}

export async function countStore(scan: AsyncIterable<readonly CloudEvent[]>): Promise<StoreTally['counts']> {
  const tally = new StoreTally();
  for await (const events of scan) {
    for (const event of events) tally.add(event);
    if (tally.hasEnough) break;
  }
  return tally.counts;
}

/** @returns null if the topic does not exist  @throws Error if it cannot be read */
export function countUnhandled(topics: StoredTopics, storedName: string, place: Place): Promise<number | null> {
  return topics.use(place, async (topic) => (await countUnsettled(topics.znodes, topic, storedName)).count);
}

/** The open work in a pipeline's state topic. @throws Error if it cannot be read */
export async function countStoredWork(topics: StoredTopics, storedName: string, place: Place): Promise<OpenWork> {
  const tally = new OpenWorkTally();
  await topics.use({ ...place, topic: stateTopicOf(storedName) }, async (topic) => {
    for await (const events of topic.scan()) for (const event of events) tally.add(event);
  });
  return tally.counts;
}

/** The last 1000, oldest first. Empty if this process cannot know where they are. @throws Error if they cannot be read */
export async function readOpenLetters(topics: StoredTopics, entry: CatalogEntry, place: Place): Promise<DeadLetter[]> {
  let letters: DeadLetter[] = [];
  await useOpenLetters(topics, entry.storedName, place, async (deliveries) => {
    for await (const some of deliveries) {
      const own = some.flatMap(({ event }) => deadLetterIn(event) ?? []).filter((one) => hasName(entry, one.pipeline));
      letters = [...letters, ...own].sort((a, b) => Date.parse(a.time) - Date.parse(b.time)).slice(-DEAD_LETTERS_MAX);
    }
  });
  return letters;
}

export type LettersReader<Result> = (deliveries: AsyncIterable<readonly Delivery[]>) => Promise<Result>;

/** @returns null if their topic does not exist, or this process cannot reach it */
export async function useOpenLetters<Result>(
  topics: StoredTopics,
  storedName: string,
  place: Place,
  read: LettersReader<Result>,
): Promise<Result | null> {
  const dead = lettersOf(storedName, place);
  if (!topics.canReach(dead)) return null;
  return await topics.use(dead, async (topic) =>
    read((await readUnsettled(topics.znodes, topic, `${storedName}.redrive`)).deliveries),
  );
}

function lettersOf(storedName: string, { propagator, letters }: Place): TopicPlace {
  return letters ?? { topic: deadLetterTopicOf(storedName), propagator };
}

async function countUnsettled(
  znodes: EventZnodes,
  topic: StoredTopic,
  group: string,
  isCounted: (delivery: Delivery) => boolean = () => true,
): Promise<{ readonly count: number; readonly hasRead: boolean }> {
  const { deliveries, hasRead } = await readUnsettled(znodes, topic, group);
  let count = 0;
  for await (const some of deliveries) {
    count += some.filter(isCounted).length;
    if (count >= COUNTED_MAX) break;
  }
  return { count: Math.min(count, COUNTED_MAX), hasRead };
}

/** The events that a group has not finished, and whether it has finished any. */
export async function readUnsettled(
  znodes: EventZnodes,
  topic: StoredTopic,
  group: string,
): Promise<{ readonly deliveries: AsyncIterable<readonly Delivery[]>; readonly hasRead: boolean }> {
  const paths = Array.from({ length: topic.partitions }, (_, partition) => `${topic.offsetsPath(group)}/${partition}`);
  await topic.saveOffsets?.(group);
  const found = await znodes.readMany(paths);
  const positions = paths.map((path, at) =>
    found[at] == null ? { offset: 0, ahead: [] } : parseOffset(path, found[at].data),
  );
  const isSettled = ({ partition, offset }: Delivery): boolean =>
    positions[partition]?.ahead.some(([first, next]) => offset >= first && offset < next) === true;
  async function* read(): AsyncIterable<readonly Delivery[]> {
    for await (const some of topic.readFrom(positions.map(({ offset }) => offset)))
      yield some.filter((delivery) => !isSettled(delivery));
  }
  const hasRead = positions.some(({ offset, ahead }) => offset + ahead.length > 0);
  return { deliveries: read(), hasRead };
}

/** The topics that only this pipeline writes. */
export function ownTopicsOf({ storedName, topic }: CatalogEntry): readonly string[] {
  const isSplit = storedName === topic && storedName.endsWith('.handler');
  return [
    stateTopicOf(storedName),
    deadLetterTopicOf(storedName),
    replyTopicOf(storedName),
    ...(isSplit ? [topic] : []),
  ];
}

/**
 * Deletes the pipeline's offsets in that place, and its own topics there unless it still uses the propagator. It can be repeated.
 * @param kept  topics that the configuration names
 */
export async function deleteLeftovers(
  topics: StoredTopics,
  entry: CatalogEntry,
  { place, kept }: { readonly place: Place; readonly kept: ReadonlySet<string> },
): Promise<void> {
  const { storedName } = entry;
  await topics.use(place, (topic) => topic.deleteGroup(storedName));
  if (entry.place === null && place.topic === mergedTopicOf(storedName) && place.propagator === 'kafka')
    await deleteListedOffsets(topics, storedName);
  if (entry.place?.propagator === place.propagator) return;
  const dead = lettersOf(storedName, place);
  // In a topic that stays, the offsets say which dead letters were redriven.
  if (place.letters === null && !kept.has(dead.topic))
    await topics.use(dead, (topic) => topic.deleteGroup(`${storedName}.redrive`));
  for (const name of ownTopicsOf(entry).filter((one) => !kept.has(one))) {
    // First, so that nothing expects the topic once it is gone.
    if (entry.place === null) await topics.znodes.removeTree(`${OWN_TOPICS_PATH}/${name}`);
    await topics.delete({ ...place, topic: name });
  }
}

/** Kafka has a copy of a stream's position, where a new pipeline of this name would start. */
async function deleteListedOffsets(topics: StoredTopics, storedName: string): Promise<void> {
  const { merged } = mergePositionIn(jsonIn((await topics.znodes.read(checkpointPath(storedName)))?.data ?? null));
  for (const { topic } of merged)
    await topics.use({ topic, propagator: 'kafka' }, (input) => input.deleteGroup(storedName));
}
