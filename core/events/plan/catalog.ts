/**
 * The catalog: every pipeline that has run and was not forgotten, with its names and the places where it has read.
 *
 * A pipeline's first name is its stored name for good: its group, its own topics and its znodes have it. A rename only adds a name
 * to one entry. So nothing is copied, and a crash cannot leave half of it. No two entries share a name.
 */

import { deadLetterTopicOf } from '../topics/names.ts';
import { handlerPipelineOf } from './config-shape.ts';
import { mergedTopicOf } from './outline.ts';

/** Its children are the entries, by stored name. */
export const CATALOG_PATH = '/threadkeeper/catalog';

export interface TopicPlace {
  readonly topic: string;
  readonly propagator: string;
}

/** A durable topic that a pipeline reads. Its state is with the same propagator. */
export interface Place extends TopicPlace {
  /** The configured topic for dead letters; null: its own. */
  readonly letters: TopicPlace | null;
}

/** What a pipeline has in a place where it no longer reads. */
export interface Leftovers {
  /** Whether its group has committed an offset. */
  readonly hasRead: boolean;
  /** Of the topic; null if that does not exist. */
  readonly partitions: number | null;
  readonly unhandled: number;
  /** Keys with state, of the handler or of operators. */
  readonly keys: number;
  /** Of `keys`: the entries of operators, which belong to a partition. May be absent instead of 0. */
  readonly operatorKeys?: number;
  readonly timers: number;
  readonly waiting: number;
  readonly deadLetters: number;
}

export interface EarlierPlace extends Place {
  /** Counted once, when the pipeline left. Null: not yet, or the place could not be read. */
  readonly left: Leftovers | null;
}

export interface CatalogEntry {
  readonly storedName: string;
  /** Its latest name. */
  readonly name: string;
  /** All others that it has had. */
  readonly formerNames: readonly string[];
  /** Its latest topic, even if that is in memory or it does not read it. */
  readonly topic: string;
  /** Null: it is removed, or reads nothing durable. */
  readonly place: Place | null;
  readonly earlier: readonly EarlierPlace[];
  /** Of its names in Kafka. Null or absent: it is not on Kafka, or the entry does not say. */
  readonly prefix?: string | null;
}

/** What the catalog needs to know of a configured pipeline. It is JSON, and has no secrets. */
export interface WantedPipeline extends Place {
  readonly name: string;
  /** Where the configuration has it: `pipelines[0]`. */
  readonly key: string;
  readonly formerly: string | null;
  readonly splitFrom: string | null;
  /** Its topic is the merged one of a stream, and so keeps the stored name. */
  readonly isMerged?: boolean | undefined;
  /** It is from `definePipeline`. */
  readonly isDefined?: boolean | undefined;
  /** It has the operators of an rc file, which may merge too. */
  readonly hasOperators?: boolean | undefined;
  readonly isReader: boolean;
  readonly hasGenerator?: boolean | undefined;
  /** Of its names in Kafka. */
  readonly prefix?: string | null;
  /** Of its topic, if that has to be created. Null: the broker decides. */
  readonly partitions: number | null;
}

export interface NameProblem {
  readonly key: string;
  readonly expected: string;
  readonly found: string;
}

/** A pipeline in the catalog, as it is now and as the configuration would make it. */
export interface CatalogChange {
  readonly before: CatalogEntry | null;
  readonly after: CatalogEntry;
  /** Null: the configuration does not have it. */
  readonly wanted: WantedPipeline | null;
}

export function hasName({ name, formerNames }: CatalogEntry, wanted: string): boolean {
  return name === wanted || formerNames.includes(wanted);
}

/** The propagators whose content we can read without running a pipeline. */
export function isInspectable({ propagator }: TopicPlace): boolean {
  return propagator === 'log' || propagator === 'kafka';
}

/**
 * Finds each pipeline's entry. The changes mean nothing if there are problems.
 * @param wanted  split handlers after the pipelines that feed them
 */
