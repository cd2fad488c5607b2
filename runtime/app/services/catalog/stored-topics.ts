/**
 * Reads, changes and deletes topics that no pipeline has open, in the event log and on Kafka. It joins no group, and only `createOnKafka` creates one.
 *
 * Kafka is reached only with options from a configuration. The catalog has none, because a znode must not decide where a password goes.
 */

import type { Admin } from '@platformatic/kafka';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { TopicPlace } from '../../../../core/events/plan/catalog.ts';
import type { Limits } from '../../../../core/events/plan/topic-limits.ts';
import type { TopicEnds } from '../../../../core/events/task-requests/forgotten.ts';
import { GROUPS_PATH, groupPath, groupRootPath, TOPICS_PATH, topicPath } from '../../../../core/events/topics/names.ts';
import { isBeingDeleted, parseSettings } from '../../../../core/events/topics/topic-settings.ts';
import type { FollowedPiece } from '../../../../core/hooks/followed-topic.ts';
import type { Propagator } from '../../../../core/hooks/steps.ts';
import { invariant } from '../../../../core/kit/assert.ts';
import { EventZnodes, type ZnodesWithChildren } from '../../../events/shared/event-znodes.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { EventLog } from '../../../events/topics.ts';
import { BROKERS_PATH, brokerGroupsPath, followTopic, openBrokerGroups, scanTopic } from '../../../events/topics.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { StepConfig } from '../../../pipelines/base/config/pipeline-config.ts';
import { checkOptions } from '../../../pipelines/base/plugins/check-options.ts';
import { mainThreadLoader } from '../../../pipelines/base/plugins/plugin-loader.ts';
import { deleteOffsets } from './kafka-offsets.ts';

const EARLIEST = -2n;
const LATEST = -1n;
const TOPIC_RESOURCE = 2;
/** The source of a config that is set for the topic itself. */
const TOPIC_CONFIG = 1;
const SET_CONFIG = 0;

export interface StoredTopic {
  readonly partitions: number;
  /** The znode above a group's offsets. */
  offsetsPath(group: string): string;
  /** Brings those znodes up to date. Absent if they always are. */
  saveOffsets?(group: string): Promise<void>;
  /** On Kafka, by partition: a group's offsets that no znode has yet, because it has not read there since `events move`. */
  movedOffsets?(group: string): Promise<ReadonlyMap<number, number>>;
  /** On Kafka. It first finishes the transactions of dead processes. */
  writtenEnds?: (() => Promise<ReadonlyMap<number, number>>) | undefined;
  scan(): AsyncIterable<readonly CloudEvent[]>;
  /** The committed events from these offsets to the present end. @param written  on Kafka: waits for open transactions below these */
  readFrom(offsets: readonly number[], written?: ReadonlyMap<number, number>): AsyncIterable<readonly Delivery[]>;
  deleteGroup(group: string): Promise<void>;
  delete(): Promise<void>;
}

export interface StoredTopicsOptions {
  readonly znodes: ZnodesWithChildren;
  /** Null with an external ensemble. */
  readonly eventLog: (() => Promise<EventLog>) | null;
  /** Returns the topic's `kafka` propagator, falling back to any other configured one, or null. */
  readonly kafkaFor: (topic: string) => StepConfig | null;
  readonly directory: string;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

export class StoredTopics {
  readonly znodes: EventZnodes;
  readonly #options: StoredTopicsOptions;

  constructor(options: StoredTopicsOptions) {
    this.#options = options;
    this.znodes = new EventZnodes(options.znodes, options.seams, options.signal);
  }

  /** Whether this process knows how to get there. */
  canReach({ topic, propagator }: TopicPlace): boolean {
    const { eventLog, kafkaFor } = this.#options;
    return propagator === 'log' ? eventLog !== null : propagator === 'kafka' && kafkaFor(topic) !== null;
  }

