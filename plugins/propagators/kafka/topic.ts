/** A Kafka topic as a propagator: opens it, or creates it, and hands out its parts. */

import {
  type BrokerGroups,
  type CloudEvent,
  type ExternalMember,
  type ExternalTopic,
  type ListedMember,
  type ListedReader,
  type Propagator,
  type Restore,
  type ScannedEvents,
  type ScanStart,
  SerialQueue,
  type StepContext,
  type Subscription,
  type TopicAddress,
  type TopicCursor,
  type TransactionPart,
} from 'threadkeeper/plugin';
import { isRefusal, KafkaCluster, KafkaRefusal, kafkaCode, type TopicLayout } from './cluster.ts';
import { CommitCopies } from './commit-copies.ts';
import { CopyTopics } from './copy-topics.ts';
import { batchesFrom, openCursor, scanFrom } from './cursor.ts';
import { DecidedScans } from './decided-scans.ts';
import { Followers } from './followers.ts';
import { type GroupOptions, joinGroup } from './group.ts';
import { listedOffsets, MergeMember } from './listed-member.ts';
import { offsetsBetween } from './offset-count.ts';
import type { KafkaOptions } from './options.ts';
import { readEnsembleId, refuseOtherApps } from './other-apps.ts';
import type { OwnPurpose } from './own-topics.ts';
import { IdempotentProducer, KafkaWriter } from './producer.ts';
import { fetchPartition, offsetsAt, offsetsAtPlace } from './reading.ts';
import { SplitClaim } from './split-claim.ts';
import { SplitState } from './split-state.ts';
import { StateReads } from './state-reads.ts';
import { StateUndo } from './state-undo.ts';
import { findOrCreate, type NewTopic, newTopicOf } from './topic-checks.ts';
import { surveyTopics } from './topic-survey.ts';
import { KafkaTransactions } from './transactions.ts';

const BATCH_MAX = 1000;
/** In a split state topic, a batch's changes share their transaction with live entries that are written again. */
const SPLIT_BATCH_MAX = 3000;
/** One abort may be a change of the coordinator. */
const LARGE_ATTEMPTS_MAX = 2;
/** A reader that looks for one event decodes its whole fetch. */
const SCAN_BYTES = 256 << 10;
/** How long an open transaction can delay closing. */
const CLOSE_MS = 5000;
/** A write without a response is reported after this time. */
const SILENT_MS = 5000;

/** Resolves once the topic exists, or the first attempt has failed temporarily. @throws KafkaRefusal */
export async function openKafkaTopic(
  options: KafkaOptions,
  context: StepContext,
  groups: BrokerGroups,
): Promise<Propagator> {
  const { purpose = 'events' } = context;
  // A restore needs the earlier state, which compaction removes: see state-undo.ts.
  const needsHistory = purpose === 'state' && groups.restore !== undefined;
  const topic = new KafkaTopic(
    { ...newTopicOf(options, purpose), ...(needsHistory && { timings: {} }) },
    context,
    groups,
  );
  try {
    await topic.opened;
  } catch (error) {
    if (error instanceof KafkaRefusal) await topic.survey(options, error);
    await topic.close();
    throw error;
  }
  await topic.survey(options);
  return topic;
}

/** Null for a user's topic. That includes a dead-letter topic that the user has named, and may let expire. */
function ownPurposeOf({ purpose = 'events', topic }: StepContext): OwnPurpose | null {
  if (purpose === 'letters' && !topic.endsWith('.dead-letters')) return null;
  return purpose === 'events' ? null : purpose;
}

