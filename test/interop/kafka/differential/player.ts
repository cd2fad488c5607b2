/**
 * Plays a sequence of actions on one server, and tells what it answered, in words that have to be the same on every server: producer ids
 * and member ids are replaced by their order, times and leader epochs are left out.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { readBatchHeader } from '../../../../core/events/batch-bytes/batch-header.ts';
import type { Api } from '../../../../core/events/kafka/api.ts';
import { apis } from '../../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import type { Fields, ReadOf, WrittenOf } from '../../../../core/events/kafka/field.ts';
import { RecordBatchWriter } from '../../../../core/events/records/record-batch-writer.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { compressBatch } from '../../../../runtime/events/storage/records/batch-compression.ts';
import { KafkaClient } from '../../../support/kafka-client.ts';
import {
  type Action,
  type ActionOf,
  type As,
  type LogPosition,
  type Partition,
  TOPICS,
  TRANSACTIONAL_PRODUCERS,
} from './action.ts';

interface Identity {
  readonly producerId: number;
  readonly producerEpoch: number;
}

interface Producer {
  readonly identity: Identity;
  readonly before: Identity;
}

interface Member {
  readonly memberId: string;
  readonly generationId: number;
}

interface Written {
  readonly baseSequence: number;
  readonly count: number;
}

const TIME = 1_700_000_000_000;
const DAY_MS = 86_400_000;
/** One for each producer, because Apache Kafka remembers the sequence of a transactional batch that it has refused. */
const strangerFor = (producer: number): Identity => ({ producerId: 987_654_321 + producer, producerEpoch: 0 });
const NOBODY: Member = { memberId: '', generationId: -1 };
const SETTLES_WITHIN_MS = 30_000;
const LARGE_BYTES = 1_100_000;
const PROTOCOL = { name: 'range', metadata: Buffer.from('subscription') };

export class Player {
  readonly #client: KafkaClient;
  readonly #prefix: string;
  readonly #topicIds = new Map<string, string>();
  readonly #producers = new Map<number, Producer>();
  /** What each identity has written last, by partition. */
  readonly #written = new Map<string, Written>();
  readonly #members = new Map<string, Member>();
  readonly #labels = new Map<number | string, string>();

  private constructor(client: KafkaClient, prefix: string) {
    this.#client = client;
    this.#prefix = prefix;
  }

