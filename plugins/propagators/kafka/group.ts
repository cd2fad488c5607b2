/**
 * A member of a Kafka consumer group. Kafka assigns the partitions, so that all processes share them and its tools show members and
 * lag. The group's offsets are in znodes (`BrokerGroups`), and are copied to Kafka for its tools.
 */

import { Consumer, type describeGroupsV5, type offsetCommitV9, type offsetFetchV9 } from '@platformatic/kafka';
import type { BrokerGroups, BrokerMember, Subscription } from 'threadkeeper/plugin';
import { type Call, callBroker, type KafkaCluster, kafkaCode, type TopicLayout } from './cluster.ts';
import type { KafkaOptions } from './options.ts';
import { eventsIn, fetchBatches, offsetsAt } from './reading.ts';

const HEARTBEAT_MS = 2000;
const REBALANCE_TIMEOUT_MS = 60_000;
/** How long a broker may wait for the first event; shorter while a partition is left out that may have room again soon. */
const WAIT_MS = 250;
const SHORT_WAIT_MS = 20;
/** Metadata of our commits: offsets without it were set by another program. */
const OURS = 'threadkeeper';
/** Pause between two commits for Kafka's tools. */
const TELL_MS = 500;

export interface GroupOptions extends Pick<KafkaOptions, 'prefetchBytes' | 'unsettledBytesMax' | 'sessionTimeoutMs'> {
  readonly group: string;
  readonly from: 'start' | 'end';
  /** Resolves once the topic is there. */
  readonly whenOpen: Promise<TopicLayout>;
}

interface CommittedAtKafka {
  readonly partition: number;
  readonly offset: number;
  readonly isOurs: boolean;
}

/** Joins a group. The subscription is the runtime's; Kafka supplies it with partitions and events. */
export function joinGroup(cluster: KafkaCluster, groups: BrokerGroups, options: GroupOptions): Subscription {
  return new GroupSupply(cluster, groups, options).member;
}

class GroupSupply {
  readonly member: BrokerMember;
  readonly #cluster: KafkaCluster;
  readonly #options: GroupOptions;
  readonly #closing = new AbortController();
  /** Ids of cluster and topic. */
  #data = '';
  /** How many there were when it joined. */
  #partitions = 0;
  /** Null until it has joined. */
  #consumer: Consumer | null = null;
  #joining: Promise<void> | null = null;
  /** Offsets that are committed, but not copied to Kafka yet. */
  #untold = new Map<number, number>();

