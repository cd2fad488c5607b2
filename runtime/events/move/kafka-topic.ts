/**
 * A topic in Apache Kafka as one side of a move, by the optional package @platformatic/kafka.
 *
 * Copies are written in transactions of one transactional id. So a killed move leaves nothing half done, and a new move aborts the
 * transaction of the old one and fences it. Each record gets one more header, its last, with its offset in the source; the last one shows where to continue.
 * Aborted records are skipped by their markers (core/events/move/committed-batches.ts).
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { Admin, fetchV17, Producer, RecordsBatch } from '@platformatic/kafka';
import { eventOfRecord } from '../../../core/events/envelope/passed-record.ts';
import { encodeOffset } from '../../../core/events/groups/group-state.ts';
import { combinePlaces, type GroupPosition } from '../../../core/events/groups/offset-tracker.ts';
import { CommittedBatches } from '../../../core/events/move/committed-batches.ts';
import { isSameRecord, type RecordAtOffset } from '../../../core/events/move/moved-records.ts';
import type { CopiedFrom } from '../../../core/events/topics/copied-from.ts';
import { stateTopicOf } from '../../../core/events/topics/names.ts';
import { hasCode, isError } from '../../../core/kit/errors.ts';
import type { FetchResponse } from '../../../plugins/propagators/kafka/client.ts';
import { readErased } from '../shared/erased-events.ts';
import type { EventZnodes } from '../shared/event-znodes.ts';
import { decompressForeign, FOREIGN_BYTES_MAX } from '../storage/records/batch-compression.ts';
import { brokerGroupsPath } from '../topics/groups/broker-member.ts';
import { placesInZnodes } from '../topics/groups/broker-places.ts';
import { CoordinatorWait, type WaitContext } from './coordinator-wait.ts';
import type { KafkaAddress } from './kafka-address.ts';
import {
  type CopiedRecords,
  firstOf,
  HAS_MEMBERS,
  type MovedGroup,
  type MoveSide,
  type MoveTarget,
} from './move-sides.ts';

const ORIGIN = 'threadkeeper-offset';
const FETCH_BYTES = 1 << 20;
const FETCH_WAIT_MS = 100;
/** Fetches that may come back empty before the end. */
const EMPTY_MAX = 100;
/** For requests, and for transactions that are not ended. */
const TIMEOUT_MS = 60_000;
/** A read is repeated until the cluster has had the time to replace a broker. Other failures end the move, and you repeat it. */
const RETRIES = 20;
const RETRY_MS = 1000;
const TOPIC_RESOURCE = 2;
/** The source of a config that is set for the topic itself. */
const TOPIC_CONFIG = 1;
const EARLIEST = -2n;
const LATEST = -1n;
const READ_COMMITTED = 1;
const READ_UNCOMMITTED = 0;
/** Bits of a batch's attributes. */
const LOG_APPEND_TIME = 8;
const TRANSACTIONAL = 16;
const CONTROL = 32;
/** How often it is asked whether what was created or committed can be seen, and how many times. */
const VISIBLE_EVERY_MS = 50;
const VISIBLE_LOOKS = 1200;
/** Where the last record is looked for first, in offsets before the end. */
const TAIL_OFFSETS = 10;

/** Metadata of offsets that the kafka propagator commits. */
const OURS = 'threadkeeper';

interface ReportedOffset {
  readonly offset: number;
  readonly isOurs: boolean;
}

type KafkaClient = typeof import('../../../plugins/propagators/kafka/client.ts');
type Transaction = Awaited<ReturnType<Producer['beginTransaction']>>;

/** The `kafka` propagator's way of creating clients. @throws Error that names the package where it is not installed */
export async function loadKafkaClient(): Promise<KafkaClient> {
  try {
    return await import('../../../plugins/propagators/kafka/client.ts');
  } catch (error) {
    const isMissing = hasCode(error, 'ERR_MODULE_NOT_FOUND');
    if (!isMissing) throw error;
    throw new Error('the package @platformatic/kafka is missing: npm install @platformatic/kafka@2', {
      cause: error,
    });
  }
}

interface KafkaTopicOptions {
  readonly client: KafkaClient;
  readonly address: KafkaAddress;
  readonly topic: string;
  /** The znodes of the ensemble that the pipelines use. */
  readonly znodes: EventZnodes;
  readonly context: WaitContext;
}

