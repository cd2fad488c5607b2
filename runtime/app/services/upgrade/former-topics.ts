/**
 * Up to release 0.1.4, a stream stored events in `<name>.merged` and `<name>.handler` if something read them there. It no longer does,
 * so the start refuses while a group or a plugin relies on those. Then each is deleted, here or once the steps have handled its backlog.
 */

import { type FormerTopic, formerTopicsOf } from '../../../../core/compat/keep-names.ts';
import { mergePositionIn } from '../../../../core/events/groups/merge-position.ts';
import type { NameProblem, TopicPlace } from '../../../../core/events/plan/catalog.ts';
import { flowOf } from '../../../../core/events/plan/config-shape.ts';
import { groupPath, stateTopicOf } from '../../../../core/events/topics/names.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import type { CheckedPipeline } from '../../../pipelines/base/config/check-pipelines.ts';
import { checkpointPath } from '../../../pipelines/event-path/source/checkpoint.ts';
import { type Placement, placementPath } from '../../../streams/growth/placement.ts';
import { deleteCopy, hasFilledCopy, needsCopy } from '../../../streams/inputs/old-merged-topic.ts';
import type { FoundPosition } from '../../../streams/inputs/stored-position.ts';
import { storedCopyOf } from '../catalog/old-merged-copy.ts';
import type { Upgrade, UpgradeStep } from './step.ts';

/** Its tap of `generated` only traces. */
const TRACING = 'opentelemetry';
/** The znodes with which a pipeline has noted that something needs those topics. */
const MARKS = ['keeps-copy', 'has-consumers', 'keep-topic'];

interface StoredTopic extends FormerTopic {
  readonly pipeline: CheckedPipeline;
  readonly place: TopicPlace;
  readonly partitions: number;
  /** For `<name>.merged`. */
  readonly position: FoundPosition | null;
}

export const FORMER_TOPICS_STEP: UpgradeStep = {
  async check(upgrade) {
    const problems: NameProblem[] = [];
    for (const stored of await storedTopicsOf(upgrade)) {
      const key = `pipelines[${upgrade.checked.pipelines.indexOf(stored.pipeline)}]`;
      const obstacles = [...(await groupObstacles(stored, upgrade)), ...(await mergeObstacles(stored, upgrade))];
      problems.push(...obstacles.map((obstacle) => ({ key, ...obstacle })));
    }
    return problems;
  },

  async convert(upgrade) {
    const { topics, znodes, entries, pipelines, log } = upgrade;
    for (const stored of await storedTopicsOf(upgrade)) {
      const { topic, place, position, pipeline } = stored;
      // The conversion of release 0.1.2's `keep` still needs the topic of that pipeline.
      const isNeeded = position === null ? entries.some((one) => one.storedName === topic) : needsCopy(position);
      if (!isNeeded) await deleteCopy(topic, storedCopyOf(topics, place, pipeline.config.storedName).delete, log);
      else if (isSplit(stored)) await planJoin(stored, upgrade);
    }
    for (const { config } of pipelines.filter(({ config }) => formerTopicsOf(config).length > 0))
      for (const mark of MARKS) await znodes.removeTree(`/threadkeeper/pipelines/${config.storedName}/${mark}`);
  },
};

async function storedTopicsOf({ pipelines, topics, znodes }: Upgrade): Promise<readonly StoredTopic[]> {
  const found: StoredTopic[] = [];
  for (const pipeline of pipelines) {
    const { config } = pipeline;
    for (const former of formerTopicsOf(config)) {
      const place = { topic: former.topic, propagator: config.propagator.use };
      const partitions = topics.canReach(place) ? await topics.use(place, async (topic) => topic.partitions) : null;
      if (partitions === null) continue;
      const checkpoint = jsonIn((await znodes.read(checkpointPath(config.storedName)))?.data ?? null);
      const position = former.topic === config.topic ? mergePositionIn(checkpoint) : null;
      found.push({ ...former, pipeline, place, partitions, position });
    }
  }
  return found;
}