class KafkaTopic implements Propagator {
  readonly guarantee = 'at-least-once';
  /** Only for a state topic. */
  readonly changeLog: SplitState | undefined;
  /** See `openKafkaTopic`. */
  readonly opened: Promise<unknown>;
  readonly external: ExternalTopic = {
    end: () => this.#followers.end(),
    follow: (from, signal) => this.#followers.follow(from, signal),
    layout: async () => {
      await this.#whenOpen;
      const { topicId } = await this.#cluster.withRetries('the topic', () =>
        this.#cluster.layout({ forceUpdate: true }),
      );
      return { topicId, partitions: this.partitionCount() ?? 1 };
    },
    grow: (partitions) => this.#cluster.addPartitions(partitions),
    hasTopic: async (name, signal) => {
      const cluster = this.#cluster;
      return await cluster.withRetries('the topic', () => cluster.hasTopic(cluster.prefix + name), { signal });
    },
    retentionMs: async () => {
      const { 'retention.ms': ms, 'cleanup.policy': policy } = (await this.#cluster.configs()) ?? {};
      return Number(ms) > 0 && policy !== 'compact' ? Number(ms) : null;
    },
    writeFault: (signal) => this.#cluster.writeFault(signal),
    checkGroup: (group, signal) => this.#checkGroup(group, signal),
    listing: {
      address: () => this.#address(),
      offsetsOf: async (group, topic, signal) => {
        const offsets = await listedOffsets(this.#cluster, { group, topic, signal });
        // If the backup is older than the group, the copy of its offsets counts work that the restore has undone.
        return this.#groups.restore ? offsets.filter(({ isOurs }) => !isOurs) : offsets;
      },
      join: (group, reader) => this.#joinListed(group, reader),
    },
    // A program may take any number of events before it settles one.
    join: (group, { from, prefetchBytes = this.#options.prefetchBytes }) =>
      this.#join({ group, from, prefetchBytes, unsettledBytesMax: Number.POSITIVE_INFINITY }),
  };
  readonly bounds: Propagator['bounds'] = {
    commitMax: 8 * BATCH_MAX,
    extent: async (signal) => {
      // Another process may have added partitions, and written to them.
      const { topicId, partitions } = await this.#layout(signal, { forceUpdate: true });
      return { topicId, ends: await this.#offsetsAt([...partitions.keys()], 'written end', signal) };
    },
    startOf: async (partition, signal) => (await this.#offsetsAt([partition], 'start', signal))[0] ?? 0,
    countFrom: (partition, first, signal) => this.#countFrom(partition, first, signal),
    batchesAt: (partition, from, bytesMax, signal) => batchesFrom(this.#cluster, { partition, from, bytesMax }, signal),
    // The reader also looks by itself from time to time, and then meets the same error.
    watch: (listener, signal) => void this.#watch(listener, signal).catch(() => {}),
  };
  readonly rewind: Propagator['rewind'] = {
    storedMsOf: ({ timeMs = null }, isForeign) => (isForeign ? null : timeMs),
    stampsRecords: async () => (await this.#cluster.configs())?.['message.timestamp.type'] === 'LogAppendTime',
    cleanup: async () => {
      const configs = await this.#cluster.configs();
      const { 'retention.ms': ms, 'retention.bytes': bytes, 'cleanup.policy': policies } = configs ?? {};
      if (policies === undefined) return null;
      const policy = !policies.includes('compact') ? 'delete' : policies.includes('delete') ? 'both' : 'compact';
      return { policy, retentionMs: Number(ms) > 0 ? Number(ms) : null, hasSizeLimit: Number(bytes) >= 0 };
    },
    offsetsAt: async (place, signal) => {
      const all = [...(await this.#layout(signal)).partitions.keys()];
      const ask = () => offsetsAtPlace(this.#cluster, all, place);
      const offsets = await this.#cluster.withRetries('reading', ask, { signal });
      return all.map((partition) => offsets.get(partition) ?? 0);
    },
    moveGroup: async (move, signal) => {
      if (this.#groups.move === undefined) throw new Error('this runtime cannot move a group');
      const { cluster, topicId } = await this.#layout(signal);
      return await this.#groups.move(`${cluster}/${topicId}`, this.#cluster.context.topic, move);
    },
    offsetsOf: async (group, signal) => {
      const { cluster, topicId } = await this.#layout(signal);
      return (await this.#groups.offsetsOf?.(`${cluster}/${topicId}`, this.#cluster.context.topic, group)) ?? [];
    },
    groups: async (signal) => {
      const { cluster, topicId } = await this.#layout(signal);
      return (await this.#groups.list?.(`${cluster}/${topicId}`)) ?? [];
    },
  };
  readonly #options: NewTopic;
  readonly #cluster: KafkaCluster;
  readonly #groups: BrokerGroups;
  readonly #whenOpen: Promise<TopicLayout>;
  readonly #writer: KafkaWriter;
  readonly #producer: IdempotentProducer;
  readonly #transactions: KafkaTransactions;
  readonly #reads: StateReads;
  readonly #scans: DecidedScans;
  /** Only for a state topic whose ensemble can be restored. */
  readonly #undo: StateUndo | null;
  readonly #claim: SplitClaim | null;
  readonly #followers: Followers;
  readonly #subscriptions = new Set<Subscription | ListedMember>();
  /** Events get their partitions in the order of the calls. */
  readonly #publishes = new SerialQueue();
  #hasTakenOver = false;
  #hasReachedBrokers = false;

  constructor(options: NewTopic, context: StepContext, groups: BrokerGroups) {
    this.#options = options;
    this.#groups = groups;
    this.#cluster = new KafkaCluster(options, context, groups);
    this.#followers = new Followers(this.#cluster, options);
    const { znodes, restore } = groups;
    const [cluster, isState] = [this.#cluster, context.purpose === 'state'];
    const writer = new KafkaWriter(cluster, { ...options, learnsLimit: isState || context.purpose === 'letters' });
    const producer = new IdempotentProducer(cluster, writer);
    this.#writer = writer;
    this.#producer = producer;
    this.#claim = isState ? new SplitClaim({ cluster, writer, producer, znodes }) : null;
    let onFailure = (): void => {};
    const firstFailure = new Promise<void>((resolve) => {
      onFailure = resolve;
    });
    this.#whenOpen = cluster.withRetries('the topic', () => this.#open(), { onFailure });
    this.#whenOpen.catch(() => {}); // reported by `opened`, and to every user of the topic
    this.opened = Promise.race([this.#whenOpen, firstFailure]);
    const copyTopics = new CopyTopics(cluster, options, ownPurposeOf(context), () => this.#isSplit);
    const copies = new CommitCopies(cluster, copyTopics, znodes);
    this.#transactions = new KafkaTransactions(cluster, { writer, copies, znodes }, this.#whenOpen);
    this.#reads = new StateReads(cluster, options.prefetchBytes);
    this.#scans = new DecidedScans(cluster, this.#transactions, this.#reads);
    this.#undo = isState && restore !== undefined ? this.#makeUndo(restore) : null;
    this.changeLog = this.#claim === null ? undefined : this.#makeSplit(this.#claim);
  }

  #makeUndo(restore: Restore | null): StateUndo {
    const cluster = this.#cluster;
    return new StateUndo({
      cluster,
      transactions: this.#transactions,
      znodes: this.#groups.znodes,
      restore,
      afterRestore: this.#options.afterRestore,
      scan: (partition) => this.#scan(cluster.signal, partition),
      isOrdered: async () => cluster.partitionCount === 1 || (await this.#claim?.take()) === true,
    });
  }

  #makeSplit(claim: SplitClaim): SplitState {
    const [cluster, writer] = [this.#cluster, this.#undo ?? this.#transactions];
    return new SplitState({
      cluster,
      claim,
      znodes: this.#groups.znodes,
      whenOpen: this.#whenOpen,
      mayGrow: this.#options.create,
      prepare: (events, signal, partitionOf) => writer.prepare(events, signal, partitionOf),
      scanShared: () => this.#scanShared(),
    });
  }

  get #isSplit(): boolean {
    return this.changeLog?.isSplit === true;
  }

  get batchMax(): number {
    return this.#isSplit ? SPLIT_BATCH_MAX : BATCH_MAX;
  }

  /** Does nothing if the brokers have not responded. */
  async survey(options: KafkaOptions, refusal?: KafkaRefusal): Promise<void> {
    if (this.#hasReachedBrokers) await surveyTopics(this.#cluster, options, refusal);
  }

  async publish(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    const { starting } = this.#followers;
    if (starting !== null) void this.#publishes.run(() => starting);
    const { written } = await this.#publishes.run(() => this.#producer.enqueue(events, signal));
    await written;
  }

  async prepare(events: readonly CloudEvent[], signal: AbortSignal): Promise<TransactionPart> {
    await this.#followers.starting;
    if (this.changeLog !== undefined) return await this.changeLog.prepare(events, signal);
    // Only a merge has more events. After an error it starts again, with usual commits.
    const attemptsMax = events.length > BATCH_MAX ? LARGE_ATTEMPTS_MAX : Infinity;
    return await this.#transactions.prepare(events, signal, null, attemptsMax);
  }

  faultOf(event: CloudEvent): string | null {
    return this.#writer.faultOf(event);
  }

  problem(): string | null {
    return this.#cluster.problem('an event', SILENT_MS) ?? this.#cluster.problem('a transaction', SILENT_MS);
  }

  async *scan(signal: AbortSignal): AsyncGenerator<readonly CloudEvent[]> {
    await this.#whenOpen;
    await this.#undo?.beforeRead(signal);
    yield* this.#scan(signal, null);
  }

  /** @param partition  null for all */
  async *#scan(signal: AbortSignal, partition: number | null): AsyncGenerator<readonly CloudEvent[]> {
    await this.#transactions.finishOthers();
    const read = async (partitions: readonly number[]) =>
      (
        await openCursor(this.#cluster, { partitions, from: 'start', bytesMax: this.#options.prefetchBytes, signal })
      ).rest(signal);
    if (partition !== null) return yield* await read([partition]);
    if (!this.#cluster.topic.endsWith('.state'))
      return yield* await read([...(await this.#whenOpen).partitions.keys()]);
    // A split leaves tombstones in partition 0. They have to come before the entries in their homes.
    yield* await read([0]);
    const { partitions } = await this.#layout(signal, { forceUpdate: true });
    if (partitions.length > 1) yield* await read([...partitions.keys()].slice(1));
  }

  async *#scanShared(): AsyncGenerator<readonly CloudEvent[]> {
    const { signal } = this.#cluster;
    await this.#undo?.beforeRead(signal);
    await this.#transactions.finishOwn();
    yield* this.#scan(signal, 0);
  }

  async scanFrom(start: ScanStart, signal: AbortSignal): Promise<AsyncIterable<ScannedEvents> | null> {
    const { offset, isTakeover, partition = 0 } = start;
    if ((await this.#whenOpen).partitions.length > 1 && !(await this.changeLog?.isOrdered(signal))) return null;
    await this.#undo?.beforeRead(signal);
    // The first read takes over too. A process that runs alone applies no record that arrives after its store has loaded.
    if (isTakeover || !this.#hasTakenOver) await this.#transactions.finishOthers();
    this.#hasTakenOver = true;
    if (partition === 0) return this.#scans.from(offset, signal);
    return this.scanPartition(partition, offset, signal, this.#options.prefetchBytes);
  }

  untilEventsFrom(offset: number, signal: AbortSignal): Promise<number> {
    return this.#reads.untilEventsFrom(offset, signal);
  }

  scanPartition(
    partition: number,
    offset: number,
    signal: AbortSignal,
    bytesMax = SCAN_BYTES,
  ): AsyncIterable<ScannedEvents> {
    const fetch = (from: number, maxWaitMs: number) =>
      fetchPartition(this.#cluster, { partition, from, maxWaitMs, bytesMax });
    return scanFrom(this.#cluster, { partition, offset, fetch, signal });
  }

  /** A scan of a state topic also leaves out the copies of commits. */
  hasOwnScan(given: Propagator): boolean {
    return given.scanPartition === this.scanPartition && !this.#cluster.topic.endsWith('.state');
  }

  async writtenEnds(): Promise<ReadonlyMap<number, number>> {
    // That may write a dead process's events again.
    await this.#transactions.finishOthers();
    const { partitions } = await this.#cluster.layout();
    return await offsetsAt(this.#cluster, [...partitions.keys()], 'written end');
  }

  async cursor(from: 'start' | 'end', signal: AbortSignal): Promise<TopicCursor> {
    const partitions = [...(await this.#whenOpen).partitions.keys()];
    return await openCursor(this.#cluster, { partitions, from, bytesMax: this.#options.prefetchBytes, signal });
  }

  partitionCount(): number | null {
    return this.#cluster.partitionCount;
  }

  subscribe(group: string, from: 'start' | 'end' = this.#options.from): Subscription {
    const spreads = this.#cluster.context.neighbours !== undefined;
    return this.#join({ group, from, spreads, isExclusive: true }).member;
  }

  async close(): Promise<void> {
    for (const subscription of this.#subscriptions) await subscription.close();
    const { clock } = this.#cluster.context;
    // Another process, or the next start, finishes transactions that stay open.
    await Promise.race([this.#transactions.close(), clock.wait(CLOSE_MS, this.#cluster.signal)]).catch(() => {});
    await this.#followers.close();
    await this.#cluster.close();
  }

  async #countFrom(partition: number, first: number, signal: AbortSignal): Promise<number> {
    const [end = 0] = await this.#offsetsAt([partition], 'written end', signal);
    return await offsetsBetween({ first, end }, async (offset) => {
      for await (const { events } of this.scanPartition(partition, offset, signal, 1))
        if (events[0] !== undefined) return events[0].offset;
      return end;
    });
  }

  #offsetsAt(partitions: readonly number[], place: 'start' | 'written end', signal: AbortSignal): Promise<number[]> {
    const ask = async (): Promise<number[]> => {
      const offsets = await offsetsAt(this.#cluster, partitions, place);
      return partitions.map((partition) => offsets.get(partition) ?? 0);
    };
    return this.#cluster.withRetries('reading', ask, { signal });
  }

  async #layout(signal: AbortSignal, age?: { readonly forceUpdate: boolean }): Promise<TopicLayout> {
    await this.#whenOpen;
    return await this.#cluster.withRetries('the topic', () => this.#cluster.layout(age), { signal });
  }

  async #watch(listener: () => void, signal: AbortSignal): Promise<void> {
    for await (const _ of this.#followers.follow(null, signal)) listener();
  }

  async #checkGroup(group: string, signal: AbortSignal): Promise<void> {
    const cluster = this.#cluster;
    if (cluster.partitionCount === null) return;
    const check = { ...this.#options, groupId: cluster.prefix + group, ensemble: await readEnsembleId(this.#groups) };
    await refuseOtherApps(cluster, { ...check, signal }).catch((error: unknown) => {
      // A start does not wait for the brokers. The member checks again once it has joined.
      if (error instanceof KafkaRefusal) throw error;
    });
  }

  #join(options: Pick<GroupOptions, 'group' | 'from'> & Partial<GroupOptions>): ExternalMember {
    const onClosed = (): void => void this.#subscriptions.delete(joined.member);
    const joined = joinGroup(this.#cluster, this.#groups, {
      ...this.#options,
      ...options,
      whenOpen: this.#whenOpen,
      onClosed,
    });
    this.#subscriptions.add(joined.member);
    return joined;
  }

  #joinListed(group: string, reader: ListedReader): ListedMember {
    const onClosed = (): void => void this.#subscriptions.delete(member);
    const options = { ...this.#options, group, reader, whenOpen: this.#whenOpen, onClosed };
    const member: ListedMember = new MergeMember(this.#cluster, this.#groups, options);
    this.#subscriptions.add(member);
    return member;
  }

  #address(): TopicAddress | null {
    const { clusterId: cluster, topic: name, topicId, partitionCount: partitions } = this.#cluster;
    return partitions === null ? null : { cluster, name, topicId, partitions };
  }

  async #open(): Promise<TopicLayout> {
    const cluster = this.#cluster;
    await cluster.checkVersions();
    this.#hasReachedBrokers = true;
    const purpose = ownPurposeOf(cluster.context);
    return await findOrCreate(cluster, this.#options, purpose, this.#claim).catch((error: unknown) => {
      // If we kept trying, all commits of the pipeline would wait behind the dead letter.
      throw purpose === 'letters' && isRefusal(kafkaCode(error)) ? cluster.refusal(cluster.explain(error)) : error;
    });
  }
}