  /** @returns null if the topic does not exist  @throws Error if it cannot be reached */
  async use<Result>(place: TopicPlace, act: (topic: StoredTopic) => Promise<Result>): Promise<Result | null> {
    const { eventLog, kafkaFor } = this.#options;
    const kafka = place.propagator === 'kafka' ? kafkaFor(place.topic) : null;
    if (kafka !== null) return await this.#onKafka(place.topic, kafka, act);
    if (place.propagator !== 'log' || eventLog === null)
      throw new Error(`the configuration has no ${place.propagator} propagator`);
    return await this.#inLog(place.topic, await eventLog(), act);
  }

  /** Deletes the topic if it exists. In the event log, that also completes a deletion that a crash has interrupted. */
  async delete(place: TopicPlace): Promise<void> {
    const log = place.propagator === 'log' ? await this.#options.eventLog?.() : undefined;
    if (log === undefined) await this.use(place, (topic) => topic.delete());
    else if ((await this.znodes.children(TOPICS_PATH)).includes(place.topic)) await log.deleteTopic(place.topic);
  }

  /**
   * @param changesTo  gets the topic's own settings, by its propagator's names
   * @returns what it has changed: nothing if the topic does not exist, or no propagator leads there
   */
  async changeLimits({ topic, propagator }: TopicPlace, changesTo: (own: Limits) => Limits): Promise<Limits> {
    if (propagator === 'kafka')
      return (await this.#askKafka(topic, (admin, name) => changeConfigs(admin, name, changesTo))) ?? {};
    // From its znode, because an open topic would begin to apply the old limits.
    const [{ eventLog }, path] = [this.#options, topicPath(topic)];
    const data = (await this.znodes.read(path))?.data ?? new Uint8Array();
    if (eventLog === null || data.length === 0 || isBeingDeleted(path, data)) return {};
    const changes = changesTo({ ...parseSettings(path, data) });
    if (Object.keys(changes).length > 0) await (await eventLog()).openTopic(topic, changes);
    return changes;
  }

  async #inLog<Result>(name: string, log: EventLog, act: (topic: StoredTopic) => Promise<Result>) {
    const topic = (await log.hasTopic(name)) ? await log.findTopic(name) : null;
    if (topic === null) return null;
    const { znodes } = this;
    return await act({
      partitions: topic.partitions.length,
      offsetsPath: (group) => groupPath(group, name),
      saveOffsets: (group) => log.saveOffsets(name, group),
      scan: () => scanTopic(topic.partitions, this.#options.signal),
      readFrom: (offsets) =>
        until(
          followTopic({ open: async () => topic, from: { topicId: topic.id, offsets }, signal: AbortSignal.abort() }),
        ),
      async deleteGroup(group) {
        await znodes.removeTree(groupPath(group, name));
        if ((await znodes.children(groupRootPath(group))).length === 0) await znodes.removeTree(groupRootPath(group));
        log.groupServices.offsets.of(group, name).forgetAll();
      },
      delete: () => log.deleteTopic(name),
    });
  }

  /** Where a topic on Kafka begins and ends. @returns null if it does not exist, or if no propagator leads there */
  rangeOnKafka(topic: string): Promise<(TopicEnds & { readonly starts: readonly number[] }) | null> {
    return this.#askKafka(topic, async (admin, name) => {
      if (!(await admin.listTopics()).includes(name)) return null;
      const { id: topicId = '', partitions = [] } = (await admin.metadata({ topics: [name] })).topics.get(name) ?? {};
      const offsetsAt = async (timestamp: bigint): Promise<number[]> => {
        const asked = partitions.map((_, partitionIndex) => ({ partitionIndex, timestamp }));
        const found = (await admin.listOffsets({ topics: [{ name, partitions: asked }] })).flatMap(
          (one) => one.partitions,
        );
        return found.sort((a, b) => a.partitionIndex - b.partitionIndex).map(({ offset }) => Number(offset));
      };
      return { topic, topicId, starts: await offsetsAt(EARLIEST), ends: await offsetsAt(LATEST) };
    });
  }