/** A pipeline of this configuration has moved on, and the catalog says what it has left. */
async function groupObstacles({ topic, place, instead }: StoredTopic, { topics, checked }: Upgrade) {
  const own = [topic, ...checked.pipelines.map(({ config }) => config.storedName)];
  const groups = (await topics.groupsOf(place)).filter((group) => !own.includes(group));
  return groups.map((group) => {
    const deletion =
      place.propagator === 'log'
        ? `run "threadkeeper cli deleteall ${groupPath(group, topic)}"`
        : 'delete its offsets in that topic with kafka-consumer-groups.sh --delete-offsets';
    const step = `With the earlier release still running, let the group read ${instead}. Once it has left the old topic, ${deletion}`;
    return {
      expected: `no reader of topic ${topic}, which gets no more events since release 0.2. ${step}`,
      found: `group ${group}`,
    };
  });
}

async function mergeObstacles(stored: StoredTopic, upgrade: Upgrade) {
  const { topic, position, partitions, pipeline } = stored;
  const { name, operators } = pipeline.config;
  if (position === null || !hasFilledCopy(position)) return [];
  const obstacles = upgrade.hooks.generated.taps
    .filter((tap) => tap.name !== TRACING)
    .map((tap) => ({
      expected: `no tap of the hook generated, which no longer gets the inputs of ${name} since release 0.2. Move what it does for those into a step of ${name}, and start once without that tap`,
      found: `plugin ${tap.name}`,
    }));
  if (!isSplit(stored)) return obstacles;
  const found = `${partitions} partitions`;
  const why = operators.some((step) => flowOf(step).rekeys)
    ? `${name} gives its values new keys, so each partition has a state of its own for the same key`
    : await unjoinableStateOf(stored, upgrade);
  if (why !== null) {
    const step = `Give the stream a new name, so that it computes its results again, and start once with "strict": false. Then run "threadkeeper events forget ${name}"`;
    obstacles.push({ expected: `one partition in topic ${topic}: ${why}. ${step}`, found });
  }
  const { growth } = await placementOf(stored, upgrade);
  if (growth !== undefined && growth.to > 1)
    obstacles.push({ expected: `no open growth of topic ${topic}. Start the earlier release until it is done`, found });
  return obstacles;
}

/** @returns which state the join would leave behind, or null */
async function unjoinableStateOf({ pipeline, place, partitions }: StoredTopic, { topics }: Upgrade) {
  const { JoinObstacles } = await import('../catalog/join-obstacles.ts');
  const { name, storedName } = pipeline.config;
  const obstacles = new JoinObstacles(partitions);
  await topics.use({ ...place, topic: stateTopicOf(storedName) }, async (topic) => {
    for await (const events of topic.scan()) obstacles.take(events);
  });
  return obstacles.leftState && `${name} has ${obstacles.leftState}`;
}

/** Whether the steps have their state in several partitions. */
function isSplit({ position, partitions, pipeline }: StoredTopic): boolean {
  const hasState = pipeline.operators.some(({ recipe }) => recipe.stateless !== true);
  return position !== null && hasFilledCopy(position) && partitions > 1 && hasState;
}

async function placementOf({ pipeline }: StoredTopic, { znodes }: Upgrade): Promise<Placement> {
  return propertiesOf(jsonIn((await znodes.read(placementPath(pipeline.config.storedName)))?.data ?? null));
}

/** The pipeline moves that state as in a growth, to one partition. It handles no event before, and continues after a crash. */
async function planJoin({ pipeline, partitions }: StoredTopic, { znodes }: Upgrade): Promise<void> {
  const path = placementPath(pipeline.config.storedName);
  const placement: Placement = { growth: { id: 'upgrade', from: partitions, to: 1, stops: 1, by: null } };
  const data = Buffer.from(JSON.stringify(placement));
  for (;;) {
    const { version } = await znodes.ensure(path, data);
    if ((await znodes.commit([{ type: 'set', path, data, version }])) === 'committed') return;
  }
}
