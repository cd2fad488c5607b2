/**
 * The topics that a pipeline has left, and what becomes of events that are still addressed to them (E121).
 *
 * A job's topic has the job's name, so a rename changes both. Processes with the old name, and parents that have stored the address of a child,
 * still use the old topic. Their events go to the new one. Events that reach any topic which a pipeline has left are reported.
 */

import type { ForgottenReplier } from '../task-requests/forgotten.ts';
import { type CatalogEntry, type EarlierPlace, hasName } from './catalog.ts';
import { type FlowShape, type PipelineShape, topicsOf } from './config-shape.ts';
import { mergedTopicOf } from './outline.ts';

export interface FormerTopic {
  readonly entry: CatalogEntry;
  readonly place: EarlierPlace;
}

interface NamedFlow extends FlowShape {
  readonly pipelines: readonly (PipelineShape & { readonly formerly: string | null })[];
}

/** The topics that were renamed with their pipeline, that have no other use, and whose successor this process can write to. */
export function renamedTopics(catalog: readonly CatalogEntry[], flow: NamedFlow): readonly FormerTopic[] {
  const configured = configuredTopics(catalog, flow);
  return formerTopicsIn(catalog).filter(({ entry, place: { topic } }) => {
    const followsName = hasName(entry, topic) && hasName(entry, entry.topic);
    const isInUse = configured.has(topic) || catalog.some((other) => other.topic === topic);
    const isInLog = (entry.place ?? entry.earlier.at(-1))?.propagator === 'log';
    return followsName && !isInUse && (isInLog || configured.has(entry.topic));
  });
}

/** The topics in which an event has missed its pipeline, unless a consumer reads them. */
export function abandonedTopics(
  catalog: readonly CatalogEntry[],
  forgotten: readonly ForgottenReplier[],
): readonly FormerTopic[] {
  return formerTopicsIn(catalog).filter(({ entry, place: { topic, left } }) => {
    const wasForgotten = forgotten.some((one) => one.pipeline === entry.storedName && one.topic === topic);
    // Without its offsets, every old event would count.
    if (entry.place === null || (wasForgotten && left?.hasRead !== true)) return false;
    const merged = mergedTopicOf(entry.storedName);
    // A stream that has begun to merge still reads its input.
    if (entry.place.topic === merged) return false;
    // If that deploy was held and taken back, it has left only copies of its input.
    if (topic === merged && left?.hasRead === false) return false;
    return isOldAddress(entry, topic) || !catalog.some((other) => other.place?.topic === topic);
  });
}

/** Events in a topic with a pipeline's former name are meant for that pipeline, even if others read them too. */
export function isOldAddress({ formerNames }: CatalogEntry, topic: string): boolean {
  return formerNames.includes(topic);
}

/** A web process that is not deployed yet still has a pipeline under its old name. That pipeline's topic does not count. */
function configuredTopics(catalog: readonly CatalogEntry[], flow: NamedFlow): ReadonlySet<string> {
  const topics = new Set(topicsOf(flow).keys());
  for (const { name, formerly, topic } of flow.pipelines) {
    const renamed = catalog.find(({ formerNames }) => formerNames.includes(name));
    // With the present name as `formerly`, it is about to be renamed back.
    if (renamed !== undefined && renamed.name !== formerly) topics.delete(topic);
  }
  return topics;
}

function formerTopicsIn(catalog: readonly CatalogEntry[]): readonly FormerTopic[] {
  return catalog.flatMap((entry) => {
    // A topic that has moved is listed once for each propagator.
    const latest = new Map(entry.earlier.map((place) => [place.topic, place]));
    latest.delete(entry.topic);
    return Array.from(latest.values(), (place) => ({ entry, place }));
  });
}
