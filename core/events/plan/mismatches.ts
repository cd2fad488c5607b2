/**
 * Compares a configuration with what is stored, and says what it would repeat or leave behind, each with its fix.
 *
 * In: the changes of the catalog, with the leftovers counted. Out: mismatches, which are warnings, or refusals under `strict`.
 * A configuration that has not set `strict` may also lack a pipeline, unless that looks like a rename.
 */

import { keyOfEntryRecord } from '../entries/stored-entries.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import { isOperatorEntry } from '../operators/state-log.ts';
import { parseKeyRecord } from '../state/key-record.ts';
import { eventTextsIn } from '../state/packs.ts';
import { readStoreEvent } from '../state/record-format.ts';
import { isTaskNote } from '../tasks/task-record.ts';
import { deadLetterTopicOf, stateTopicOf } from '../topics/names.ts';
import type { CatalogChange, CatalogEntry, EarlierPlace, Leftovers, NameProblem, WantedPipeline } from './catalog.ts';
import { mergedTopicOf } from './outline.ts';

/** Events and dead letters are counted up to this number. */
export const COUNTED_MAX = 10_000;
/** Keys, timers and waiting events together are counted up to this number. */
export const STORE_COUNTED_MAX = 100_000;

export interface Mismatch {
  readonly code: 'renamed-pipeline' | 'left-behind' | 'state-by-partition' | 'shared-group';
  /** The pipeline that it is about. */
  readonly pipeline: string;
  /** The setting's full key. */
  readonly key: string;
  /** What is wrong. */
  readonly problem: string;
  readonly fix: string;
  /**
   * @internal Set if the pipeline is missing from the configuration. If it has open work or state, this lists the pipelines that the
   * same change adds. Any of them could be the missing pipeline under a new name.
   */
  readonly successors?: readonly string[];
  /** @internal Events, runs or tasks wait for the pipeline, and not only state. */
  readonly hasWaitingWork?: boolean;
}

const NO_STORE = { keys: 0, timers: 0, waiting: 0 } as const;
export const NOTHING_LEFT: Leftovers = { hasRead: false, partitions: null, unhandled: 0, ...NO_STORE, deadLetters: 0 };

/** The pipelines that have never run here, under any name. */
export function newPipelinesIn(changes: readonly CatalogChange[]): readonly string[] {
  return changes.flatMap(({ before, wanted }) => (before === null && wanted?.isReader === true ? wanted.name : []));
}

/** What is stored of the pipelines that a configuration lacks, as lists of their names. */
interface MissingFacts {
  /** This change removes them, and they have open work or state. */
  readonly unfinished?: readonly string[];
  /** Their generator has a checkpoint. */
  readonly checkpointed?: readonly string[];
}

export function mismatchesOf(
  changes: readonly CatalogChange[],
  { unfinished = [], checkpointed = [] }: MissingFacts = {},
): readonly Mismatch[] {
  const missing = changes.flatMap(({ after, wanted }) => (wanted === null ? after : []));
  return changes.flatMap((change) => {
    const successors = unfinished.includes(change.after.name) ? newPipelinesIn(changes) : [];
    const left = leftBehind(change).map((one) => (change.wanted === null ? { ...one, successors } : one));
    return [...renamed(change, missing, checkpointed), ...splitState(change), ...changedPrefix(change), ...left];
  });
}

export function textOfMismatch({ problem, fix }: Mismatch): string {
  return `${problem}. ${fix}`;
}

interface Strictness {
  readonly strict: boolean;
  readonly mayLackPipelines?: true;
}

/** Splits mismatches into those that stop a start or a reload, and those that only warn. */
export function judge(mismatches: readonly Mismatch[], { strict, mayLackPipelines }: Strictness) {
  const isRefused = ({ successors }: Mismatch): boolean => strict && !(mayLackPipelines && successors?.length === 0);
  const refused = mismatches.filter(isRefused).map((one) => (mayLackPipelines ? asRename(one) : one));
  return { refused, warned: mismatches.filter((one) => !isRefused(one)) };
}

function asRename(mismatch: Mismatch): Mismatch {
  const { pipeline, problem, successors } = mismatch;
  if (successors === undefined) return mismatch;
  const entry = `{ "name": "${successors[0]}", "formerly": "${pipeline}" }`;
  return {
    ...mismatch,
    problem: `${problem}, while the same change adds ${successors.join(', ')}`,
    fix: `If you renamed it, add an entry such as ${entry} to "pipelines". Otherwise deploy the removal and the addition one after the other, or deploy once with "strict": false`,
  };
}