  async hasOtherGroup(place: TopicPlace, own: string): Promise<boolean> {
    return (await this.groupsOf(place)).some((group) => group !== own);
  }

  /** The groups that have offsets in this topic. On Kafka, those that the user may see, and ours without their prefix. */
  async groupsOf({ topic, propagator }: TopicPlace): Promise<readonly string[]> {
    if (propagator === 'kafka')
      return (await this.#askKafka(topic, (admin, name) => groupsOn(admin, name, topic))) ?? [];
    const groups = await this.znodes.children(GROUPS_PATH);
    const found = await this.znodes.readMany(groups.map((group) => groupPath(group, topic)));
    return groups.filter((_, at) => found[at] != null);
  }

  /** @param ask  gets the topic's name in Kafka */
  async #askKafka<Result>(topic: string, ask: (admin: Admin, name: string) => Promise<Result>): Promise<Result | null> {
    const { kafkaFor, signal } = this.#options;
    signal.throwIfAborted();
    const step = kafkaFor(topic);
    if (step === null) return null;
    const { admin, prefix } = await this.#connect(step);
    try {
      signal.throwIfAborted();
      return await raceAbort(ask(admin, prefix + topic), signal);
    } finally {
      await admin.close();
    }
  }

  /** Opens a topic for publishing, and creates it as a pipeline would. Close it when you are done. */
  async createOnKafka(topic: string, step: StepConfig): Promise<Propagator> {
    const { recipe, checked } = await this.#loadKafka(step);
    return await recipe.create(checked, this.#contextOf(topic));
  }

  #contextOf(topic: string) {
    const { znodes, directory, seams, signal } = this.#options;
    const brokerGroups = async () => openBrokerGroups(znodes, seams, signal);
    return { pipeline: '', topic, directory, ...seams, signal, checkpoint: null, brokerGroups };
  }

  async #loadKafka(step: StepConfig) {
    const { directory, seams } = this.#options;
    const loader = mainThreadLoader(directory, seams);
    await loader.loadStep(loader.hooks.propagator, 'kafka');
    const recipe = loader.hooks.propagator.recipeOf('kafka');
    invariant(recipe !== null, 'kafka is a built-in propagator', {});
    const checked = await checkOptions(recipe, step.options, { origin: 'configuration', key: 'propagator.options' });
    return { recipe, checked };
  }

  async #connect(step: StepConfig) {
    const { directory } = this.#options;
    const { recipe, checked } = await this.#loadKafka(step);
    const options = {
      ...(checked as ConstructorParameters<typeof KafkaClients>[0] & { prefix: string | null }),
      create: false,
    };
    const { KafkaClients } = await (await import('../../../events/moves.ts')).loadKafkaClient();
    return { recipe, options, prefix: options.prefix ?? '', admin: new KafkaClients(options, directory).admin() };
  }

  async #onKafka<Result>(topic: string, step: StepConfig, act: (topic: StoredTopic) => Promise<Result>) {
    const { signal } = this.#options;
    const { recipe, options, prefix, admin } = await this.#connect(step);
    const name = prefix + topic;
    let propagator: Propagator | undefined;
    try {
      if (!(await admin.listTopics()).includes(name)) return null;
      const { id: cluster, topics } = await admin.metadata({ topics: [name] });
      propagator = await recipe.create(options, this.#contextOf(topic));
      const { external } = propagator;
      const scan = propagator.scan?.bind(propagator);
      const end = await external?.end();
      if (end == null || external === undefined || scan === undefined) throw new Error('Kafka does not respond');
      const broker = `${cluster}/${topics.get(name)?.id}`;
      const offsetsPath = (group: string): string => `${brokerGroupsPath(broker)}/${group}/${topic}`;
      return await act({
        partitions: end.offsets.length,
        offsetsPath,
        movedOffsets: async (group) => {
          const known = (await this.znodes.children(offsetsPath(group))).map(Number);
          const all = await committedOffsets(admin, { group: prefix + group, topic: name });
          return new Map(all.filter(([partition]) => !known.includes(partition)));
        },
        writtenEnds: propagator.writtenEnds?.bind(propagator),
        scan: () => scan(signal),
        async *readFrom(offsets, written) {
          const ends = end.offsets.map((offset, partition) => Math.max(offset, written?.get(partition) ?? 0));
          // With the id that a pipeline sees, to which the marks of erases and cancels refer.
          for await (const deliveries of until(external.follow({ ...end, offsets }, signal), ends))
            yield deliveries.map((one) => ({ ...one, topicId: broker }));
          // An abort ends the pieces early, which must not look like the topic's end.
          signal.throwIfAborted();
        },
        deleteGroup: async (group) => {
          // Kafka has a copy of the offsets, where a new group of this name would start.
          const partitions = end.offsets.map((_, partition) => partition);
          await deleteOffsets(admin, prefix + group, { name, partitionIndexes: partitions });
          await this.znodes.removeTree(`${brokerGroupsPath(broker)}/${group}`);
        },
        delete: async () => {
          await admin.deleteTopics({ topics: [name] });
          await this.znodes.removeTree(`${BROKERS_PATH}/${broker}`);
        },
      });
    } finally {
      await propagator?.close();
      await admin.close();
    }
  }
}

