/**
 * Where work waits without a reader: for removed pipelines, for those of a stopped pool, for those that only a web process knows, and in
 * topics that their pipeline has left.
 */

import { type CatalogEntry, hasName, type Place, type TopicPlace } from '../../../../core/events/plan/catalog.ts';
import { abandonedTopics, type FormerTopic } from '../../../../core/events/plan/former-topics.ts';
import { FORGOTTEN_PATH, forgottenIn } from '../../../../core/events/task-requests/forgotten.ts';
import { deadLetterTopicOf, stateTopicOf } from '../../../../core/events/topics/names.ts';
import { readMoves } from '../../../events/moves.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { readLiveProcesses } from '../health/process-facts.ts';
import { listAwaited } from './awaited-topics.ts';
import { readCatalog } from './catalog-znodes.ts';

export interface AbsentPipeline {
  readonly name: string;
  readonly storedName: string;
  readonly place: Place;
  /** Whether it has ever read in this place. */
  readonly hasRun: boolean;
  /** No deploy has removed it, but the last process of its pool has left. */
  readonly isStopped?: boolean;
  /** Its entry, if it runs and reads another topic. */
  readonly elsewhere?: CatalogEntry | undefined;
}

interface Absences {
  readonly entries: readonly CatalogEntry[];
  readonly absent: readonly AbsentPipeline[];
  /** The pipelines that run, once for each topic that they have left. */
  readonly departed: readonly AbsentPipeline[];
  /** The awaited topics that a pipeline has read since. */
  readonly arrived: readonly string[];
}

export async function findAbsent(znodes: EventZnodes): Promise<Absences> {
  const [{ entries }, awaited, moves] = await Promise.all([
    readCatalog(znodes),
    listAwaited(znodes),
    readMoves(znodes),
  ]);
  // The stored places are from before any `events move` that has taken the topics along.
  const sideOf = ({ topic, propagator }: TopicPlace): string => {
    const move = moves.get(topic);
    return move?.step === 'moved' ? move.to : propagator;
  };
  const absent = entries.flatMap(({ name, storedName, topic, place, earlier }): AbsentPipeline[] => {
    const last = earlier.findLast((one) => one.topic === topic);
    if (place !== null || last === undefined) return [];
    return [{ name, storedName, place: { ...last, propagator: sideOf(last) }, hasRun: true }];
  });
  const places = entries.flatMap(({ place, earlier }) => [place ?? [], earlier].flat());
  const arrived: string[] = [];
  for (const one of awaited) {
    const { pipeline: name, topic } = one;
    const propagator = sideOf(one);
    const elsewhere = entries.find((entry) => hasName(entry, name) && entry.place !== null && entry.topic !== topic);
    if (places.some((place) => place.topic === topic && sideOf(place) === propagator)) arrived.push(topic);
    else absent.push({ name, storedName: name, place: { topic, propagator, letters: null }, hasRun: false, elsewhere });
  }
  const departed = (await findAbandoned(znodes, entries)).map(({ entry, place }) => ({
    name: entry.name,
    storedName: entry.storedName,
    place: { ...place, propagator: sideOf(place) },
    hasRun: true,
    elsewhere: entry,
  }));
  return { entries, absent, departed, arrived };
}

/** The pipelines that the processes on an external ensemble run. */
export async function livePipelines(znodes: EventZnodes): Promise<readonly string[]> {
  return (await readLiveProcesses(znodes)).flatMap(({ pipelines = [] }) => pipelines);
}

/** The pipelines on Kafka that the app has, apart from these. */
export function stoppedBeside(running: readonly string[], entries: readonly CatalogEntry[]): readonly AbsentPipeline[] {
  return entries.flatMap((entry) => {
    const { name, storedName, place } = entry;
    if (place?.propagator !== 'kafka' || running.some((one) => hasName(entry, one))) return [];
    return { name, storedName, place, hasRun: true, isStopped: true };
  });
}

async function findAbandoned(znodes: EventZnodes, entries: readonly CatalogEntry[]): Promise<readonly FormerTopic[]> {
  if (entries.every(({ earlier }) => earlier.length === 0)) return [];
  const stored = await znodes.read(FORGOTTEN_PATH);
  return abandonedTopics(entries, forgottenIn(Buffer.from(stored?.data ?? []).toString()));
}

/**
 * The event log can list its topics, but Kafka also has those of other programs. Some of these may not exist.
 * @param own  this process's pipelines, if the app may have other pools
 */
export async function absentTopicsOnKafka(znodes: EventZnodes, own?: readonly string[]): Promise<readonly string[]> {
  const { entries, absent } = await findAbsent(znodes);
  const stopped = own === undefined ? [] : stoppedBeside([...own, ...(await livePipelines(znodes))], entries);
  return topicsOnKafka([...absent, ...stopped]);
}

/** The topics on Kafka of the app's pipelines, apart from those of these pipelines. */
export async function topicsBeside(pipelines: readonly string[], znodes: EventZnodes): Promise<readonly string[]> {
  return topicsOnKafka(stoppedBeside(pipelines, (await readCatalog(znodes)).entries));
}

function topicsOnKafka(pipelines: readonly AbsentPipeline[]): readonly string[] {
  return pipelines
    .filter(({ place }) => place.propagator === 'kafka')
    .flatMap(({ storedName, place, hasRun }) =>
      hasRun ? [place.topic, stateTopicOf(storedName), deadLetterTopicOf(storedName)] : [place.topic],
    );
}