export function refusalOf(mismatch: Mismatch): NameProblem {
  const expected = 'a change that repeats and loses nothing (strict)';
  return { key: mismatch.key, expected, found: `that ${textOfMismatch(mismatch)}` };
}

/** For a pipeline that is about to join a group in which consumers read. */
export function sharedGroup({ after: { name, storedName, topic }, wanted }: CatalogChange): Mismatch {
  const problem = `pipeline ${name} would share group ${storedName} of topic ${topic} with a consumer, and each would get only some events`;
  return {
    code: 'shared-group',
    pipeline: name,
    key: `${wanted?.key}.name`,
    problem,
    fix: 'Give one of them another name',
  };
}

/** For events that have arrived after `events forget`. On Kafka, the count includes the markers of transactions. */
export function unreadTopic(found: { pipeline: string; topic: string; count: number; isOnKafka: boolean }): Mismatch {
  const { pipeline, topic, count, isOnKafka } = found;
  return {
    code: 'left-behind',
    pipeline,
    key: 'pipelines',
    problem: `nothing reads topic ${topic}, which has received ${isOnKafka ? 'up to ' : ''}${count} ${count === 1 ? 'event' : 'events'} since pipeline ${pipeline} was forgotten`,
    fix: 'Stop their sender, and delete the topic or declare it in "topics". If you add the pipeline again, it also repeats the older events',
  };
}

/** For events in a topic that their pipeline does not read. `hasRun`: it has read that topic before. */
export function strayEvents(
  entry: CatalogEntry,
  found: { topic: string; unhandled: number; hasRun: boolean },
): Mismatch {
  const { topic, unhandled, hasRun } = found;
  const discard = hasRun ? `run "threadkeeper events forget ${entry.name}"` : 'delete that topic';
  return {
    code: 'left-behind',
    pipeline: entry.name,
    key: 'pipelines',
    problem: `pipeline ${entry.name} ${hasRun ? 'no longer reads' : 'does not read'} topic ${topic}, which has ${listOf({ unhandled })}`,
    fix: `Send new events to topic ${entry.topic}. To handle the stored ones, set the pipeline's topic to ${topic}. To discard them, ${discard}`,
  };
}

/** A new name would read again what an offset or a checkpoint of the old one has passed. */
function renamed(
  { before, wanted }: CatalogChange,
  missing: readonly CatalogEntry[],
  checkpointed: readonly string[],
): readonly Mismatch[] {
  if (before !== null || wanted === null) return [];
  const { name, topic, key, isReader, hasGenerator = false } = wanted;
  const hasRead = ({ earlier }: CatalogEntry): boolean =>
    earlier.some((one) => one.topic === topic && one.left?.hasRead !== false);
  const hasGenerated = (entry: CatalogEntry): boolean => entry.topic === topic && checkpointed.includes(entry.name);
  const former = missing.filter((entry) => (isReader && hasRead(entry)) || (hasGenerator && hasGenerated(entry)));
  return former.map(({ name: old }) => ({
    code: 'renamed-pipeline',
    pipeline: name,
    key: `${key}.name`,
    problem: `pipeline ${name} is new on topic ${topic}, and does not continue where the missing pipeline ${old} stopped`,
    fix: `If you renamed it, set "formerly": "${old}" before it first runs. Otherwise run "threadkeeper events forget ${old}"`,
  }));
}

/** Under another prefix, all its topics in Kafka are new and empty. */
function changedPrefix({ before, after, wanted }: CatalogChange): readonly Mismatch[] {
  if (wanted === null || before?.prefix == null || after.prefix == null || before.prefix === after.prefix) return [];
  return [
    {
      code: 'left-behind',
      pipeline: after.name,
      key: `${wanted.key}.propagator.options.prefix`,
      problem: `pipeline ${after.name} would begin with empty topics under the prefix "${after.prefix}", and leave its events and state under "${before.prefix}"`,
      fix: 'To keep them, change it back, and use "threadkeeper events move --all" from Kafka and back. To leave them, deploy once with "strict": false',
    },
  ];
}

