/**
 * Lets a stream continue through a deploy that changes whether it merges its inputs (E795).
 *
 *     it begins to merge       its tables become one, as in a growth to one partition. If they cannot, the deploy is refused
 *     it no longer needs to    its configuration gets the merge back, until a reprocess separates the partitions
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { CatalogChange, CatalogEntry, NameProblem, TopicPlace } from '../../../../core/events/plan/catalog.ts';
import { hasName } from '../../../../core/events/plan/catalog.ts';
import { definedSteps, mergedTopicOf } from '../../../../core/events/plan/outline.ts';
import { stateTopicOf } from '../../../../core/events/topics/names.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import { needsMerge, withMergedOperators, withOnePartition } from '../../../pipelines/base/config/merged-operators.ts';
import type { Config, PipelineConfig } from '../../../pipelines/base/config/pipeline-config.ts';
import { checkpointPath } from '../../../pipelines/event-path/source/checkpoint.ts';
import { type Placement, placementPath } from '../../../streams/growth/placement.ts';
import { type ProcessFacts, readSurvivors } from '../health/process-facts.ts';
import { readCatalog } from './catalog-znodes.ts';
import { readPartitionCounts } from './partition-counts.ts';

const JOIN = 'merge';

/** A stream that begins to merge, and has state. */
export interface Join {
  readonly change: CatalogChange;
  readonly propagator: string;
  /** How many tables it has had. */
  readonly from: number;
}

/** Gives each stream that has merged so far its merge again. */
export async function withFormerMerges(config: Config, entries: readonly CatalogEntry[], znodes: EventZnodes) {
  let result = config;
  for (const pipeline of config.pipelines) {
    const entry = entries.find((one) => hasName(one, pipeline.name) || hasName(one, pipeline.formerly ?? ''));
    // The merge takes the place of a generator.
    const isSeparate = pipeline.operators.length > 0 && pipeline.generator === null;
    if (isSeparate && entry !== undefined && (await hasMerged(entry, znodes)))
      result = merging(result, pipeline, entry);
  }
  return result;
}

/** For operators on a `log` topic that has more partitions than the configuration says. */
export async function withNeededMerges(config: Config, znodes: EventZnodes): Promise<Config> {
  const gathering = config.pipelines.filter((one) => one.propagator.use === 'log' && needsMerge(one, 2));
  const counts = gathering.length === 0 ? [] : await readPartitionCounts(znodes);
  return gathering
    .filter((one) => counts.some(({ topic, partitions }) => topic === one.topic && partitions > 1))
    .reduce((result, pipeline) => withMergedOperators(result, pipeline), config);
}

/** False also for a merge that has never begun, such as one that was held. */
export async function hasMerged({ storedName, topic }: CatalogEntry, znodes: EventZnodes): Promise<boolean> {
  if (topic !== mergedTopicOf(storedName)) return false;
  const { growth, moved } = await placementOf(storedName, znodes);
  const { count } = propertiesOf(jsonIn((await znodes.read(checkpointPath(storedName)))?.data ?? null));
  return growth?.id === JOIN || moved?.id === JOIN || (typeof count === 'number' && count > 0);
}

function merging(config: Config, pipeline: PipelineConfig, { place, earlier }: CatalogEntry): Config {
  if (definedSteps(pipeline) === null) {
    const isSamePlace = pipeline.propagator.use === (place ?? earlier.at(-1))?.propagator;
    return isSamePlace ? withMergedOperators(config, pipeline) : config;
  }
  const topic = mergedTopicOf(pipeline.name);
  const known = [
    config.topics[topic]?.propagator,
    config.propagator ?? { use: 'log', options: undefined },
    pipeline.propagator,
  ];
  const base = known.find((one) => one?.use === (place ?? earlier.at(-1))?.propagator);
  const [steps] = pipeline.operators;
  // The comparison then says what the change would leave behind.
  if (base === undefined || steps === undefined) return config;
  const propagator = withOnePartition(base);
  const merged = { ...pipeline, topic, propagator, generator: { ...steps, options: undefined } };
  return {
    ...config,
    topics: { ...config.topics, [topic]: { key: `topics.${topic}.propagator`, propagator } },
    pipelines: config.pipelines.map((one) => (one === pipeline ? merged : one)),
  };
}