  constructor(cluster: KafkaCluster, groups: BrokerGroups, options: GroupOptions) {
    this.#cluster = cluster;
    this.#options = options;
    const { group, from, whenOpen } = options;
    this.member = groups.join({
      broker: () => this.#data,
      topic: cluster.topic,
      group,
      setElsewhere: async (partitions) => {
        const committed = await this.#withRetries(() => this.#committed(partitions));
        return new Map(committed.flatMap(({ partition, offset, isOurs }) => (isOurs ? [] : [[partition, offset]])));
      },
      confirm: (offsets) => this.#withRetries(() => this.#commit(offsets)),
      // If the ensemble has no offset yet, the group begins at Kafka's.
      begin: (partitions) =>
        this.#withRetries(async () => {
          const committed = await this.#committed(partitions);
          const places = await offsetsAt(cluster, partitions, from);
          return new Map([...places, ...committed.map(({ partition, offset }) => [partition, offset] as const)]);
        }),
      ends: (partitions) => offsetsAt(cluster, partitions, 'end'),
      onCommitted: (offsets) => {
        for (const [partition, offset] of offsets) this.#untold.set(partition, offset);
      },
      onClose: () => this.#close(),
    });
    this.member.limitUnsettled?.(options.unsettledBytesMax);
    whenOpen.then((layout) => this.#run(layout)).catch((error: unknown) => this.#onFailure(error));
  }

  async #run({ cluster, topicId, partitions }: TopicLayout): Promise<void> {
    this.#partitions = partitions.length;
    this.#data = `${cluster}/${topicId}`;
    const stop = this.#cluster.context.neighbours?.onGone((id) => {
      // If this fails, Kafka removes them when their sessions end.
      this.#removeMembersOf(id).catch(() => {});
    });
    this.#closing.signal.addEventListener('abort', () => stop?.(), { once: true });
    await this.#join();
    await Promise.all([this.#read(), this.#keepTelling()]);
  }

  /** Until the group is left. */
  #withRetries<Result>(act: () => Promise<Result>): Promise<Result> {
    return this.#cluster.withRetries(`group ${this.#options.group}`, act, { signal: this.#closing.signal });
  }

  #onFailure(error: unknown): void {
    if (!this.#closing.signal.aborted) this.member.fail(error);
  }

  /** Joins with a new client: the old one keeps a coordinator that has moved. */
  #join(): Promise<void> {
    this.#joining ??= this.#withRetries(() => this.#joinOnce()).finally(() => {
      this.#joining = null;
    });
    return this.#joining;
  }

  async #joinOnce(): Promise<void> {
    const { group: groupId, sessionTimeoutMs: sessionTimeout } = this.#options;
    const { topic, clientOptions } = this.#cluster;
    const { signal } = this.#closing;
    await this.#leave();
    const { neighbours } = this.#cluster.context;
    signal.throwIfAborted();
    const consumer = new Consumer({
      ...clientOptions,
      ...(neighbours === undefined ? {} : { clientId: clientIdOf(neighbours.ownId) }),
      groupId,
      sessionTimeout,
      heartbeatInterval: Math.min(HEARTBEAT_MS, sessionTimeout / 3),
      rebalanceTimeout: REBALANCE_TIMEOUT_MS,
    });
    this.#consumer = consumer;
    consumer.topics.track(topic);
    consumer.on('consumer:group:join', ({ assignments = [] }) => {
      const partitions = assignments.flatMap((one) => (one.topic === topic ? one.partitions : []));
      this.member.assign(partitions).catch((error: unknown) => this.#onFailure(error));
    });
    const joinAgain = (): void => {
      if (this.#consumer === consumer) this.#join().catch((error: unknown) => this.#onFailure(error));
    };
    consumer.on('error', joinAgain);
    consumer.on('consumer:heartbeat:error', ({ error }) => {
      if (kafkaCode(error) === 'NOT_COORDINATOR') joinAgain();
    });
    await consumer.joinGroup({});
    if (signal.aborted) await this.#leave();
  }

  async #read(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      if (this.#joining !== null) await this.#joining;
      else if (this.member.wanted().size === 0) await this.member.change();
      else await this.#withRetries(() => this.#readOnce());
    }
  }

  async #readOnce(): Promise<void> {
    const wanted = this.member.wanted();
    const consumer = this.#consumer;
    if (wanted.size === 0 || consumer === null) return;
    const isAll = wanted.size === this.member.assignments?.().size;
    const limits = { maxWaitMs: isAll ? WAIT_MS : SHORT_WAIT_MS, bytesMax: this.#options.prefetchBytes };
    const layout = await this.#cluster.layout();
    if (layout.partitions.length !== this.#partitions) {
      // Kafka assigns new partitions only when a member joins.
      this.#partitions = layout.partitions.length;
      return await this.#join();
    }
    // Over the member's own connection, so that other requests do not wait for a slow answer.
    const call: Call = (name, node, request) => callBroker(consumer, name, node, request);
    try {
      for (const read of await fetchBatches(call, layout, wanted, limits))
        this.member.offer(eventsIn(this.#cluster.topic, read));
    } catch (error) {
      if (kafkaCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error;
      await this.#passRemoved(wanted);
    }
  }

  /** What went by age or size before it was read. */
  async #passRemoved(wanted: ReadonlyMap<number, number>): Promise<void> {
    const { topic, context } = this.#cluster;
    const starts = await offsetsAt(this.#cluster, [...wanted.keys()], 'start');
    for (const [partition, from] of wanted) {
      const next = starts.get(partition) ?? from;
      if (next <= from) continue;
      context.log.warn(`${topic}/${partition}: offsets ${from} to ${next - 1} were removed before they were read`);
      this.member.offer({ partition, from, events: [], next });
    }
  }

  async #keepTelling(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      await this.#cluster.context.clock.wait(TELL_MS, signal).catch(() => {}); // closed
      await this.#tell();
    }
  }

  /** For Kafka's tools alone: what counts is in the znodes, so a failure is of no consequence. */
  async #tell(): Promise<void> {
    const offsets = this.#untold;
    if (offsets.size === 0) return;
    this.#untold = new Map();
    await this.#commit(offsets).catch(() => {
      for (const [partition, offset] of offsets) if (!this.#untold.has(partition)) this.#untold.set(partition, offset);
    });
  }

  /**
   * Removes members of a process that has ended: otherwise the group waits until their sessions end. If the process still lives, it joins
   * again. Uses another connection than the member's, which may be waiting for the dead member itself.
   */
  async #removeMembersOf(process: string): Promise<void> {
    const consumer = this.#consumer;
    if (consumer === null || consumer.coordinatorId === null) return;
    const { coordinatorId, groupId } = consumer;
    const describe: describeGroupsV5.DescribeGroupsRequest = [[groupId], false];
    const { groups } = await this.#cluster.call<typeof describe, describeGroupsV5.DescribeGroupsResponse>(
      'DescribeGroups',
      coordinatorId,
      describe,
    );
    const members = groups
      .flatMap((group) => group.members)
      .filter(({ clientId }) => clientId === clientIdOf(process))
      .map(({ memberId }) => ({ memberId, groupInstanceId: null, reason: 'its process has ended' }));
    if (members.length > 0) {
      this.#cluster.context.log.info(`group ${groupId}: ${process} has ended, and its partitions go to others`);
      // Another process may have removed them already.
      await this.#cluster.call('LeaveGroup', coordinatorId, [groupId, members]).catch(() => {});
    } else if (groups.every(({ groupState }) => groupState !== 'PreparingRebalance')) return;
    // Kafka waits for all members before it assigns the partitions, and would notify this one only with its next heartbeat.
    if (this.#consumer === consumer && this.#joining === null) await consumer.joinGroup({});
  }

  async #commit(offsets: ReadonlyMap<number, number>): Promise<void> {
    const { consumer, coordinator } = this.#joined();
    const partitions = Array.from(offsets, ([partitionIndex, offset]) => {
      return { partitionIndex, committedOffset: BigInt(offset), committedLeaderEpoch: -1, committedMetadata: OURS };
    });
    const { groupId, generationId, memberId } = consumer;
    const topics = [{ name: this.#cluster.topic, partitions }];
    const request: offsetCommitV9.OffsetCommitRequest = [groupId, generationId, memberId, null, topics];
    await callBroker(consumer, 'OffsetCommit', coordinator, request);
  }

  /** Offsets that Kafka has of the group. Those of others were set by its tools, or by a program that was this group before. */
  async #committed(partitions: readonly number[]): Promise<readonly CommittedAtKafka[]> {
    const { consumer, coordinator } = this.#joined();
    const topics = [{ name: this.#cluster.topic, partitionIndexes: [...partitions] }];
    const group = { groupId: consumer.groupId, memberId: null, memberEpoch: -1, topics };
    const request: offsetFetchV9.OffsetFetchRequest = [[group], true];
    const { groups } = await callBroker<typeof request, offsetFetchV9.OffsetFetchResponse>(
      consumer,
      'OffsetFetch',
      coordinator,
      request,
    );
    const found = groups.flatMap((one) => one.topics.flatMap(({ partitions: all }) => all));
    return found.flatMap(({ partitionIndex: partition, committedOffset, metadata }) => {
      return committedOffset < 0n ? [] : [{ partition, offset: Number(committedOffset), isOurs: metadata === OURS }];
    });
  }

  #joined(): { readonly consumer: Consumer; readonly coordinator: number } {
    const consumer = this.#consumer;
    if (consumer === null || consumer.coordinatorId === null) throw new Error('the group is being joined');
    return { consumer, coordinator: consumer.coordinatorId };
  }

  async #leave(): Promise<void> {
    const consumer = this.#consumer;
    this.#consumer = null;
    // Without an answer the group waits for the session to end.
    await consumer?.close().catch(() => consumer.connections.close());
  }

  async #close(): Promise<void> {
    this.#closing.abort(new Error(`group ${this.#options.group} was left`));
    await this.#tell();
    await this.#leave();
  }
}

/** Distinguishes the members of different processes, also in Kafka's tools. */
function clientIdOf(process: string): string {
  return `threadkeeper-${process}`;
}