/** Operators keep state by partition. So do processes that share a pipeline, but the event log has only one. */
function splitState({ before, after, wanted }: CatalogChange): readonly Mismatch[] {
  const { name, topic, place, earlier } = after;
  if (wanted === null || place === null || before?.place?.topic === topic) return [];
  const old = earlier.findLast(({ propagator }) => propagator === place.propagator);
  if (old?.left == null || before?.topic === topic) return [];
  const { keys, operatorKeys = 0, timers, waiting, partitions } = old.left;
  const found = { code: 'state-by-partition', pipeline: name, key: `${wanted.key}.topic` } as const;
  const merged = mergedTopicOf(after.storedName);
  // Its merge continues where it has stopped, and its tables become one.
  if (wanted.isMerged === true && old.topic !== merged) return [];
  if (isUnusedMerge(wanted, old, merged)) return [];
  if ((wanted.isDefined || wanted.hasOperators) && old.topic === merged) {
    const problem = `pipeline ${name} no longer reads all partitions in one process, and would read events of topic ${topic} again`;
    const then = operatorKeys > 0 ? `run "threadkeeper events reprocess ${name}"` : 'accept the repeated results';
    return [{ ...found, problem, fix: `Take the deploy back, or deploy once with "strict": false, and ${then}` }];
  }
  if (keys + timers + waiting === 0 || partitions === null || partitions === wanted.partitions) return [];
  if (place.propagator === 'log' && operatorKeys === 0) return [];
  const risk =
    operatorKeys > 0
      ? 'its operators would not find their state'
      : 'several processes could run a key twice at once, or miss its timers';
  const problem = `pipeline ${name} has ${listOf({ keys, timers, waiting })} from the ${partitions} partitions of topic ${old.topic}. In topic ${topic}, ${risk}`;
  return [{ ...found, problem, fix: `Use a topic with "partitions": ${partitions}` }];
}

/** A blocked stream has handled nothing of its merged topic. If you take that deploy back, its input still has all those events. */
function isUnusedMerge(wanted: WantedPipeline | null, { topic, left }: EarlierPlace, merged: string): boolean {
  return (wanted?.isDefined === true || wanted?.hasOperators === true) && topic === merged && left?.hasRead === false;
}

function leftBehind({ after, wanted }: CatalogChange): readonly Mismatch[] {
  const { name } = after;
  const forget = `run "threadkeeper events forget ${name}"`;
  return inUseRemoved(after).earlier.flatMap((place): Mismatch[] => {
    const { topic, propagator, left } = place;
    const found = { code: 'left-behind', pipeline: name, key: wanted?.key ?? 'pipelines' } as const;
    // Its merge reads that topic now.
    if (wanted?.isMerged === true && wanted.propagator === propagator) return [];
    if (wanted?.propagator === propagator && isUnusedMerge(wanted, place, mergedTopicOf(after.storedName))) return [];
    const isMoved = wanted?.isReader === true && wanted.propagator !== propagator;
    const subject =
      wanted === null
        ? `pipeline ${name} is missing`
        : `pipeline ${name} no longer reads topic ${topic} on ${propagator}`;
    const back = isMoved
      ? 'Change it back and use "threadkeeper events move --all"'
      : wanted === null
        ? `Add it again, set "formerly": "${name}" if you renamed it`
        : 'Change it back until it has finished';
    const isRenamed = wanted?.topic === name && after.formerNames.includes(topic);
    const keep = isRenamed
      ? `. To rename it without a wait, keep the topic: write topic: '${topic}' in its definition`
      : '';
    const fix = `${back}, or ${forget}${keep}`;
    if (left === null)
      return [{ ...found, problem: `${subject}, and what it has left on ${propagator} cannot be read`, fix }];
    // Once a pipeline is removed, nobody expects it to handle its topic.
    const list = listOf(wanted?.isReader === true ? left : { ...left, unhandled: 0 });
    return list === '' ? [] : [{ ...found, problem: `${subject}, and leaves ${list} behind`, fix }];
  });
}

/**
 * The entry without what is not left behind after all. State and dead letters follow a pipeline to another topic of their propagator,
 * so only its last place there has them.
 */
export function inUseRemoved(entry: CatalogEntry): CatalogEntry {
  const earlier = entry.earlier.map((place, index, all) => {
    const isFollowed = [...all.slice(index + 1), entry.place].some((later) => later?.propagator === place.propagator);
    return isFollowed && place.left !== null
      ? { ...place, left: { ...place.left, ...NO_STORE, deadLetters: 0 } }
      : place;
  });
  return { ...entry, earlier };
}

/** The place without the leftovers that `events move` has taken along. @param hasMoved  to the pipeline's present propagator */
export function movedRemoved(
  place: EarlierPlace,
  storedName: string,
  hasMoved: (topic: string) => boolean,
): EarlierPlace {
  const { topic, letters, left } = place;
  if (left === null) return hasMoved(topic) ? { ...place, left: NOTHING_LEFT } : place;
  const moved = {
    ...(hasMoved(topic) ? { unhandled: 0 } : {}),
    ...(hasMoved(stateTopicOf(storedName)) ? NO_STORE : {}),
    ...(hasMoved(letters?.topic ?? deadLetterTopicOf(storedName)) ? { deadLetters: 0 } : {}),
  };
  return { ...place, left: { ...left, ...moved } };
}

