/** What an erase is asked, which pipelines and topics that covers, and what it reports. */

import { stateTopicOf } from '../operators/state-log.ts';
import { handlerPipelineOf, isReader } from '../plan/config-shape.ts';
import { deadLetterTopicOf } from '../results/dead-letter.ts';
import { replyTopicOf } from '../topics/names.ts';
import type { TopicContent } from './erased-records.ts';

export const ERASE_KEYS_MAX = 100_000;

/** Selects where `erase` removes a key. */
export interface EraseOptions {
  /** The pipelines to erase the keys from, each with the topic that it reads. Default: all. */
  readonly pipelines?: readonly string[] | undefined;
  /** Other topics to erase the keys from. Default: none. */
  readonly topics?: readonly string[] | undefined;
  /** Only reports what it would erase. Default false. */
  readonly dryRun?: boolean | undefined;
}

/** What `erase` has removed, and what it could not. */
export interface EraseResult {
  /** The pipelines that it covers. */
  readonly pipelines: readonly string[];
  /** The local topics that it covers, and how many records the keys had in each. */
  readonly topics: readonly { readonly topic: string; readonly records: number }[];
  /** The keys that have no record in any of `topics`, perhaps because of a typo. Absent if there are none, or no topics. */
  readonly notFound?: readonly string[];
  /** Where data of the keys may remain. */
  readonly left: readonly NotErased[];
}

/** A place that may still have data of an erased key. */
export interface NotErased {
  readonly kind: 'copies' | 'topics' | 'pipeline' | 'external' | 'process' | 'operator' | 'replies' | 'file';
  readonly detail: string;
}

/** The parts of a pipeline's configuration that say where it keeps data. */
export type ErasablePipeline = Parameters<typeof isReader>[0] & {
  readonly name: string;
  readonly storedName: string;
  readonly formerNames: readonly string[];
  readonly topic: string;
  readonly to: string | null;
  readonly handling: { readonly deadLetter: { readonly topic: string } | null };
};

/** @returns the keys without duplicates @throws TypeError, RangeError */
export function checkKeys(given: string | readonly string[]): readonly string[] {
  const keys: readonly unknown[] = Array.isArray(given) ? given : [given];
  if (!keys.every((key): key is string => typeof key === 'string' && key !== ''))
    throw new TypeError('expected a key or a list of keys, each a non-empty string');
  if (keys.length > ERASE_KEYS_MAX)
    throw new RangeError(`one erase takes up to ${ERASE_KEYS_MAX} keys, not ${keys.length}: split the list`);
  return [...new Set(keys)];
}

/** The named pipelines, with the handlers that `order: 'key'` has split off from them. */
export function withSplitHandlers<Pipeline extends ErasablePipeline>(
  all: readonly Pipeline[],
  named: readonly Pipeline[],
): readonly Pipeline[] {
  const between = named.flatMap(({ storedName, to }) => (to === handlerPipelineOf(storedName) ? to : []));
  return all.filter((pipeline) => named.includes(pipeline) || between.includes(pipeline.topic));
}

/** The topics to erase from, whether they exist or not, and what each holds. */
export function topicsToErase(
  pipelines: readonly ErasablePipeline[],
  others: readonly string[],
): ReadonlyMap<string, TopicContent> {
  const topics = new Map<string, TopicContent>();
  const names = pipelines.flatMap(({ name, formerNames }) => [name, ...formerNames]);
  const letters: TopicContent = { type: 'letters', pipelines: names };
  for (const { storedName, handling } of pipelines) {
    topics.set(deadLetterTopicOf(storedName), letters);
    if (handling.deadLetter !== null) topics.set(handling.deadLetter.topic, letters);
    topics.set(replyTopicOf(storedName), { type: 'events' });
  }
  for (const topic of [...pipelines.filter(isReader).map(({ topic }) => topic), ...others])
    topics.set(topic, { type: 'events' });
  for (const { storedName } of pipelines) topics.set(stateTopicOf(storedName), { type: 'state', entries: [] });
  return topics;
}