export function changeCatalog(
  catalog: readonly CatalogEntry[],
  wanted: readonly WantedPipeline[],
): { readonly changes: readonly CatalogChange[]; readonly problems: readonly NameProblem[] } {
  const byName = new Map(catalog.flatMap((entry) => [entry.name, ...entry.formerNames].map((name) => [name, entry])));
  const written = new Set(wanted.flatMap(({ name, formerly }) => [name, formerly ?? name]));
  const changes = new Map<string, CatalogChange>();
  const storedNames = new Map<string, string>();
  const problems: NameProblem[] = [];
  for (const pipeline of wanted) {
    const { name, formerly, splitFrom, key } = pipeline;
    const [own, former] = [byName.get(name), byName.get(formerly ?? name)];
    const parent = splitFrom === null ? undefined : storedNames.get(splitFrom);
    // An unknown `formerly` counts too: the data may be older than the catalog, and every installation gets the same stored names.
    const storedName =
      parent === undefined ? ((own ?? former)?.storedName ?? formerly ?? name) : handlerPipelineOf(parent);
    const rival = changes.get(storedName)?.wanted?.name;
    const problem =
      (parent === undefined ? nameProblem(pipeline, { own, former, written }) : null) ??
      (rival === undefined ? null : sharedEntry(pipeline, rival));
    if (problem !== null) problems.push(problem);
    storedNames.set(name, storedName);
    const before = byName.get(storedName) ?? null;
    const input = pipeline.isMerged === true ? { ...pipeline, topic: mergedTopicOf(storedName) } : pipeline;
    const here = parent === undefined ? input : { ...pipeline, topic: storedName };
    if (problem === null) changes.set(storedName, { before, after: entryOf(here, storedName, before), wanted: here });
    const letters = deadLetterTopicOf(name);
    if (storedName !== name && wanted.some(({ topic }) => topic === letters) && pipeline.letters === null) {
      const expected = `the topic ${deadLetterTopicOf(storedName)}, which keeps its name and has the dead letters of ${name}`;
      problems.push({ key, expected, found: `a pipeline on topic ${letters}` });
    }
  }
  const missing = catalog.filter(({ storedName }) => !changes.has(storedName));
  const removals = missing.map((before) => ({ before, after: { ...before, ...leaving(before, null) }, wanted: null }));
  return { changes: [...changes.values(), ...removals], problems };
}

interface NameFacts {
  /** The entries that have its name, and the one in `formerly`. */
  readonly own: CatalogEntry | undefined;
  readonly former: CatalogEntry | undefined;
  /** All names in the configuration. */
  readonly written: ReadonlySet<string>;
}

function nameProblem({ name, formerly, topic, key }: WantedPipeline, facts: NameFacts): NameProblem | null {
  const { own, former, written } = facts;
  if (own === undefined) return null;
  if (former !== undefined && former !== own) {
    const fix = `remove formerly, or stop the process and run "threadkeeper events forget ${name}"`;
    const expected = `nothing, because pipeline ${name} has already run, apart from ${formerly} (${fix})`;
    return { key: `${key}.formerly`, expected, found: JSON.stringify(formerly) };
  }
  // A rollback renames it back without saying so.
  const isBack = formerly === null ? own.topic === topic && !written.has(own.name) : former === own;
  if (own.name === name || isBack) return null;
  const expected = `another name, because pipeline ${own.name} was called ${name} and keeps that name (to rename it back, set "formerly": "${own.name}")`;
  return { key: `${key}.name`, expected, found: JSON.stringify(name) };
}

function sharedEntry({ name, formerly, key }: WantedPipeline, rival: string): NameProblem {
  const [part, found] = formerly === null ? ['name', name] : ['formerly', formerly];
  return {
    key: `${key}.${part}`,
    expected: `a name that pipeline ${rival} has never had`,
    found: JSON.stringify(found),
  };
}

function entryOf(wanted: WantedPipeline, storedName: string, before: CatalogEntry | null): CatalogEntry {
  const { name, topic, propagator, letters, isReader, prefix = null } = wanted;
  const names = new Set([storedName, ...(before === null ? [] : [...before.formerNames, before.name])]);
  names.delete(name);
  const place = isReader && isInspectable(wanted) ? { topic, propagator, letters } : null;
  return {
    storedName,
    name,
    formerNames: [...names],
    topic,
    ...leaving(before, place),
    ...(prefix !== null && { prefix }),
  };
}

function leaving(before: CatalogEntry | null, place: Place | null): Pick<CatalogEntry, 'place' | 'earlier'> {
  const all = [...(before?.earlier ?? []), ...(before?.place == null ? [] : [{ ...before.place, left: null }])];
  const earlier = all.filter(({ topic, propagator }) => topic !== place?.topic || propagator !== place.propagator);
  return { place, earlier };
}
