/**
 * A member of a Kafka consumer group. Kafka assigns the partitions, so that all processes share them and its tools show members and
 * lag. The group's offsets are in znodes (`BrokerGroups`), and are copied to Kafka for its tools.
 */

import type { Consumer } from '@platformatic/kafka';
import type { BrokerGroups, BrokerMember, ExternalMember, ListedOffset, TopicPlace } from 'threadkeeper/plugin';
import { assignBySubscription, assignSpread, protocolOf } from './assigner.ts';
import { callBroker } from './client.ts';
import { type KafkaCluster, leadersOf, RECENT, type TopicLayout } from './cluster.ts';
import { checkNoOtherProgram } from './group-owner.ts';
import { closeMember, commitOffsets, fetchOffsets, joinedAs, sessionOptionsOf, TELL_MS } from './group-requests.ts';
import type { KafkaOptions } from './options.ts';
import { clientIdOf, parseClientId, readEnsembleId, refuseOtherApps, USE_PREFIX } from './other-apps.ts';
import { PartitionReader, SILENT_MS } from './partition-reader.ts';
import { offsetsAt, offsetsAtPlace } from './reading.ts';

export interface GroupOptions extends Pick<KafkaOptions, 'prefetchBytes' | 'unsettledBytesMax' | 'sessionTimeoutMs'> {
  readonly group: string;
  readonly from: TopicPlace;
  /** True for a pipeline that several processes may share: see assigner.ts. */
  readonly spreads?: boolean;
  /** False for a consumer, which may share its group with another program on purpose. */
  readonly isExclusive?: boolean;
  /** The member has left. */
  readonly onClosed: () => void;
  /** Resolves once the topic exists. */
  readonly whenOpen: Promise<TopicLayout>;
}

/** Joins a group. The subscription is the runtime's; Kafka supplies it with partitions and events. */
export function joinGroup(cluster: KafkaCluster, groups: BrokerGroups, options: GroupOptions): ExternalMember {
  const supply = new GroupSupply(cluster, groups, options);
  return { member: supply.member, seek: (to, partition) => supply.seek(to, partition) };
}

class GroupSupply {
  readonly member: BrokerMember;
  readonly #cluster: KafkaCluster;
  readonly #options: GroupOptions;
  readonly #groups: BrokerGroups;
  /** The group's name in Kafka. */
  readonly #groupId: string;
  readonly #closing = new AbortController();
  readonly #reader: PartitionReader;
  /** Lets the reading loop look for work. */
  #wake = (): void => {};
  /** Whether the topic was deleted and created again while this member read it. */
  #isRecreated = false;
  /** The cluster and topic ids. */
  #data = '';
  /** The partition count when it joined. */
  #partitions = 0;
  /** Later partitions were added while it was a member. */
  #firstPartitions = 0;
  #assigned: readonly number[] = [];
  #givesWay = false;
  #ensemble = '';
  /** It joins only after these. */
  readonly #heldBack: Promise<void>[] = [];
  /** Resolves once it is certain that no other app is in the group. Null before the first join. */
  #admitted: Promise<void> | null = null;
  #hasWarned = false;
  /** Null until it has joined. */
  #consumer: Consumer | null = null;
  /** After a failure the member joins with its old id. Otherwise the group would wait until that one's session ends. */
  #memberId: string | null = null;
  #joining: Promise<void> | null = null;
  #telling: Promise<void> | null = null;
  /** Offsets that are committed, but not copied to Kafka yet. */
  #untold = new Map<number, number>();
  /** The last committed offset of each partition that the group has assigned to this member. */
  readonly #latest = new Map<number, number>();

