/**
 * Compares a configuration with the catalog and with what its pipelines have stored. It changes nothing.
 *
 * Topics are read only for a pipeline that has just left a place, so an ordinary start reads the catalog and nothing else.
 */

import { posix } from 'node:path';
import {
  type CatalogChange,
  type CatalogEntry,
  changeCatalog,
  type EarlierPlace,
  type Leftovers,
  type NameProblem,
  type Place,
  type TopicPlace,
  type WantedPipeline,
} from '../../../../core/events/plan/catalog.ts';
import { fieldOf, isReader, topicsOf } from '../../../../core/events/plan/config-shape.ts';
import { handlerMovesIn, strandedState } from '../../../../core/events/plan/handler-moves.ts';
import { type Mismatch, mismatchesOf, movedRemoved, newPipelinesIn } from '../../../../core/events/plan/mismatches.ts';
import { definedSteps, isMergedStream } from '../../../../core/events/plan/outline.ts';
import { isAmong, ofOtherPools, type PoolFacts } from '../../../../core/events/plan/pools.ts';
import { type Field, flag, number, object, optional, text } from '../../../../core/kit/fields.ts';
import { readMoves } from '../../../events/moves.ts';
import { type Config, plainName } from '../../../pipelines/base/config/pipeline-config.ts';
import { checkpointPath } from '../../../pipelines/event-path/source/checkpoint.ts';
import { type CatalogReader, PLACE, PREFIX, readCatalog, type StoredCatalog } from './catalog-znodes.ts';
import type { PartitionCount } from './partition-counts.ts';

/** For `WantedPipeline`, when another process sends it. */
export const WANTED_PIPELINE: Field<WantedPipeline> = object({
  ...PLACE,
  name: plainName(),
  key: text(),
  formerly: optional(plainName()),
  splitFrom: optional(plainName()),
  isMerged: flag(false),
  isDefined: flag(false),
  hasOperators: flag(false),
  isReader: flag(),
  hasGenerator: flag(false),
  prefix: PREFIX,
  partitions: optional(number()),
});

/** Reads the topics. */
export interface Inspector {
  /** Null if the place cannot be read. */
  leftovers(entry: CatalogEntry, place: Place): Promise<Leftovers | null>;
  /** Whether it has open work or a handler's state there. Null if the place cannot be read. */
  isUnfinished(entry: CatalogEntry, place: Place): Promise<boolean | null>;
  /** Null if the topic does not exist, or cannot be read. */
  partitionsOf(place: TopicPlace): Promise<number | null>;
}

export interface Comparison {
  /** Names that are in use. They are errors, even without `strict`. */
  readonly problems: readonly NameProblem[];
  readonly mismatches: readonly Mismatch[];
  /** For `partitionProblems`. A start does not read them, and a process of an older version sends none. */
  readonly partitionCounts?: readonly PartitionCount[];
}

export interface CatalogComparison extends Comparison {
  readonly catalog: StoredCatalog;
  readonly changes: readonly CatalogChange[];
  /** The entries of other pools and of conversions, which stay as they are. */
  readonly kept: readonly CatalogEntry[];
}

interface Stored {
  readonly znodes: CatalogReader;
  readonly inspector: Inspector;
  /** Absent unless other processes may have other pipelines. */
  readonly poolFacts?: (() => Promise<PoolFacts>) | undefined;
  /** The entries with these names are left to a conversion. */
  readonly converted?: readonly string[];
}

export function wantedBy(config: Config): readonly WantedPipeline[] {
  const { pipelines } = config;
  const topics = topicsOf(config);
  return pipelines.map((pipeline, index) => {
    const { name, topic, formerly = null, splitFrom = null, propagator, handling } = pipeline;
    const dead = handling.deadLetter?.topic;
    const partitions = fieldOf(propagator.options, 'partitions') ?? (propagator.use === 'log' ? 1 : null);
    return {
      name,
      key: `pipelines[${splitFrom === null ? index : pipelines.findIndex((one) => one.name === splitFrom)}]`,
      formerly,
      splitFrom,
      ...(isMergedStream(pipeline) && { isMerged: true }),
      ...(definedSteps(pipeline) !== null && { isDefined: true }),
      ...(definedSteps(pipeline) === null && pipeline.operators.length > 0 && { hasOperators: true }),
      topic,
      propagator: propagator.use,
      letters: dead === undefined ? null : { topic: dead, propagator: (topics.get(dead) ?? propagator).use },
      isReader: isReader(pipeline),
      ...(pipeline.generator !== null && { hasGenerator: true }),
      ...(propagator.use === 'kafka' && { prefix: String(fieldOf(propagator.options, 'prefix') ?? '') }),
      partitions: typeof partitions === 'number' ? partitions : null,
    };
  });
}