  /** @param prefix  of topics, groups and transactional ids, which are new to the server */
  static async play(address: string, prefix: string, actions: readonly Action[]): Promise<readonly string[]> {
    const player = new Player(await KafkaClient.connect(address), prefix);
    try {
      await player.#createTopics();
      const told: string[] = [];
      for (const action of actions) told.push(JSON.stringify(await player.#play(action)).replaceAll(prefix, ''));
      return told;
    } finally {
      await player.#client.close();
    }
  }

  async #createTopics(): Promise<void> {
    const topics = Object.entries(TOPICS).map(([name, numPartitions]) => ({
      name: this.#prefix + name,
      numPartitions,
      replicationFactor: -1,
      assignments: [],
      configs: [{ name: 'cleanup.policy', value: name === 'tables' ? 'compact' : 'delete' }],
    }));
    await this.#client.ask(apis.createTopics, 5, { topics, timeoutMs: 30_000, validateOnly: false });
    const wanted = topics.map(({ name }) => ({ name }));
    await this.#until(async () => {
      const { topics: found } = await this.#client.ask(apis.metadata, 12, {
        topics: wanted,
        allowAutoTopicCreation: false,
      });
      for (const { name, topicId } of found) this.#topicIds.set(name ?? '', topicId);
      return found.every(({ errorCode }) => errorCode === 0);
    });
    await this.#wakeCoordinators();
    // Metadata names a leader before it serves.
    const partitions = Object.entries(TOPICS).flatMap(([topic, count]) =>
      Array.from({ length: count }, (_, partition) => ({ topic, partition })),
    );
    for (const partition of partitions) await this.#until(async () => (await this.#list(partition, -1))[0] === 0);
  }

  /** Apache Kafka makes the topics of its coordinators when somebody first looks for one. */
  async #wakeCoordinators(): Promise<void> {
    const transactionalId = `${this.#prefix}first`;
    await this.#until(async () => {
      for (const keyType of [0, 1]) {
        const { errorCode } = await this.#client.ask(apis.findCoordinator, 3, { key: transactionalId, keyType });
        if (errorCode !== KafkaErrorCode.none) return false;
      }
      const request = { transactionalId, transactionTimeoutMs: 60_000 };
      const { errorCode } = await this.#client.ask(apis.initProducerId, 4, request);
      return errorCode === KafkaErrorCode.none;
    });
  }

  #play(action: Action): Promise<unknown> {
    switch (action.do) {
      case 'initProducerId':
        return this.#init(action);
      case 'produce':
        return this.#produce(action);
      case 'fetch':
        return this.#fetch(action);
      case 'listOffsets':
        return this.#list(action, action.timestamp < 0 ? action.timestamp : TIME + action.timestamp, action);
      case 'deleteRecords':
        return this.#deleteRecords(action);
      case 'addPartitionsToTxn':
        return this.#addPartitions(action);
      case 'addOffsetsToTxn':
        return this.#addOffsets(action);
      case 'txnOffsetCommit':
        return this.#commitInTransaction(action);
      case 'endTxn':
        return this.#end(action);
      case 'describeTransactions':
        return this.#describeTransaction(action);
      case 'offsetCommit':
        return this.#commit(action);
      case 'offsetFetch':
        return this.#fetchOffsets(action);
      case 'joinGroup':
        return this.#join(action);
      case 'syncGroup':
        return this.#sync(action);
      case 'heartbeat':
        return this.#heartbeat(action);
      case 'leaveGroup':
        return this.#leave(action);
      case 'describeGroups':
        return this.#describeGroup(action);
    }
  }

  async #init({ version, producer, as, timeoutMs }: ActionOf<'initProducerId'>): Promise<unknown> {
    const isTransactional = producer < TRANSACTIONAL_PRODUCERS;
    const expected = as === null || version < 3 ? { producerId: -1, producerEpoch: -1 } : this.#identity(producer, as);
    // Clients end their transaction before they ask for another epoch.
    if (isTransactional && as === 'itself')
      await this.#end({ do: 'endTxn', version: 4, producer, as, isCommit: false });
    const { errorCode, producerId, producerEpoch } = await this.#ask(apis.initProducerId, version, {
      transactionalId: isTransactional ? this.#transactionalId(producer) : null,
      transactionTimeoutMs: timeoutMs,
      ...expected,
    });
    if (errorCode !== 0) return errorCode;
    const before = this.#producers.get(producer)?.identity ?? strangerFor(producer);
    this.#producers.set(producer, { identity: { producerId, producerEpoch }, before });
    return [this.#label('producer', producerId), producerEpoch];
  }

  async #produce(action: ActionOf<'produce'>): Promise<unknown> {
    const { topic, partition, producer, version, acks, isTransactional } = action;
    const identity = producer === null ? null : this.#identity(producer, action.as);
    const place = `${identity?.producerId}/${identity?.producerEpoch}/${topic}/${partition}`;
    const written = this.#next(action, this.#written.get(place));
    const isNamed = isTransactional && producer !== null && producer < TRANSACTIONAL_PRODUCERS;
    const { responses } = await this.#client.ask(apis.produce, version, {
      transactionalId: isNamed ? this.#transactionalId(producer) : null,
      acks,
      timeoutMs: 30_000,
      topicData: [
        {
          name: this.#prefix + topic,
          partitionData: [{ index: partition, records: batchFor(action, { identity, ...written }) }],
        },
      ],
    });
    const [told] = responses[0]?.partitionResponses ?? [];
    if (told?.errorCode === 0) this.#written.set(place, written);
    return [codeAt(action, told?.errorCode), told?.baseOffset, told?.errorCode === 0 ? told.logStartOffset : null];
  }

  #next({ sequence, count }: ActionOf<'produce'>, last: Written | undefined): Written {
    const next = last === undefined ? 0 : last.baseSequence + last.count;
    if (sequence === 'again' && last !== undefined) return last;
    return { baseSequence: sequence === 'gap' ? next + 3 : sequence === 'first' ? 0 : next, count };
  }

  async #fetch(action: ActionOf<'fetch'>): Promise<unknown> {
    const { version, topic, partition, isCommitted, bytesMax, partitionBytesMax } = action;
    const name = this.#prefix + topic;
    const { errorCode, responses } = await this.#client.ask(apis.fetch, version, {
      maxWaitMs: 0,
      minBytes: 1,
      maxBytes: bytesMax,
      isolationLevel: isCommitted ? 1 : 0,
      topics: [
        {
          topic: name,
          topicId: this.#topicIds.get(name) ?? '',
          partitions: [
            { partition, fetchOffset: await this.#offset(action, action.from), partitionMaxBytes: partitionBytesMax },
          ],
        },
      ],
    });
    const [told] = responses[0]?.partitions ?? [];
    const { lines, last } = this.#batchesIn(told?.records ?? Buffer.alloc(0));
    const aborted = told?.abortedTransactions
      ?.filter(({ firstOffset }) => firstOffset <= last)
      .map(({ producerId, firstOffset }) => `${this.#label('producer', producerId)} from ${firstOffset}`);
    return [
      errorCode,
      codeAt(action, told?.errorCode),
      told?.highWatermark,
      told?.lastStableOffset,
      told?.logStartOffset,
      told?.errorCode === 0 ? (aborted?.sort() ?? null) : null,
      lines,
    ];
  }

  /** Up to the first marker, where Apache Kafka ends an answer, and without one that is cut off at the end. */
  #batchesIn(records: Buffer): { readonly lines: readonly string[]; readonly last: number } {
    const lines: string[] = [];
    let last = -1;
    for (let at = 0; at + 12 <= records.length;) {
      if (at + 12 + records.readInt32BE(at + 8) > records.length) break;
      const header = readBatchHeader(records, at);
      const { baseOffset, lastOffsetDelta, codec, isTransactional, isControl, recordCount, baseSequence } = header;
      if (isControl && lines.length > 0) break;
      const kind = isControl ? 'marker' : isTransactional ? 'transactional' : 'plain';
      const { producerId, producerEpoch } = header;
      const by = producerId < 0 ? 'nobody' : `${this.#label('producer', producerId)}/${producerEpoch}`;
      lines.push(`${baseOffset}+${lastOffsetDelta} ${kind} ${codec} ${recordCount} by ${by} ${baseSequence}`);
      last = baseOffset + lastOffsetDelta;
      at += header.bytes;
      if (isControl) break;
    }
    return { lines, last };
  }

  async #list(
    { topic, partition }: Partition,
    timestamp: number,
    { version = 7, isCommitted = false } = {},
  ): Promise<unknown[]> {
    const { topics } = await this.#client.ask(apis.listOffsets, version, {
      isolationLevel: isCommitted ? 1 : 0,
      topics: [{ name: this.#prefix + topic, partitions: [{ partitionIndex: partition, timestamp }] }],
    });
    const [told] = topics[0]?.partitions ?? [];
    const timeMs = told?.timestamp ?? -1;
    // Apache Kafka finds markers too, which have its own time and no reader sees.
    const isMarker = timeMs > DAY_MS + TIME;
    return [codeAt({ topic, partition }, told?.errorCode), isMarker ? -1 : told?.offset, isMarker ? -1 : timeMs];
  }

  async #offset(partition: Partition, place: LogPosition): Promise<number> {
    const start = Number((await this.#list(partition, -2))[1]);
    const end = Number((await this.#list(partition, -1))[1]);
    const places = { start, middle: Math.floor((start + end) / 2), end, beyond: end + 1, before: start - 1 };
    return places[place];
  }

  async #deleteRecords(action: ActionOf<'deleteRecords'>): Promise<unknown> {
    const { version, topic, partition } = action;
    const offset = await this.#offset(action, action.before);
    const { topics } = await this.#client.ask(apis.deleteRecords, version, {
      topics: [{ name: this.#prefix + topic, partitions: [{ partitionIndex: partition, offset }] }],
      timeoutMs: 30_000,
    });
    const [told] = topics[0]?.partitions ?? [];
    return [codeAt(action, told?.errorCode), told?.lowWatermark];
  }

  async #addPartitions({ version, producer, as, to }: ActionOf<'addPartitionsToTxn'>): Promise<unknown> {
    const identity = this.#identity(producer, as);
    const names = [...new Set(to.map(({ topic }) => topic))];
    const ask = () =>
      this.#client.ask(apis.addPartitionsToTxn, version, {
        v3AndBelowTransactionalId: this.#transactionalId(producer),
        v3AndBelowProducerId: identity.producerId,
        v3AndBelowProducerEpoch: identity.producerEpoch,
        v3AndBelowTopics: names.map((name) => ({
          name: this.#prefix + name,
          partitions: [...new Set(to.filter(({ topic }) => topic === name).map(({ partition }) => partition))],
        })),
      });
    const codes: string[] = [];
    await this.#until(async () => {
      codes.length = 0;
      for (const { name, resultsByPartition } of (await ask()).resultsByTopicV3AndBelow) {
        for (const one of resultsByPartition) codes.push(`${name}/${one.partitionIndex} ${one.partitionErrorCode}`);
      }
      return !codes.some((code) => code.endsWith(` ${KafkaErrorCode.concurrentTransactions}`));
    });
    return codes.sort();
  }

  async #addOffsets({ version, producer, as, group }: ActionOf<'addOffsetsToTxn'>): Promise<unknown> {
    const { errorCode } = await this.#ask(apis.addOffsetsToTxn, version, {
      transactionalId: this.#transactionalId(producer),
      ...this.#identity(producer, as),
      groupId: this.#prefix + group,
    });
    return errorCode;
  }

  async #commitInTransaction(action: ActionOf<'txnOffsetCommit'>): Promise<unknown> {
    const { version, producer, as, group, topic, partition, offset } = action;
    // Offsets join a transaction by themselves here, as in Apache Kafka's newer transactions. In the older ones it wants to hear of them first.
    if (String(await this.#describeTransaction({ producer })).includes('Ongoing'))
      await this.#addOffsets({ do: 'addOffsetsToTxn', version: 3, producer, as: 'itself', group });
    const { topics } = await this.#client.ask(apis.txnOffsetCommit, version, {
      transactionalId: this.#transactionalId(producer),
      ...this.#identity(producer, as),
      groupId: this.#prefix + group,
      memberId: '',
      topics: [
        {
          name: this.#prefix + topic,
          partitions: [{ partitionIndex: partition, committedOffset: offset, committedMetadata: 'in a transaction' }],
        },
      ],
    });
    const errorCode = topics[0]?.partitions[0]?.errorCode;
    // Without a transaction Apache Kafka answers one or the other.
    return errorCode === KafkaErrorCode.transactionAbortable ? KafkaErrorCode.invalidTxnState : errorCode;
  }

  async #end({ version, producer, as, isCommit }: ActionOf<'endTxn'>): Promise<unknown> {
    const transactionalId = this.#transactionalId(producer);
    const request = { transactionalId, ...this.#identity(producer, as), committed: isCommit };
    const { errorCode } = await this.#ask(apis.endTxn, version, request);
    // Apache Kafka answers before the markers are written.
    await this.#until(async () => !String(await this.#describeTransaction({ producer })).includes('Prepare'));
    return errorCode;
  }

  async #describeTransaction({ producer }: { readonly producer: number }): Promise<unknown> {
    const transactionalIds = [this.#transactionalId(producer)];
    const { transactionStates } = await this.#client.ask(apis.describeTransactions, 0, { transactionalIds });
    const [told] = transactionStates;
    const partitions = told?.topics.flatMap(({ topic, partitions }) => partitions.map((one) => `${topic}/${one}`));
    const ofData = partitions?.filter((name) => !name.startsWith('__')).sort();
    return [told?.errorCode, told?.transactionState, told?.producerEpoch, ofData].join(' ');
  }

  async #commit(action: ActionOf<'offsetCommit'>): Promise<unknown> {
    const { version, group, topic, partition, offset, metadataLength, generation } = action;
    const member = generation === 'none' ? NOBODY : this.#member(group, 'itself');
    const { topics } = await this.#client.ask(apis.offsetCommit, version, {
      groupId: this.#prefix + group,
      generationIdOrMemberEpoch: member.generationId - (generation === 'old' ? 1 : 0),
      memberId: member.memberId,
      topics: [
        {
          name: this.#prefix + topic,
          partitions: [
            { partitionIndex: partition, committedOffset: offset, committedMetadata: 'm'.repeat(metadataLength) },
          ],
        },
      ],
    });
    return topics[0]?.partitions[0]?.errorCode;
  }

  async #fetchOffsets({ version, group, topic, partition, isStable }: ActionOf<'offsetFetch'>): Promise<unknown> {
    const groupId = this.#prefix + group;
    const topics = [{ name: this.#prefix + topic, partitionIndexes: [partition] }];
    const answer = await this.#client.ask(apis.offsetFetch, version, {
      groupId,
      topics,
      groups: [{ groupId, topics }],
      requireStable: isStable,
    });
    const told = version < 8 ? answer : answer.groups[0];
    const [found] = told?.topics[0]?.partitions ?? [];
    return [told?.errorCode, found?.errorCode, found?.committedOffset, found?.metadata?.length];
  }

  async #join({ version, group, as, sessionTimeoutMs, type }: ActionOf<'joinGroup'>): Promise<unknown> {
    const ask = (memberId: string) =>
      this.#client.ask(apis.joinGroup, version, {
        groupId: this.#prefix + group,
        sessionTimeoutMs,
        rebalanceTimeoutMs: 60_000,
        memberId,
        protocolType: type,
        protocols: [PROTOCOL],
      });
    let told = await ask(this.#member(group, as).memberId);
    const isPromised = told.errorCode === KafkaErrorCode.memberIdRequired;
    if (isPromised) told = await ask(told.memberId);
    const { errorCode, generationId, protocolName, leader, memberId, members } = told;
    if (errorCode !== 0) return [isPromised, errorCode, generationId];
    this.#members.set(group, { memberId, generationId });
    return [
      isPromised,
      generationId,
      protocolName,
      leader === memberId,
      members.map(({ metadata }) => String(metadata)),
    ];
  }

  async #sync({ version, group, generation, as }: ActionOf<'syncGroup' | 'heartbeat'>): Promise<unknown> {
    const { memberId, generationId } = this.#member(group, as);
    const { errorCode, assignment } = await this.#client.ask(apis.syncGroup, version, {
      groupId: this.#prefix + group,
      generationId: generationId - (generation === 'old' ? 1 : 0),
      memberId,
      protocolType: 'consumer',
      protocolName: PROTOCOL.name,
      assignments: [{ memberId, assignment: Buffer.from('its assignment') }],
    });
    return [errorCode, String(assignment)];
  }

  async #heartbeat({ version, group, generation, as }: ActionOf<'syncGroup' | 'heartbeat'>): Promise<unknown> {
    const { memberId, generationId } = this.#member(group, as);
    const { errorCode } = await this.#client.ask(apis.heartbeat, version, {
      groupId: this.#prefix + group,
      generationId: generationId - (generation === 'old' ? 1 : 0),
      memberId,
    });
    return errorCode;
  }

  async #leave({ version, group, as }: ActionOf<'leaveGroup'>): Promise<unknown> {
    const { memberId } = this.#member(group, as);
    const groupId = this.#prefix + group;
    const members = [{ memberId, groupInstanceId: null }];
    const told = await this.#client.ask(apis.leaveGroup, version, { groupId, memberId, members });
    const errorCode = version < 3 ? told.errorCode : told.members[0]?.errorCode;
    if (errorCode === 0) this.#members.delete(group);
    return [told.errorCode, errorCode];
  }

  async #describeGroup({ version, group }: ActionOf<'describeGroups'>): Promise<unknown> {
    const { groups } = await this.#client.ask(apis.describeGroups, version, { groups: [this.#prefix + group] });
    return groups.map(({ errorCode, groupState, protocolType, protocolData, members }) => {
      // A group without members or offsets may be forgotten at once.
      if (members.length === 0) return [errorCode, 'nobody'];
      // Between two assignments, Apache Kafka shows the last one.
      const isAssigned = groupState === 'Stable';
      const told = members.map((one) => [String(one.memberMetadata), isAssigned && String(one.memberAssignment)]);
      return [errorCode, groupState, protocolType, protocolData, told];
    });
  }

  /** Asks again while a transaction of the producer is being completed. */
  async #ask<Request extends Fields, Response extends Fields>(
    api: Api<Request, Response>,
    version: number,
    body: WrittenOf<Request>,
  ): Promise<ReadOf<Response>> {
    let answer = await this.#client.ask(api, version, body);
    await this.#until(async () => {
      if (propertiesOf(answer).errorCode !== KafkaErrorCode.concurrentTransactions) return true;
      answer = await this.#client.ask(api, version, body);
      return false;
    });
    return answer;
  }

  #identity(producer: number, as: As): Identity {
    const known = this.#producers.get(producer);
    if (known === undefined || as === 'stranger') return strangerFor(producer);
    return as === 'itself' ? known.identity : known.before;
  }

  #member(group: string, as: As): Member {
    const known = this.#members.get(group) ?? NOBODY;
    return as === 'itself' ? known : { ...known, memberId: 'nobody' };
  }

  #transactionalId(producer: number): string {
    return `${this.#prefix}producer-${producer}`;
  }

  #label(kind: string, id: number | string): string {
    const known = this.#labels.get(id) ?? `${kind} ${this.#labels.size}`;
    this.#labels.set(id, known);
    return known;
  }

  async #until(isSettled: () => Promise<boolean>): Promise<void> {
    const end = performance.now() + SETTLES_WITHIN_MS;
    while (!(await isSettled())) {
      if (performance.now() > end) throw new Error(`the server has not settled within ${SETTLES_WITHIN_MS} ms`);
      await pause(5);
    }
  }
}