  constructor(cluster: KafkaCluster, groups: BrokerGroups, options: GroupOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.#groups = groups;
    this.#groupId = cluster.prefix + options.group;
    const { group, whenOpen } = options;
    this.member = groups.join({
      broker: () => this.#data,
      topic: cluster.context.topic,
      group,
      setElsewhere: async (partitions) => {
        const committed = await this.#withRetries(() => this.#committed(partitions));
        await this.#markRunning(committed);
        return new Map(committed.flatMap(({ partition, offset, isOurs }) => (isOurs ? [] : [[partition, offset]])));
      },
      confirm: (offsets) => this.#withRetries(() => this.#commit(offsets)),
      begin: (partitions) => this.#withRetries(() => this.#firstOffsets(partitions)),
      ends: (partitions) => this.#ends(partitions),
      onCommitted: (offsets) => {
        for (const [partition, offset] of offsets) {
          this.#untold.set(partition, offset);
          this.#latest.set(partition, offset);
        }
      },
      holdBack: (until) => {
        this.#heldBack.push(until);
      },
      giveWay: () => void this.#giveWay().catch((error: unknown) => this.#onFailure(error)),
      onClose: () => this.#close(),
    });
    this.#reader = new PartitionReader(cluster, this.member, {
      bytesMax: options.prefetchBytes,
      signal: this.#closing.signal,
      onFetched: () => this.#wake(),
    });
    this.member.problem = () => cluster.problem(`group ${group}`, SILENT_MS) ?? this.#reader.problem();
    this.member.limitUnsettled?.(options.unsettledBytesMax);
    whenOpen.then((layout) => this.#run(layout)).catch((error: unknown) => this.#onFailure(error));
  }

  async seek(to: TopicPlace, partition?: number): Promise<void> {
    const all = [...(await this.#withRetries(() => this.#cluster.layout())).partitions.keys()];
    if (partition !== undefined && !all.includes(partition))
      throw new RangeError(`topic ${this.#cluster.topic} has no partition ${partition}`);
    const chosen = partition === undefined ? all : [partition];
    await this.member.moveTo(await this.#withRetries(() => offsetsAtPlace(this.#cluster, chosen, to)));
    // A rebalance makes the other members read their offsets again.
    if (chosen.some((one) => !this.member.partitions.includes(one))) await this.#join();
  }

  async #run({ cluster, topicId, partitions }: TopicLayout): Promise<void> {
    this.#partitions = partitions.length;
    this.#firstPartitions = partitions.length;
    this.#data = `${cluster}/${topicId}`;
    const stop = this.#cluster.context.neighbours?.onGone((id) => {
      // If this fails, Kafka removes them when their sessions end.
      this.#removeMembersOf(id).catch(() => {});
    });
    this.#closing.signal.addEventListener('abort', () => stop?.(), { once: true });
    this.#ensemble = await readEnsembleId(this.#groups);
    await Promise.all(this.#heldBack);
    if (this.#options.isExclusive) await this.#withRetries(() => checkNoOtherProgram(this.#cluster, this.#groupId));
    await this.#join();
    await Promise.all([this.#read(), this.#keepTelling(), this.#keepWaking()]);
  }

  /** The group learns of it at a join. */
  async #giveWay(): Promise<void> {
    this.#givesWay = true;
    await this.#joining;
    await this.#rejoin();
  }

  /**
   * Keeps the client, so that a stop in the middle of it can still leave the group. But a client whose join has failed sends no more
   * heartbeats, so a new one takes over then. Never rejects.
   */
  async #rejoin(): Promise<void> {
    const consumer = this.#consumer;
    await consumer?.joinGroup({}).catch(() => this.#replace(consumer));
  }

  /** Joins with a new client, unless that has been done. Never rejects. */
  async #replace(consumer: Consumer): Promise<void> {
    if (this.#consumer === consumer) await this.#join('same member').catch((error: unknown) => this.#onFailure(error));
  }

  /** Retries until the member leaves the group. */
  #withRetries<Result>(act: () => Promise<Result>): Promise<Result> {
    return this.#cluster.withRetries(`group ${this.#options.group}`, act, { signal: this.#closing.signal });
  }

  /** Leaves out the partitions whose leaders fail, unless all do. */
  async #ends(partitions: readonly number[]): Promise<ReadonlyMap<number, number>> {
    const leaders = leadersOf(await this.#cluster.layout(), partitions);
    const asked = Array.from(leaders.values(), (led) => offsetsAt(this.#cluster, led, 'end'));
    const ends = (await Promise.allSettled(asked)).flatMap((one) => (one.status === 'fulfilled' ? [...one.value] : []));
    if (ends.length === 0) await Promise.all(asked);
    return new Map(ends);
  }

  /**
   * For partitions that have no offset in the ensemble yet: uses the group's offset in Kafka, or else the `from`
   * option.
   */
  async #firstOffsets(partitions: readonly number[]): Promise<ReadonlyMap<number, number>> {
    const first = new Map(partitions.map((partition) => [partition, 0]));
    if (this.#isRecreated) return first;
    const { from } = this.#options;
    // If the backup is older than the group, the copy of its offsets counts work that the restore has undone.
    const committed = this.#groups.restore && from === 'start' ? [] : await this.#committed(partitions);
    this.#warnOfEarlierUse(committed);
    const layout = await this.#cluster.layout();
    // A partition without a leader can start at 0 without holding up the others. Other places cannot be guessed.
    const asked = partitions.filter((partition) => from !== 'start' || layout.partitions[partition]?.leader !== -1);
    const found = await offsetsAtPlace(
      this.#cluster,
      asked.filter((partition) => partition < this.#firstPartitions),
      from,
    );
    return new Map([...first, ...found, ...committed.map(({ partition, offset }) => [partition, offset] as const)]);
  }

  /** Before the first event, so that a kill never leaves offsets that look final (E676). */
  async #markRunning(committed: readonly ListedOffset[]): Promise<void> {
    const final = committed.filter((one) => one.isOurs && !one.mayLag && this.#assigned.includes(one.partition));
    if (final.length === 0 || !this.#options.isExclusive) return;
    await this.#withRetries(() => this.#commit(new Map(final.map(({ partition, offset }) => [partition, offset]))));
  }

  /** The ensemble has no offsets for some partitions. Another app's cannot be told from this app's on an earlier ensemble. */
  #warnOfEarlierUse(committed: readonly ListedOffset[]): void {
    if (this.#hasWarned || !committed.some(({ isOurs }) => isOurs)) return;
    this.#hasWarned = true;
    const { topic, context } = this.#cluster;
    context.log.warn(
      `an app with another ensemble has read topic ${topic} in group ${this.#groupId}, and this one continues with its events and state. That is right after a move to a new ensemble. Otherwise stop this app, and ${USE_PREFIX}`,
    );
  }

  /** Two apps that start together both find an empty group, so each looks again once it is a member. */
  async #admit(): Promise<void> {
    const { signal } = this.#closing;
    const check = { ...this.#options, groupId: this.#groupId, ensemble: this.#ensemble, signal };
    try {
      await this.#withRetries(() => refuseOtherApps(this.#cluster, check));
    } catch (error) {
      this.#onFailure(error);
      this.#closing.abort(error);
      await this.#leave();
      throw error;
    }
  }

  #onFailure(error: unknown): void {
    if (!this.#closing.signal.aborted) this.member.fail(error);
  }

  /** Joins with a new client: the old one keeps a coordinator that has moved. */
  #join(as: 'new member' | 'same member' = 'new member'): Promise<void> {
    const left = as === 'new member' && this.#joining === null ? this.#leave() : null;
    const joinOnce = async (): Promise<void> => {
      await left;
      await this.#joinOnce();
    };
    this.#joining ??= this.#withRetries(joinOnce).finally(() => {
      this.#joining = null;
    });
    return this.#joining;
  }

  async #joinOnce(): Promise<void> {
    const { topic, clients } = this.#cluster;
    const { signal } = this.#closing;
    if (this.#consumer !== null) {
      // Without its id, the client closes without leaving the group.
      this.#memberId = this.#consumer.memberId;
      this.#consumer.memberId = null;
      await this.#leave();
    }
    const { neighbours } = this.#cluster.context;
    signal.throwIfAborted();
    const consumer = clients.consumer({
      clientId: clientIdOf(neighbours?.ownId, this.#ensemble),
      groupId: this.#groupId,
      ...sessionOptionsOf(this.#options.sessionTimeoutMs),
      partitionAssigner: this.#options.spreads ? assignSpread : assignBySubscription,
      protocols: [
        protocolOf(() => ({ partitions: this.#assigned, count: this.#partitions, givesWay: this.#givesWay })),
      ],
    });
    this.#consumer = consumer;
    [consumer.memberId, this.#memberId] = [this.#memberId, null];
    consumer.topics.track(topic);
    consumer.on('consumer:group:join', ({ assignments = [] }) => {
      if (this.#consumer !== consumer) return;
      const partitions = assignments.flatMap((one) => (one.topic === topic ? one.partitions : []));
      this.#assigned = partitions;
      for (const one of this.#latest.keys()) if (!partitions.includes(one)) this.#latest.delete(one);
      this.#admitted ??= this.#admit();
      this.#admitted.then(() => this.member.assign(this.#assigned)).catch((error: unknown) => this.#onFailure(error));
    });
    const joinAgain = (): void => void this.#replace(consumer);
    consumer.on('error', joinAgain);
    // The client would repeat a refused heartbeat in silence. A join reports the cause.
    consumer.on('consumer:heartbeat:error', joinAgain);
    await consumer.joinGroup({});
    if (signal.aborted) await this.#leave();
  }

  async #read(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      await this.#readOnce(await this.#withRetries(() => this.#cluster.layout(RECENT)));
    }
  }

  async #readOnce(layout: TopicLayout): Promise<void> {
    const data = `${layout.cluster}/${layout.topicId}`;
    const isRecreated = data !== this.#data;
    if (isRecreated) {
      this.#cluster.context.log.warn(`topic ${this.#cluster.topic} was created again, and is read from its start`);
      this.#isRecreated = true;
      await this.member.assign([]);
      this.#data = data;
      this.#untold.clear();
      this.#latest.clear();
    } else if (layout.partitions.length <= this.#partitions) {
      this.#reader.fetch(layout);
      if (!this.#closing.signal.aborted) await new Promise<void>((resolve) => (this.#wake = resolve));
      return;
    }
    // Kafka assigns new partitions only when a member joins.
    await this.#joining;
    this.#partitions = layout.partitions.length;
    await this.#join(isRecreated ? 'new member' : 'same member');
  }

  async #keepWaking(): Promise<void> {
    while (!this.#closing.signal.aborted) {
      await this.member.change();
      this.#wake();
    }
  }

  async #keepTelling(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      await this.#cluster.context.clock.wait(TELL_MS, signal).catch(() => {}); // closed
      // Partitions that have failed are due again.
      this.#wake();
      this.#telling ??= this.#tell().finally(() => (this.#telling = null));
    }
  }

  /** Only for Kafka's tools. The znodes are authoritative, so a failure does not matter. */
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
    const { groupId } = consumer;
    const { coordinator, state, members: all } = await this.#cluster.describeGroup(groupId);
    const members = all
      .filter(({ clientId }) => parseClientId(clientId).process === process)
      .map(({ memberId }) => ({ memberId, groupInstanceId: null, reason: 'its process has ended' }));
    if (members.length > 0) {
      this.#cluster.context.log.info(`group ${groupId}: ${process} has ended, and its partitions go to others`);
      // Another process may have removed them already.
      await this.#cluster.call('LeaveGroup', coordinator, [groupId, members]).catch(() => {});
    } else if (state !== 'PreparingRebalance') return;
    // Kafka waits for all members before it assigns the partitions, and would notify this one only with its next heartbeat.
    if (this.#consumer === consumer && this.#joining === null) await this.#rejoin();
  }

  async #commit(offsets: ReadonlyMap<number, number>, isFinal = !this.#options.isExclusive): Promise<void> {
    await commitOffsets(joinedAs(this.#consumer), [{ topic: this.#cluster.topic, offsets }], { isFinal });
  }

  /**
   * The group's offsets in Kafka. Those that are not ours were set by its tools, or by a program that used this group
   * before.
   */
  async #committed(partitions: readonly number[]): Promise<readonly ListedOffset[]> {
    const { consumer, coordinator } = joinedAs(this.#consumer);
    const query = { groupId: this.#groupId, coordinator, topic: this.#cluster.topic, partitions };
    return await fetchOffsets((name, node, request) => callBroker(consumer, name, node, request), query);
  }

  async #leave(): Promise<void> {
    const consumer = this.#consumer;
    this.#consumer = null;
    if (consumer !== null) await closeMember(consumer);
  }

  async #close(): Promise<void> {
    this.#closing.abort(new Error(`group ${this.#options.group} was left`));
    const own = [...this.#latest].filter(([partition]) => this.#assigned.includes(partition));
    for (const [partition] of own) this.#untold.delete(partition);
    await Promise.all([this.#telling, this.#tell()]);
    // If this fails, only a new ensemble notices, and asks a person.
    if (own.length > 0) await this.#commit(new Map(own), true).catch(() => {});
    await this.#leave();
    this.#options.onClosed();
  }
}
