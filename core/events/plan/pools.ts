/**
 * On Kafka, the processes of an app may have different handlers. Those with the same ones are a pool (E125).
 *
 * Nothing names a pool, and nothing tells a stopped pool from a removed pipeline. So a process leaves the catalog's other entries as
 * they are, unless it evidently takes the place of the processes that ran them.
 */

import { notPipelineOfTopic } from '../results/unknown-pipeline.ts';
import { type CatalogChange, type CatalogEntry, hasName, type Place } from './catalog.ts';

export interface PoolFacts {
  /** The pipelines that live processes run. */
  readonly live: readonly string[];
  /** The pipelines of each configuration in the history. */
  readonly deployed: readonly (readonly string[])[];
  /** For a reload: the pipelines that this process has run until now. */
  readonly own: readonly string[];
}

/** Where a request goes. */
export interface Replier {
  readonly storedName: string;
  readonly topic: string;
}

export function isAmong(entry: CatalogEntry, names: readonly string[]): boolean {
  return names.some((name) => hasName(entry, name));
}

/** Where it reads on Kafka, or did until it was removed. */
export function placeOnKafka({ place, earlier, topic }: CatalogEntry): Place | null {
  const last = place ?? earlier.findLast((one) => one.topic === topic);
  return last?.propagator === 'kafka' ? last : null;
}

/** The entries that a configuration lacks, and that are not missing, because they belong to other pools. */
export function ofOtherPools(changes: readonly CatalogChange[], { live, deployed, own }: PoolFacts): CatalogEntry[] {
  const configured = changes.filter(({ wanted }) => wanted !== null);
  const newTopics = configured.flatMap(({ before, wanted }) =>
    before === null && wanted?.isReader ? wanted.topic : [],
  );
  const newSources = configured.flatMap(({ before, wanted }) =>
    before === null && wanted?.hasGenerator ? wanted.topic : [],
  );
  const related = deployed.filter((names) => configured.some(({ after }) => isAmong(after, names)));
  const isMissing = (entry: CatalogEntry): boolean => {
    // A new name on its topic would repeat its events.
    if (isAmong(entry, own) || newTopics.includes(entry.topic)) return true;
    if (entry.place === null && newSources.includes(entry.topic)) return true;
    if (isAmong(entry, live)) return false;
    const hasAlwaysRunHere = related.length > 0 && related.every((names) => isAmong(entry, names));
    return hasAlwaysRunHere || placeOnKafka(entry) === null;
  };
  return changes.flatMap(({ before, wanted }) =>
    wanted !== null || before === null || isMissing(before) ? [] : before,
  );
}

/** The pipelines on Kafka that get the events for this topic, also if it was renamed with its pipeline (E121). */
export function readersOf(catalog: readonly CatalogEntry[], topic: string): readonly CatalogEntry[] {
  const onKafka = catalog.filter((entry) => placeOnKafka(entry) !== null);
  const present = onKafka.filter((entry) => entry.topic === topic);
  if (present.length > 0) return present;
  return onKafka.filter((entry) => hasName(entry, topic) && hasName(entry, entry.topic));
}

/**
 * Chooses among the readers of a topic.
 * @returns null if it finds none
 * @throws RangeError if none has the wanted name, or the choice is ambiguous
 */
export function replierAmong(readers: readonly CatalogEntry[], wanted: string | undefined): Replier | null {
  const [first] = readers;
  if (first === undefined) return null;
  const current = readers.some(({ place }) => place !== null) ? readers.filter(({ place }) => place !== null) : readers;
  const [found, rival] = wanted === undefined ? current : readers.filter((entry) => hasName(entry, wanted));
  if (found !== undefined && rival === undefined) return found;
  const names = current.map(({ name }) => name).join(', ');
  if (wanted !== undefined) throw notPipelineOfTopic(wanted, first.topic, `${names} do`);
  throw new RangeError(`several pipelines handle topic ${first.topic} (${names}): choose one with the option pipeline`);
}