export function joinsIn(changes: readonly CatalogChange[]): readonly Join[] {
  return changes.flatMap((change) => {
    const { before, after, wanted } = change;
    if (wanted?.isMerged !== true || before === null || before.topic === after.topic) return [];
    const { propagator } = wanted;
    const left = after.earlier.findLast((place) => place.propagator === propagator)?.left;
    // A tick records the list of steps even without events, and only a join makes that list say that it merges.
    return left?.operatorKeys || left?.hasRead === false ? { change, propagator, from: left.partitions ?? 1 } : [];
  });
}

export interface JoinHost {
  readonly znodes: EventZnodes;
  /** Reads a whole topic. One that does not exist is empty. */
  readonly scan: (place: TopicPlace, see: (events: readonly CloudEvent[]) => void) => Promise<unknown>;
  /** The pipelines that this process runs now. */
  readonly own: readonly string[];
  readonly wait: (ms: number) => Promise<void>;
}

/** It reads the whole state topic. @returns why the tables cannot become one */
export async function joinRefusals(join: Join, host: JoinHost): Promise<readonly NameProblem[]> {
  const { after, wanted } = join.change;
  const obstacle = await obstacleTo(join, host);
  if (obstacle === null) return [];
  // A worker that has started together with this one may have begun the join.
  const { entries } = await readCatalog(host.znodes);
  if (entries.some(({ storedName, topic }) => storedName === after.storedName && topic === after.topic)) return [];
  const found = `that pipeline ${after.name} would begin to read all partitions in one process, but ${obstacle}`;
  return [{ key: wanted?.key ?? 'pipelines', expected: 'a change that keeps the pipeline running (strict)', found }];
}

async function obstacleTo(
  { change: { after, wanted }, propagator, from }: Join,
  host: JoinHost,
): Promise<string | null> {
  const { znodes, own, wait } = host;
  const hasIt = (names: readonly string[] = []) => names.some((name) => hasName(after, name));
  const runsIt = ({ pipelines }: ProcessFacts) => hasIt(pipelines);
  if ((await readSurvivors(znodes, runsIt, wait)).length > (hasIt(own) ? 1 : 0))
    return 'other workers still run them separately. Stop those for this one deploy';
  const { growth, leftBehindBy = [] } = await placementOf(after.storedName, znodes);
  if (growth !== undefined && growth.id !== JOIN) return 'its topic is growing. Deploy this once that is done';
  const { JoinObstacles } = await import('./join-obstacles.ts');
  const obstacles = new JoinObstacles(from, leftBehindBy);
  await host.scan({ propagator, topic: stateTopicOf(after.storedName) }, (events) => obstacles.take(events));
  const aside = wanted?.isDefined
    ? 'Put the new steps into a second stream'
    : 'Put the operator that needs this into a second pipeline';
  const waysOut = `${aside}. Or deploy once with "strict": false, and run "threadkeeper events reprocess ${after.name}"`;
  return obstacles.first && `${obstacles.first}. ${waysOut}`;
}

/** For the transaction that records a change in the catalog. The pipeline moves its state before it handles an event. */
export async function opsOfJoin({ change, from }: Join, znodes: EventZnodes) {
  return await placing(change.after.storedName, { growth: { id: JOIN, from, to: 1, stops: 1, by: null } }, znodes);
}

/** The same for the streams that end their merge: in a reprocess, or because a reload has failed. */
export async function opsOfSeparations(changes: readonly CatalogChange[], znodes: EventZnodes) {
  const ending = changes.filter(({ before, after, wanted }) => {
    return (
      (wanted?.isDefined || wanted?.hasOperators) &&
      !wanted.isMerged &&
      before?.topic === mergedTopicOf(after.storedName)
    );
  });
  return (await Promise.all(ending.map(({ after }) => placing(after.storedName, {}, znodes)))).flat();
}

async function placing(storedName: string, placement: Placement, znodes: EventZnodes) {
  const path = placementPath(storedName);
  const { version } = await znodes.ensure(path);
  return [{ type: 'set', path, data: Buffer.from(JSON.stringify(placement)), version }] as const;
}

async function placementOf(storedName: string, znodes: EventZnodes): Promise<Placement> {
  return propertiesOf(jsonIn((await znodes.read(placementPath(storedName)))?.data ?? null));
}