export async function compareWithStored(
  wanted: readonly WantedPipeline[],
  { znodes, inspector, poolFacts, converted = [] }: Stored,
): Promise<CatalogComparison> {
  const catalog = await readCatalog(znodes);
  const { changes: all, problems } = changeCatalog(catalog.entries, wanted);
  if (problems.length > 0) return { catalog, changes: [], kept: [], problems, mismatches: [] };
  const missing = all.flatMap(({ before, wanted }) => (wanted === null ? (before ?? []) : []));
  const ofOthers = poolFacts && missing.length > 0 ? ofOtherPools(all, await poolFacts()) : [];
  const kept = missing.filter((entry) => ofOthers.includes(entry) || isAmong(entry, converted));
  const uncounted = all.filter(({ before }) => before === null || !kept.includes(before));
  const moves = await readMoves(znodes);
  const changes: CatalogChange[] = [];
  for (const { before, after, wanted: pipeline } of uncounted) {
    const { storedName, place: now } = after;
    const earlier: EarlierPlace[] = [];
    for (const place of after.earlier) {
      const hasMoved = (topic: string): boolean =>
        now !== null && place.propagator !== now.propagator && moves.get(topic)?.to === now.propagator;
      // While a pipeline was away, more events may have come.
      const isBack = now !== null && before?.place === null && place === after.earlier.at(-1);
      // Only `--all` moves a topic to the log. It leaves nothing, and the configuration may no longer name Kafka.
      const isHome = now?.propagator === 'log' && hasMoved(place.topic);
      const left = isHome ? null : ((isBack ? null : place.left) ?? (await inspector.leftovers(after, place)));
      earlier.push(movedRemoved({ ...place, left }, storedName, hasMoved));
    }
    const isElsewhere = now !== null && before !== null && before.topic !== now.topic;
    const partitions = isElsewhere ? await inspector.partitionsOf(now) : null;
    const known = pipeline === null || partitions === null ? pipeline : { ...pipeline, partitions };
    changes.push({ before, after: { ...after, earlier }, wanted: known });
  }
  // Among pools, a removal beside an addition is no sign of a rename: the first start of each pool looks like that.
  const unfinished = poolFacts ? [] : await unfinishedIn(changes, inspector);
  const checkpointed = await checkpointedIn(changes, znodes);
  const mismatches = [
    ...mismatchesOf(changes, { unfinished, checkpointed }),
    ...(await strandedBy(changes, inspector)),
  ];
  return { catalog, changes, kept, problems, mismatches };
}

async function strandedBy(changes: readonly CatalogChange[], inspector: Inspector): Promise<readonly Mismatch[]> {
  const found: Mismatch[] = [];
  for (const move of handlerMovesIn(changes))
    found.push(...strandedState(move, await inspector.leftovers(move.from, move.place)));
  return found;
}

/** The missing pipelines that have a checkpoint. A generator for each machine or process has several. */
async function checkpointedIn(changes: readonly CatalogChange[], znodes: CatalogReader): Promise<readonly string[]> {
  if (!changes.some(({ before, wanted }) => before === null && wanted?.hasGenerator === true)) return [];
  const names: string[] = [];
  for (const { after } of changes.filter(({ wanted }) => wanted === null)) {
    const { dir, base } = posix.parse(checkpointPath(after.storedName));
    if ((await znodes.children(dir)).some((child) => child.startsWith(base))) names.push(after.name);
  }
  return names;
}

/** It reads whole state topics, so it asks only if a removal could be a rename. */
async function unfinishedIn(changes: readonly CatalogChange[], inspector: Inspector): Promise<readonly string[]> {
  if (newPipelinesIn(changes).length === 0) return [];
  const names: string[] = [];
  for (const { before, after, wanted } of changes) {
    if (wanted !== null || before?.place == null) continue;
    if ((await inspector.isUnfinished(after, before.place)) !== false) names.push(after.name);
  }
  return names;
}