const NOUNS = [
  ['unhandled', 'unhandled event', ''],
  ['keys', 'key', ' with state'],
  ['timers', 'timer', ''],
  ['waiting', 'waiting event', ''],
  ['deadLetters', 'dead letter', ''],
] as const;

/** `3 keys with state and 1 timer`; empty if all are 0. */
export function listOf(counts: Partial<Leftovers>): string {
  const parts = NOUNS.flatMap(([key, noun, rest]) => {
    const count = counts[key] ?? 0;
    const isCut = key === 'unhandled' || key === 'deadLetters' ? count >= COUNTED_MAX : isStoreCut(counts);
    return count === 0 ? [] : `${isCut ? 'at least ' : ''}${count} ${noun}${count === 1 ? '' : 's'}${rest}`;
  });
  return parts.length < 2 ? parts.join('') : `${parts.slice(0, -1).join(', ')} and ${parts.at(-1)}`;
}

function isStoreCut({ keys = 0, timers = 0, waiting = 0 }: Partial<Leftovers>): boolean {
  return keys + timers + waiting >= STORE_COUNTED_MAX;
}

type StoreCounts = Required<Pick<Leftovers, 'keys' | 'operatorKeys' | 'timers' | 'waiting'>>;
const OPERATOR_ENTRY: StoreCounts = { ...NO_STORE, keys: 1, operatorKeys: 1 };
const WAITING_EVENT: StoreCounts = { ...NO_STORE, waiting: 1, operatorKeys: 0 };

/**
 * Counts the content of a state topic, in which later events replace earlier ones. To bound memory and time, it stops when the counts
 * reach `STORE_COUNTED_MAX`, although later events may delete some of what it has counted.
 */
export class StoreTally {
  readonly #live = new Map<string | undefined, StoreCounts>();
  readonly #sum = { keys: 0, operatorKeys: 0, timers: 0, waiting: 0 };
  /** The key of each of the first entries, by the entry's record. */
  readonly #entries = new Map<string | undefined, string>();

  /** Behind waiting events alone, operators may have entries, and these decide whether the topic can change. */
  get hasEnough(): boolean {
    return isStoreCut(this.#sum) && this.#sum.keys + this.#sum.timers > 0;
  }

  get counts(): Pick<Leftovers, keyof StoreCounts> {
    const { operatorKeys, ...others } = this.#sum;
    // Most keys with entries have a state too, so this is a lower bound.
    others.keys = Math.max(others.keys, new Set(this.#entries.values()).size);
    return operatorKeys === 0 ? others : { ...others, operatorKeys };
  }

  add(event: CloudEvent): void {
    const record = readStoreEvent(event);
    const key = record && keyOfEntryRecord(record);
    if (event.data === undefined) this.#entries.delete(event.partitionkey);
    else if (key !== null && this.#entries.size < STORE_COUNTED_MAX) this.#entries.set(event.partitionkey, key);
    const counts = countsOf(event);
    if (isStoreCut(this.#sum) && counts !== OPERATOR_ENTRY) return;
    const before = this.#live.get(event.partitionkey);
    for (const name of ['keys', 'operatorKeys', 'timers', 'waiting'] as const)
      this.#sum[name] += (counts?.[name] ?? 0) - (before?.[name] ?? 0);
    if (counts === undefined) this.#live.delete(event.partitionkey);
    else this.#live.set(event.partitionkey, counts);
  }
}

/** Undefined for a tombstone, and for what is not counted. */
function countsOf(event: CloudEvent): StoreCounts | undefined {
  const record = readStoreEvent(event);
  if (event.data === undefined) return undefined;
  // A task's outcome is an event to come.
  if (record?.type === 'note') return isTaskNote(record.name) ? WAITING_EVENT : undefined;
  // A propagator may keep records of its own there.
  if (record === null) return isOperatorEntry(event) ? OPERATOR_ENTRY : undefined;
  if (record.type !== 'key') return { ...WAITING_EVENT, waiting: eventTextsIn(record.text).length };
  const { state, timers, labels } = parseKeyRecord(record.text);
  if (state === undefined && timers.length === 0 && labels === undefined) return undefined;
  return {
    keys: Number(state !== undefined || labels !== undefined),
    operatorKeys: 0,
    timers: timers.length,
    waiting: 0,
  };
}