export class KafkaTopic implements MoveSide {
  readonly name: string;
  /** Its name for the propagator, and in Kafka, where it has the prefix. */
  readonly topic: string;
  readonly topicThere: string;
  /** Kafka's id of the topic in this one of its lives. */
  id = '';
  settings: MoveSide['settings'] = { partitions: 0, retentionMs: null, retentionBytes: null, cleanup: 'delete' };
  batchBytesMax: number | null = null;
  /** What a topic that replaces this one keeps. */
  #own: { readonly replicas: number; readonly configs: Readonly<Record<string, string>> } | null = null;
  /** With the brokers' defaults. */
  #configs: Readonly<Record<string, string>> = {};
  /** What it gets if we create it, as far as the cluster allows. */
  #timings: Readonly<Record<string, string>> = {};
  readonly #address: string;
  /** Whether every partition has a leader. */
  #isServed = false;
  readonly #prefix: string;
  /** The groups of other programs that read it without the prefix. */
  readonly #plainGroups = new Set<string>();
  readonly #client: KafkaClient;
  protected readonly znodes: EventZnodes;
  readonly #admin: Admin;
  readonly #wait: CoordinatorWait;
  readonly #makeProducer: () => Producer;

  constructor({ client, address, topic, znodes, context }: KafkaTopicOptions) {
    const { brokers, prefix = '', tls, sasl } = address.options;
    const access = {
      brokers,
      tls: tls === undefined ? null : { ca: null, cert: null, key: null, ...tls },
      sasl:
        sasl === undefined ? null : { username: null, password: null, passwordFile: null, tokenFile: null, ...sasl },
    };
    this.topic = topic;
    this.topicThere = prefix + topic;
    this.name = `topic ${this.topicThere} at ${brokers.join(',')}`;
    this.#wait = new CoordinatorWait(this.name, context);
    const clients = new client.KafkaClients(access, process.cwd(), this.#wait);
    const options = { clientId: 'threadkeeper-move', timeout: TIMEOUT_MS, retries: 3 };
    this.#client = client;
    this.znodes = znodes;
    this.#prefix = prefix;
    this.#address = clients.brokers[0] ?? '';
    this.#admin = clients.admin(options);
    this.#makeProducer = () =>
      clients.producer({ ...options, transactionalId: `${prefix}threadkeeper-move-${topic}`, idempotent: true });
  }

  /** Reads its partitions and settings. @returns false if there is no such topic */
  async find(): Promise<boolean> {
    const fault = await this.#client.versionFault(this.#admin);
    if (fault !== null) throw new RangeError(`${this.name}: ${fault}`);
    if (!(await this.#admin.listTopics()).includes(this.topicThere)) return false;
    const found = (await this.#admin.metadata({ topics: [this.topicThere], forceUpdate: true })).topics.get(
      this.topicThere,
    );
    this.id = found?.id ?? '';
    this.#isServed = found?.partitions.every(({ leader }) => leader >= 0) ?? false;
    const resources = [
      { resourceType: TOPIC_RESOURCE, resourceName: this.topicThere, configurationKeys: null } as const,
    ];
    const [described] = await this.#patiently(() => this.#admin.describeConfigs({ resources }));
    const configs = new Map(described?.configs.map(({ name, value }) => [name, value ?? '']));
    const own = described?.configs.filter(({ configSource }) => configSource === TOPIC_CONFIG) ?? [];
    this.#own = {
      replicas: found?.partitions[0]?.replicas.length ?? -1,
      configs: Object.fromEntries(own.map(({ name, value }) => [name, value ?? ''])),
    };
    this.#configs = Object.fromEntries(configs);
    this.batchBytesMax = limitIn(configs.get('max.message.bytes'));
    const policy = configs.get('cleanup.policy') ?? 'delete';
    this.settings = {
      partitions: found?.partitionsCount ?? 0,
      retentionMs: limitIn(configs.get('retention.ms')),
      retentionBytes: limitIn(configs.get('retention.bytes')),
      cleanup: !policy.includes('compact') ? 'delete' : policy.includes('delete') ? 'both' : 'compact',
    };
    return true;
  }

  /** Whether it is a change log with a partition for each one of its pipeline's input. Call it after `find`. */
  async isSplit(): Promise<boolean> {
    const { MARK_PARTITION, isSplitMark } = this.#client;
    if (!this.topic.endsWith(stateTopicOf('')) || this.settings.partitions <= MARK_PARTITION) return false;
    const end = (await this.#offsetsAt(LATEST))[MARK_PARTITION] ?? 0;
    return isSplitMark((await firstOf(this.#scan(MARK_PARTITION, 0, end)))?.record.key);
  }

  /** Call it between `find` and `create`. @throws RangeError if the topic would lose what a pipeline keeps in it */
  useFor(purpose: 'state' | 'letters'): void {
    this.#timings = this.#client.TIMINGS[purpose];
    const { partitions } = this.settings;
    const facts = { purpose, topic: this.topicThere, broker: this.#address, partitions, configs: this.#configs };
    const fault = this.#client.faultsOf(facts).find(({ isSevere }) => isSevere);
    if (fault !== undefined) throw new RangeError(`${this.name}: ${fault.text}`);
  }

  /** With as many partitions and the same deletion as the other side. */
  async create({ partitions, retentionMs, retentionBytes, cleanup }: MoveSide['settings']): Promise<void> {
    const settings = {
      ...this.#own?.configs,
      'cleanup.policy': cleanup === 'both' ? 'compact,delete' : cleanup,
      'retention.ms': String(retentionMs ?? -1),
      'retention.bytes': String(retentionBytes ?? -1),
      'message.timestamp.type': 'CreateTime',
    };
    await this.#client.createWithTimings({ settings, timings: this.#timings }, (configs) =>
      this.#admin.createTopics({
        topics: [this.topicThere],
        partitions,
        replicas: this.#own?.replicas ?? -1,
        configs: Object.entries(configs).map(([name, value]) => ({ name, value })),
      }),
    );
    // The brokers learn of the new topic one after another.
    for (let look = 1; !(await this.find()) || this.settings.partitions < partitions || !this.#isServed; look += 1) {
      if (look === VISIBLE_LOOKS) throw new Error(`${this.name} was created and has no partitions: repeat the move`);
      await pause(VISIBLE_EVERY_MS);
    }
  }

  /** Resolves once the brokers no longer list it. */
  async delete(): Promise<void> {
    await this.#admin.deleteTopics({ topics: [this.topicThere] });
    for (let look = 1; (await this.#admin.listTopics()).includes(this.topicThere); look += 1) {
      if (look === VISIBLE_LOOKS) throw new Error(`${this.name} was deleted and is still there: repeat the move`);
      await pause(VISIBLE_EVERY_MS);
    }
    this.#admin.clearMetadata();
    this.settings = { ...this.settings, partitions: 0 };
  }

  async countPartitions(): Promise<number> {
    const { topics } = await this.#patiently(() =>
      this.#admin.metadata({ topics: [this.topicThere], forceUpdate: true }),
    );
    return topics.get(this.topicThere)?.partitionsCount ?? 0;
  }

  async hasOpenTransaction(): Promise<boolean> {
    const written = await this.#offsetsAt(LATEST, READ_UNCOMMITTED);
    return (await this.#offsetsAt(LATEST)).some((decided, partition) => decided < (written[partition] ?? 0));
  }

  /** After the last record whose transaction is decided. */
  ends(): Promise<readonly number[]> {
    return this.#offsetsAt(LATEST);
  }

  async startOf(partition: number): Promise<number> {
    return (await this.#offsetsAt(EARLIEST))[partition] ?? 0;
  }

  scan(partition: number, from: number, end: number): AsyncGenerator<readonly RecordAtOffset[]> {
    return this.#scan(partition, from, end);
  }

  async *#scan(partition: number, from: number, end: number): AsyncGenerator<readonly RecordAtOffset[]> {
    if (from >= end) return;
    const committed = new CommittedBatches<RecordAtOffset>();
    const start = await this.startOf(partition);
    let empty = 0;
    // The marker of a record before `end` may come after it.
    for (let at = Math.max(from, start); (committed.waiting?.offset ?? at) < end;) {
      const batches = await this.#fetch(partition, at);
      for (const batch of batches) {
        const items = batch.attributes & CONTROL ? [] : recordsOf(batch);
        const transaction = batch.attributes & TRANSACTIONAL ? batch.producerId : null;
        const decided = committed.add({ transaction, ends: markerOf(batch), items });
        const wanted = decided.filter(({ offset }) => offset >= from && offset < end);
        // The copies of commits stay behind: an erase could not find a key's data in them.
        yield wanted.filter(({ record }) => !this.#client.isCopy(this.topicThere, record.key));
        at = Number(batch.firstOffset) + batch.lastOffsetDelta + 1;
      }
      empty = batches.length === 0 ? empty + 1 : 0;
      if (empty > EMPTY_MAX)
        throw new Error(`${this.name}, partition ${partition}: nothing follows offset ${at} of ${end}`);
    }
  }

  /** What our own pipelines have told Kafka may be older than what they know. What others have set there counts. */
  async groups(): Promise<readonly MovedGroup[]> {
    const own = await placesInZnodes(this.znodes, { broker: await this.#broker(), topic: this.topic });
    const told = await this.#patiently(() => this.#committed());
    const names = [...new Set([...told.keys(), ...own.keys()])];
    const groups = names.map((group) => {
      const positions = Array.from({ length: this.settings.partitions }, (_, partition): GroupPosition | null => {
        const known = own.get(group)?.get(partition) ?? null;
        const { offset = null, isOurs = true } = told.get(group)?.get(partition) ?? {};
        if (known !== null && (isOurs || known.offset === offset))
          return combinePlaces(known, { offset: offset ?? 0, ahead: [] });
        return offset === null ? null : { offset, ahead: [] };
      });
      return { group, positions, isOnlyAtBroker: !own.has(group) };
    });
    return groups.filter(({ positions }) => positions.some((position) => position !== null));
  }

  async hasMembers(group: string): Promise<boolean> {
    const known = (await this.#patiently(() => this.#admin.listGroups())).get(this.#groupThere(group));
    return known !== undefined && !['Empty', 'Dead'].includes(known.state);
  }

  async setOffsets({ group, positions, role = 'reader' }: MovedGroup): Promise<string | null> {
    if (await this.hasMembers(group)) return HAS_MEMBERS;
    const moved = positions.flatMap((position, partition) => (position === null ? [] : { partition, ...position }));
    if (moved.length === 0) return null;
    if (role !== 'reader' && !(await this.#claim(group)) && role === 'merge') return 'another program has it there';
    // Kafka lets a group's offsets expire, and has no place for what was handled out of order.
    const path = `${brokerGroupsPath(await this.#broker())}/${group}/${this.topic}`;
    for (const { partition, offset, ahead } of role === 'merge' ? [] : moved) {
      // A pipeline that has been here before would take a changed znode for a seek, and clear its waiting events.
      await this.znodes.removeTree(`${path}/${partition}`);
      await this.znodes.ensure(`${path}/${partition}`, encodeOffset({ offset, ahead, member: '', generation: 0 }));
    }
    const partitionOffsets = moved.map(({ partition, offset }) => ({ partition, offset: BigInt(offset) }));
    const offsets = { groupId: this.#groupThere(group), topics: [{ name: this.topicThere, partitionOffsets }] };
    await this.atCoordinator(() => this.#admin.alterConsumerGroupOffsets(offsets));
    return null;
  }

  /** Notes that the group of a stream that merges is ours, if it is new. Our offsets would look like another program's. */
  async #claim(group: string): Promise<boolean> {
    const [cluster = ''] = (await this.#broker()).split('/');
    const groupId = this.#groupThere(group);
    const path = this.#client.ownGroupPath(group, { cluster, groupId });
    if (!(await this.#patiently(() => this.#admin.listGroups())).has(groupId)) await this.znodes.ensure(path);
    return (await this.znodes.read(path)) !== null;
  }

  /** The client's own retries keep asking a broker that is not the coordinator. `act` has to look it up again. */
  protected atCoordinator<Result>(act: () => Promise<Result>): Promise<Result> {
    return this.#patiently(act, (code) => code === 'NOT_COORDINATOR');
  }

  producer(): Producer {
    return this.#makeProducer();
  }

  async close(): Promise<void> {
    await this.#admin.close();
  }

  #groupThere(group: string): string {
    return this.#plainGroups.has(group) ? group : this.#prefix + group;
  }

  /** As the propagator names the topic's data. */
  async #broker(): Promise<string> {
    const { id: cluster } = await this.#admin.metadata({ topics: [this.topicThere] });
    return `${cluster}/${this.id}`;
  }

  /** By group and partition. */
  async #committed(): Promise<ReadonlyMap<string, ReadonlyMap<number, ReportedOffset>>> {
    const groups = [...(await this.#admin.listGroups()).keys()];
    const found = groups.length === 0 ? [] : await this.#admin.listConsumerGroupOffsets({ groups });
    const byGroup = new Map<string, ReadonlyMap<number, ReportedOffset>>();
    for (const { groupId, topics } of found) {
      const known = topics.find(({ name }) => name === this.topicThere)?.partitions ?? [];
      const told = known.filter(({ committedOffset }) => committedOffset >= 0n);
      const hasPrefix = groupId.startsWith(this.#prefix);
      if (told.length === 0 || (!hasPrefix && groups.includes(this.#prefix + groupId))) continue;
      if (!hasPrefix) this.#plainGroups.add(groupId);
      const offsets = told.map(({ partitionIndex, committedOffset, metadata }) => {
        return [
          partitionIndex,
          { offset: Number(committedOffset), isOurs: metadata?.startsWith(OURS) === true },
        ] as const;
      });
      byGroup.set(hasPrefix ? groupId.slice(this.#prefix.length) : groupId, new Map(offsets));
    }
    return byGroup;
  }

  async #offsetsAt(timestamp: bigint, isolationLevel: 0 | 1 = READ_COMMITTED): Promise<readonly number[]> {
    const length = this.settings.partitions;
    const partitions = Array.from({ length }, (_, partitionIndex) => ({ partitionIndex, timestamp }));
    const topics = [{ name: this.topicThere, partitions }];
    const [found] = await this.#patiently(() => this.#admin.listOffsets({ topics, isolationLevel }));
    const offsets = new Map(found?.partitions.map((one) => [one.partitionIndex, Number(one.offset)]));
    return partitions.map(({ partitionIndex }) => offsets.get(partitionIndex) ?? 0);
  }

  async #fetch(partition: number, offset: number): Promise<readonly RecordsBatch[]> {
    const asked = {
      partition,
      fetchOffset: BigInt(offset),
      partitionMaxBytes: FETCH_BYTES,
      currentLeaderEpoch: -1,
      lastFetchedEpoch: -1,
    };
    const topics = [{ topicId: this.id, partitions: [asked] }];
    const request: fetchV17.FetchRequest = [FETCH_WAIT_MS, 1, FETCH_BYTES, READ_UNCOMMITTED, 0, -1, topics, [], ''];
    const { responses } = await this.#patiently(async (): Promise<FetchResponse> => {
      const metadata = await this.#admin.metadata({ topics: [this.topicThere] });
      const leader = metadata.topics.get(this.topicThere)?.partitions[partition]?.leader ?? -1;
      return await this.#client.callBroker(this.#admin, 'Fetch', leader, request);
    });
    const unpacking = { decompress: decompressForeign, batchBytesMax: FOREIGN_BYTES_MAX };
    const reading = { ...unpacking, from: 0, budget: { bytes: this.#client.DECODED_BYTES_MAX }, isWhole: true };
    return this.#client.unpackBatches(responses[0]?.partitions[0]?.packed ?? Buffer.alloc(0), reading);
  }

  async #patiently<Result>(
    act: () => Promise<Result>,
    isTemporary = (code: string) => !/AUTH|CORRUPT/.test(code),
  ): Promise<Result> {
    for (let retry = 0; ; retry += 1) {
      try {
        return await act();
      } catch (error) {
        const isLasting = !isTemporary(this.#client.kafkaCode(error) ?? '');
        if (retry === RETRIES || isLasting || this.#wait.isOver || this.#admin.closed) throw error;
        this.#admin.clearMetadata();
        await pause(RETRY_MS);
      }
    }
  }
}

/** A topic of Kafka that is copied here. */
export class KafkaSource extends KafkaTopic {
  #erased: ReturnType<typeof readErased> | undefined;

  /** Without the events of erased keys, which nothing would hide in the copy. No erase runs beside a move. */
  override async *scan(partition: number, from: number, end: number): AsyncGenerator<readonly RecordAtOffset[]> {
    const { topic, id: topicId } = this;
    this.#erased ??= readErased({ topic, topicId }, (path) => this.znodes.read(path));
    const isErased = await this.#erased;
    const isKept = ({ record, offset, timeMs }: RecordAtOffset): boolean =>
      !isErased?.({ event: eventOfRecord(record, { topic, partition, offset, timeMs }), offset }, partition);
    for await (const records of super.scan(partition, from, end)) yield records.filter(isKept);
  }

  /** For a topic that came from here: the offset after the record that had the last offset below `highWater` here. */
  async placeBehind(partition: number, highWater: number): Promise<number | null> {
    let place: number | null = null;
    for await (const records of this.scan(partition, 0, (await this.ends())[partition] ?? 0)) {
      for (const { offset, origin } of records) {
        if (origin !== null && origin >= highWater) return place;
        if (origin !== null) place = offset + 1;
      }
    }
    return place;
  }
}

export class KafkaTarget extends KafkaTopic implements MoveTarget {
  readonly listsMerges = true;
  places: readonly number[] = [];
  #producer: Producer | null = null;
  /** Begun, and nothing sent in it. */
  #transaction: Transaction | null = null;
  /** Offset of the last record that was sent, by partition. */
  readonly #sent = new Map<number, number>();

  /** How much of this topic a move back has brought to the source. Those records need no origin. */
  #returned: CopiedFrom['partitions'] = [];

  /**
   * Makes the topic, or finds out how far an earlier copy has come.
   * @param copied  what the source has received from Kafka
   * @throws RangeError for a topic that has something else
   */
  async begin(source: MoveSide, copied: CopiedFrom | null): Promise<void> {
    if (!(await this.find())) await this.create(source.settings);
    this.#returned = copied?.source === this.id ? copied.partitions : [];
    const { partitions } = this.settings;
    if (partitions !== source.settings.partitions) {
      const counts = `${partitions} partitions, and ${source.name} has ${source.settings.partitions}`;
      throw new RangeError(
        `${this.name} has ${counts}: keys would change theirs. Name another topic, or delete it there`,
      );
    }
    this.#sent.clear();
    await this.atCoordinator(async () => {
      await this.#closeProducer();
      this.#producer = this.producer();
      // This aborts a transaction that an earlier move has left open, before anything is read.
      this.#transaction = await this.#beginTransaction();
    });
    const [ends, sourceEnds] = [await this.ends(), await source.ends()];
    this.places = await Promise.all(
      ends.map((end, partition) => this.#placeIn(partition, end, { source, end: sourceEnds[partition] ?? 0 })),
    );
  }

  /** Kafka answers a commit before it can be read. */
  override async ends(): Promise<readonly number[]> {
    for (let look = 1; look <= VISIBLE_LOOKS; look += 1) {
      const ends = await super.ends();
      if ([...this.#sent].every(([partition, last]) => (ends[partition] ?? 0) > last)) return ends;
      await pause(VISIBLE_EVERY_MS);
    }
    throw new Error(`${this.name} does not show what was committed: repeat the move`);
  }

  /** @throws Error for a record that was not copied from here, or twice */
  override async *scan(partition: number, from: number, end: number): AsyncGenerator<readonly RecordAtOffset[]> {
    const returned = this.#returned[partition]?.next ?? 0;
    let last = -1;
    for await (const records of super.scan(partition, from, end)) {
      for (const { origin, offset } of records) {
        if (offset < returned) continue;
        const problem = origin === null ? 'was not copied from here' : origin <= last ? 'is there twice' : null;
        if (problem !== null) throw new Error(`${this.name}: the record ${partition}/${offset} ${problem}`);
        last = origin ?? last;
      }
      yield records.map((placed) => (placed.offset < returned ? { ...placed, origin: null } : placed));
    }
  }

  async append(copied: readonly CopiedRecords[]): Promise<void> {
    const transaction = this.#transaction ?? (await this.#beginTransaction());
    this.#transaction = null;
    const messages = copied.flatMap(({ partition, records }) =>
      records.map((placed) => ({ topic: this.topicThere, partition, ...messageOf(placed) })),
    );
    try {
      const { offsets = [] } = await transaction.send({ messages, acks: -1 });
      await transaction.commit();
      for (const { partition, offset } of offsets) {
        const count = copied.find((one) => one.partition === partition)?.records.length ?? 0;
        this.#sent.set(partition, Number(offset) + count - 1);
      }
    } catch (error) {
      await transaction.abort().catch(() => undefined); // Kafka does so itself, later
      if (!isTooLarge(error)) throw error;
      throw new Error(`${this.name} refuses records of this size: raise its max.message.bytes and repeat the move`, {
        cause: error,
      });
    }
  }

  override async close(): Promise<void> {
    await this.#closeProducer();
    await super.close();
  }

  async #closeProducer(): Promise<void> {
    await this.#transaction?.cancel();
    await this.#producer?.close(true);
    [this.#transaction, this.#producer] = [null, null];
  }

  async #beginTransaction(): Promise<Transaction> {
    if (this.#producer === null) throw new Error(`${this.name} is not open for a copy`);
    // -1: whichever Kafka gives for the transactional id. The package would ask for 0.
    return await this.#producer.beginTransaction({ producerId: -1n, producerEpoch: -1 });
  }

  async #last(partition: number, end: number): Promise<RecordAtOffset | null> {
    for (let back = TAIL_OFFSETS; ; back *= 10) {
      let last: RecordAtOffset | null = null;
      for await (const records of super.scan(partition, Math.max(0, end - back), end)) last = records.at(-1) ?? last;
      if (last !== null || back >= end) return last;
    }
  }

  async #placeIn(partition: number, end: number, from: { source: MoveSide; end: number }): Promise<number> {
    const last = await this.#last(partition, end);
    const returned = this.#returned[partition] ?? { next: 0, end: 0 };
    if (last === null) return 0;
    if (last.offset < returned.next) return returned.end;
    const { origin } = last;
    if (origin !== null && origin < from.end) {
      const there = await firstOf(from.source.scan(partition, origin, origin + 1));
      // The source may have deleted it meanwhile.
      if (there === undefined || isSameRecord(there, last)) return origin + 1;
    }
    const what = `partition ${partition} has a record that is not from here at offset ${last.offset}`;
    throw new RangeError(`${this.name} has other data: ${what}. Name another topic, or delete it there`);
  }
}

/** The client wraps Kafka's error in lists of its own. */
function isTooLarge(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.some(isTooLarge);
  return isError(error) && 'apiId' in error && error.apiId === 'MESSAGE_TOO_LARGE';
}

function messageOf({ offset, timeMs, record: { key, value, headers } }: RecordAtOffset) {
  const named = [...headers, [ORIGIN, Buffer.from(String(offset))] as const];
  return {
    timestamp: BigInt(timeMs),
    // The names are objects, so the map keeps repeated ones. The client takes null values, although its types do not say so.
    headers: new Map(named.map(([name, text]) => [Buffer.from(name), text as Buffer])),
    ...(key === null ? {} : { key }),
    ...(value === null ? {} : { value }),
  };
}

function recordsOf({
  firstOffset,
  firstTimestamp,
  maxTimestamp,
  attributes,
  records,
}: RecordsBatch): readonly RecordAtOffset[] {
  return records.map(({ key, value, headers, offsetDelta, timestampDelta }) => {
    const named = headers.map(([name, text]) => [String(name ?? ''), text] as const);
    const origin = named.at(-1)?.[0] === ORIGIN ? named.pop()?.[1] : undefined;
    const timeMs = Number(attributes & LOG_APPEND_TIME ? maxTimestamp : firstTimestamp + timestampDelta);
    return {
      offset: Number(firstOffset) + offsetDelta,
      timeMs,
      record: { key, value, headers: named },
      origin: origin === undefined ? null : Number(origin),
    };
  });
}

/** A marker's key is its version and its type, 2 bytes each: 0 aborts, 1 commits. */
function markerOf({ attributes, records }: RecordsBatch): 'commit' | 'abort' | null {
  if (!(attributes & CONTROL)) return null;
  return records[0]?.key?.readInt16BE(2) === 1 ? 'commit' : 'abort';
}

function limitIn(text: string | undefined): number | null {
  const value = Number(text ?? -1);
  return value < 0 ? null : value;
}
