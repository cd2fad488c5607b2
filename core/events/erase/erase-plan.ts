/** What an erase is asked, which pipelines and topics that covers, and what it reports. */

import { checkOptionNames } from '../../kit/option-names.ts';
import { isRecord } from '../envelope/envelope.ts';
import type { SelectedKeys } from '../envelope/key-selection.ts';
import { handlerPipelineOf, inputsOf, isReader } from '../plan/config-shape.ts';
import { deadLetterTopicOf, replyTopicOf, stateTopicOf } from '../topics/names.ts';
import { ERASE_KEYS_MAX, type TopicContent } from './erased-records.ts';

/** What `erase` removes: a key, a list of keys, or all keys that begin with a prefix. */
export type KeysToErase = string | readonly string[] | { readonly prefix: string };

/**
 * Selects where `erase` removes a key.
 *
 * Other keys' events keep flowing during an erase. An event of the key that you publish meanwhile may be erased too. An erase by
 * prefix includes keys that are created meanwhile. If you erase only a parent's key, its open children are cancelled. Up to
 * 100,000 keys cost one rewrite of each file. With `connect`, all processes erase, and you must repeat an erase that a crash has
 * interrupted. The dead letter of a result has the result's key.
 */
export interface EraseOptions {
  /** The pipelines to erase the keys from, each with the topic that it reads. Default: all. */
  readonly pipelines?: readonly string[] | undefined;
  /**
   * Other topics to erase the keys from. Default: the local topics that those pipelines write under the key of their input, and
   * without `pipelines` also the topics that SQL tables read. If one of the pipelines' outputs may have other keys, the
   * erase rejects until you set this. Without `pipelines`, it also does if data would stay in another local topic,
   * in state under other keys, or in an operator without `keyOfEntry`.
   */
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
  /** The keys that have no record in any of `topics`, perhaps because of a typo. Absent if every key has a record, or `topics` is empty. */
  readonly notFound?: readonly string[];
  /** For a prefix: how many keys have state, or records in `topics`, counted up to 100,000, and 20 of them. */
  readonly found?: { readonly count: number; readonly examples: readonly string[] };
  /** Where data of the keys may remain. */
  readonly left: readonly NotErased[];
}

/** A place that may still have data of an erased key. */
export interface NotErased {
  /**
   * - `copies`: backups, znodes, log lines, an earlier `storeDir`, what handlers have copied, and the key's name in the timelines
   *   of keys that emitted to it. Always listed.
   * - `topics`: topics that the erase did not cover.
   * - `pipeline`: a pipeline that it did not cover, or one that has stored the key's data under other keys.
   * - `external`: records on Apache Kafka, until compaction or retention removes them.
   * - `process`: the `storeDir` of a process that left during the erase. The same holds, unlisted, for one that was not running.
   * - `replies`: replies that have no key, for an hour.
   * - `operator`: the state of a removed operator, or of yours without `keyOfEntry`.
   * - `file`: a damaged segment, a file that recovery has set aside, or the links of a running backup.
   */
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
export function checkKeys(given: KeysToErase): SelectedKeys {
  if (isRecord(given)) checkOptionNames('the selection of erase', given, ['prefix']);
  if (isRecord(given) && 'prefix' in given) return { keys: [], prefix: checkPrefix(given) };
  const keys: readonly unknown[] = Array.isArray(given) ? given : [given];
  if (!keys.every((key): key is string => typeof key === 'string' && key !== ''))
    throw new TypeError('expected a key or a list of keys, each a non-empty string, or { prefix }');
  if (keys.length > ERASE_KEYS_MAX)
    throw new RangeError(`one erase takes up to ${ERASE_KEYS_MAX} keys, not ${keys.length}: split the list`);
  return { keys: [...new Set(keys)] };
}

function checkPrefix({ prefix, ...others }: { readonly prefix: unknown }): string {
  const [other] = Object.keys(others);
  // A misplaced `dryRun` must not erase anything.
  if (other !== undefined)
    throw new TypeError(`expected only prefix, found ${other}: options go in the second argument`);
  if (typeof prefix !== 'string' || /\p{Surrogate}/u.test(prefix))
    throw new TypeError('expected a string of whole characters as prefix, such as "acme/"');
  if (prefix === '') throw new RangeError('an empty prefix would erase every key: give one such as "acme/"');
  return prefix;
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
  const merged = pipelines.flatMap((one) => (inputsOf(one).length > 0 ? [one.topic, ...inputsOf(one)] : []));
  for (const topic of [...pipelines.filter(isReader).map(({ topic }) => topic), ...merged, ...others])
    topics.set(topic, { type: 'events' });
  for (const { storedName } of pipelines) topics.set(stateTopicOf(storedName), { type: 'state', entries: [] });
  return topics;
}

export function* batchesOfKeys(keys: Iterable<string>, bytesMax: number): Generator<readonly string[]> {
  let batch: string[] = [];
  let bytes = 0;
  for (const key of keys) {
    bytes += Buffer.byteLength(JSON.stringify(key)) + 1;
    if (batch.push(key) < ERASE_KEYS_MAX && bytes < bytesMax) continue;
    yield batch;
    [batch, bytes] = [[], 0];
  }
  if (batch.length > 0) yield batch;
}

export function joinResults(a: EraseResult, b: EraseResult): EraseResult {
  const counts = new Map<string, number>();
  for (const { topic, records } of [...a.topics, ...b.topics]) counts.set(topic, (counts.get(topic) ?? 0) + records);
  const notFound = [...(a.notFound ?? []), ...(b.notFound ?? [])];
  return {
    pipelines: [...new Set([...a.pipelines, ...b.pipelines])],
    topics: [...counts].map(([topic, records]) => ({ topic, records })),
    left: [...new Map([...a.left, ...b.left].map((one) => [one.detail, one])).values()],
    ...(notFound.length > 0 && { notFound }),
  };
}

/** The partitions of a pipeline that one process has had from the start of an erase to its end. */
export interface PartitionShare {
  /** The stored name. */
  readonly pipeline: string;
  /** Of the whole topic, as far as that process knows. */
  readonly count: number;
  readonly partitions: readonly number[];
}

/** A sentence for each pipeline with partitions that are in no share. */
export function uncoveredIn(shares: readonly PartitionShare[]): readonly string[] {
  return [...new Set(shares.map(({ pipeline }) => pipeline))].flatMap((name) => {
    const same = shares.filter(({ pipeline }) => pipeline === name);
    const covered = new Set(same.flatMap(({ partitions }) => partitions));
    const length = Math.max(...same.map(({ count }) => count));
    const missing = Array.from({ length }, (_, partition) => partition).filter((one) => !covered.has(one));
    return missing.length === 0 ? [] : `no process has kept partition ${missing.join(', ')} of pipeline ${name}`;
  });
}