/**
 * A broker of ours knows its own partitions alone: it has not got one that does not exist, and says so. Clients ask for metadata after
 * either error.
 */
function codeAt({ topic, partition }: Partition, errorCode: number | undefined): number | undefined {
  const exists = partition < (TOPICS[topic] ?? 0);
  return !exists && errorCode === KafkaErrorCode.notLeaderOrFollower
    ? KafkaErrorCode.unknownTopicOrPartition
    : errorCode;
}

interface Stamp extends Written {
  readonly identity: Identity | null;
}

function batchFor(
  { isTransactional, codec, fault }: ActionOf<'produce'>,
  { identity, baseSequence, count }: Stamp,
): Buffer {
  if (fault === 'empty') return Buffer.alloc(0);
  const writer = new RecordBatchWriter();
  for (let at = 0; at < count; at += 1) {
    writer.add({
      timeMs: fault === 'future' ? 2 * TIME : TIME + baseSequence + at,
      key: fault === 'no key' ? null : Buffer.from(`k${at}`),
      value: fault === 'too large' ? Buffer.alloc(LARGE_BYTES, 'x') : Buffer.from(`value ${baseSequence + at}`),
    });
  }
  const batch = writer.finish({
    isTransactional,
    isControl: fault === 'control',
    ...(identity === null ? {} : { ...identity, baseSequence }),
    ...(fault === 'count' ? { lastOffsetDelta: count + 2 } : {}),
  });
  if (fault === 'checksum') batch.writeUInt32BE((batch.readUInt32BE(17) ^ 1) >>> 0, 17);
  if (fault === 'two') return Buffer.concat([batch, batch]);
  return fault === null ? compressBatch(batch, codec) : batch;
}
