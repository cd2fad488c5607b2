/** The pipelines that the configuration lacks, and where their work waits: removed ones, and those that only a web process knows. */

import { stateTopicOf } from '../../../../core/events/operators/state-log.ts';
import type { Place, TopicPlace } from '../../../../core/events/plan/catalog.ts';
import { deadLetterTopicOf } from '../../../../core/events/topics/names.ts';
import { readMoves } from '../../../events/move/stored-moves.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { listAwaited } from './awaited-topics.ts';
import { readCatalog } from './catalog-znodes.ts';

export interface AbsentPipeline {
  readonly name: string;
  readonly storedName: string;
  readonly place: Place;
  readonly hasRun: boolean;
}

/** @returns also the awaited topics that a pipeline has read since */
export async function findAbsent(
  znodes: EventZnodes,
): Promise<{ readonly absent: readonly AbsentPipeline[]; readonly arrived: readonly string[] }> {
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
    if (places.some((place) => place.topic === topic && sideOf(place) === propagator)) arrived.push(topic);
    else absent.push({ name, storedName: name, place: { topic, propagator, letters: null }, hasRun: false });
  }
  return { absent, arrived };
}

/** The event log can list its topics, but Kafka also has those of other programs. Some of these may not exist. */
export async function absentTopicsOnKafka(znodes: EventZnodes): Promise<readonly string[]> {
  const { absent } = await findAbsent(znodes);
  return absent
    .filter(({ place }) => place.propagator === 'kafka')
    .flatMap(({ storedName, place, hasRun }) =>
      hasRun ? [place.topic, stateTopicOf(storedName), deadLetterTopicOf(storedName)] : [place.topic],
    );
}