async function changeConfigs(admin: Admin, name: string, changesTo: (own: Limits) => Limits): Promise<Limits> {
  if (!(await admin.listTopics()).includes(name)) return {};
  const resource = { resourceType: TOPIC_RESOURCE, resourceName: name } as const;
  const [described] = await admin.describeConfigs({ resources: [{ ...resource, configurationKeys: null }] });
  const own = described?.configs.filter(({ configSource }) => configSource === TOPIC_CONFIG) ?? [];
  const changes = changesTo(Object.fromEntries(own.map((config) => [config.name, config.value])));
  const configs = Object.entries(changes).map(
    ([config, value]) => ({ name: config, configOperation: SET_CONFIG, value: String(value) }) as const,
  );
  if (configs.length > 0) await admin.incrementalAlterConfigs({ resources: [{ ...resource, configs }] });
  return changes;
}

/** @param name  the topic's, with its prefix */
async function groupsOn(admin: Admin, name: string, topic: string): Promise<readonly string[]> {
  const prefix = name.slice(0, -topic.length);
  const groups = [...(await admin.listGroups()).keys()];
  const found = groups.length === 0 ? [] : await admin.listConsumerGroupOffsets({ groups });
  return found.flatMap(({ groupId, topics }) => {
    const { partitions = [] } = topics.find((one) => one.name === name) ?? {};
    if (partitions.every(({ committedOffset }) => committedOffset < 0n)) return [];
    return groupId.startsWith(prefix) ? groupId.slice(prefix.length) : groupId;
  });
}

/** @returns pairs of a partition and its offset */
async function committedOffsets(admin: Admin, { group, topic }: Record<'group' | 'topic', string>) {
  if (!(await admin.listGroups()).has(group)) return [];
  const [found] = await admin.listConsumerGroupOffsets({ groups: [group] });
  const { partitions = [] } = found?.topics.find(({ name }) => name === topic) ?? {};
  return partitions
    .filter(({ committedOffset }) => committedOffset >= 0n)
    .map(({ partitionIndex, committedOffset }) => [partitionIndex, Number(committedOffset)] as const);
}

/** @param ends  default: the pieces end by themselves */
async function* until(
  pieces: AsyncIterable<FollowedPiece>,
  ends?: readonly number[],
): AsyncGenerator<readonly Delivery[]> {
  for await (const { deliveries, place } of pieces) {
    yield deliveries;
    if (ends?.every((end, partition) => (place.offsets[partition] ?? 0) >= end) === true) return;
  }
}
