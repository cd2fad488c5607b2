/**
 * Publishes events as part of a ZooKeeper transaction, together with a handler's znodes and offsets: all exactly once,
 * or nothing.
 *
 *     prepare    writes a copy of the events, and then the events in an open Kafka transaction: readers see neither
 *     ZooKeeper  applies znodes, offsets and a record of the Kafka transaction, or nothing
 *     finish     ends the Kafka transaction as ZooKeeper has decided
 *
 * If the process dies before the last step, another one finds the record and finishes the transaction (`finishOthers`). Kafka aborts a
 * transaction that stays open for `OPEN_MS`. If ZooKeeper had committed it, its events are written again: from the aborted batches, or
 * from the copy once those are gone (commit-copies.ts). The new record replaces the old one in one step, so that this happens once.
 */

import { randomUUID } from 'node:crypto';
import {
  type endTxnV4,
  type initProducerIdV5,
  type listTransactionsV0,
  NumericMap,
  type RecordsBatch,
} from '@platformatic/kafka';
import {
  type CloudEvent,
  SerialQueue,
  type TransactionPart,
  type ZnodeAccess,
  type ZnodeOp,
} from 'threadkeeper/plugin';
import { type KafkaCluster, kafkaCode, RECENT, type TopicLayout, znodesOf } from './cluster.ts';
import type { CommitCopies, Copy, CopyPlace } from './commit-copies.ts';
import { isCopy } from './copy-format.ts';
import type { CopyTopic } from './copy-topics.ts';
import type { PartitionedRecord } from './partitioned-record.ts';
import type { ProducerIdentity } from './produce-requests.ts';
import {
  allEnded,
  type KafkaWriter,
  LostCountError,
  PartitionGoneError,
  type PartitionOf,
  rethrow,
  type WrittenRange,
} from './producer.ts';
import { batchAt } from './reading.ts';

/** After a crash, readers wait this long for events after an abandoned transaction. */
const OPEN_MS = 15_000;
const LOOK_MS = 10_000;

/** The transaction has ended, one way or the other, or its producer has begun another. */
const ENDED = new Set([
  'INVALID_TXN_STATE',
  'PRODUCER_FENCED',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_PRODUCER_ID_MAPPING',
  'TRANSACTIONAL_ID_NOT_FOUND',
]);

type TransactionIdentity = Required<ProducerIdentity>;

/** The znode's record of a producer's last transaction that ZooKeeper has committed. */
interface TransactionRecord extends TransactionIdentity {
  readonly batches: readonly WrittenRange[];
  /** Absent if the topic's commits get no copies, and before data format 12. */
  readonly copy?: CopyPlace;
}

/** A transaction that waits for ZooKeeper's decision. */
interface OpenTransaction {
  readonly record: TransactionRecord;
  readonly copy: Copy | null;
}

interface TransactionServices {
  readonly writer: KafkaWriter;
  readonly copies: CommitCopies;
  readonly znodes: ZnodeAccess;
}

interface TransactionPlan {
  readonly topic: CopyTopic | null;
  readonly copying: Promise<Copy> | Copy | null;
  readonly attemptsMax: number;
}

interface KnownRecord {
  readonly path: string;
  /** -1: there is no znode. */
  readonly version: number;
}

export class KafkaTransactions {
  readonly #cluster: KafkaCluster;
  readonly #writer: KafkaWriter;
  readonly #copies: CommitCopies;
  readonly #znodes: ZnodeAccess;
  readonly #transactionalId: string;
  readonly #whenOpen: Promise<TopicLayout>;
  /** The record of the last transaction, or null if it has to be read. */
  #own: KnownRecord | null = null;
  /** A Kafka producer has one transaction at a time. */
  readonly #lock = new SerialQueue();
  /** The versions of other processes' finished records, by path. */
  readonly #finished = new Map<string, number>();

  constructor(cluster: KafkaCluster, { writer, copies, znodes }: TransactionServices, whenOpen: Promise<TopicLayout>) {
    this.#cluster = cluster;
    this.#writer = writer;
    this.#copies = copies;
    this.#znodes = znodes;
    this.#whenOpen = whenOpen;
    const { neighbours } = cluster.context;
    this.#transactionalId = `${this.#prefixOf(neighbours?.ownId ?? 'alone')}${randomUUID()}`;
    const stop = neighbours?.onGone((id) => void this.#endThoseOf(id).catch(() => {})); // Kafka does it later
    cluster.signal.addEventListener('abort', () => stop?.(), { once: true });
    this.#keepLooking().catch(() => {}); // closed; or the topic was refused, and `opened` reports that
  }

  /**
   * Resolves once the events are on all in-sync replicas; readers do not see them yet.
   * @param attemptsMax  how often it begins a transaction, if Kafka aborts them
   */
  async prepare(
    events: readonly CloudEvent[],
    signal: AbortSignal,
    partitionOf: PartitionOf | null = null,
    attemptsMax = Infinity,
  ): Promise<TransactionPart> {
    // Before the lock: an open transaction that waits for a leader would hold up other writers, and the readers of its partitions.
    const place = async () => await this.#withLeaders(await this.#writer.place(events, partitionOf));
    const records = await this.#cluster.withRetries('an event', place, { signal });
    const end = await this.#lock.acquire();
    try {
      const open = await this.#write(records, signal, { attemptsMax });
      const own = await this.#ownRecord(signal);
      // A closed caller may report no outcome, and the part would miss the abort. It would then keep the lock forever.
      if (signal.aborted) throw signal.reason;
      return this.#partOf(open, own, { end, signal });
    } catch (error) {
      this.#copies
        .discard()
        .catch(() => {}) // the topic closes; the next process deletes the copy
        .finally(end);
      throw error;
    }
  }

  /** Finishes transactions that ZooKeeper has committed and a dead process has left open. */
  async finishOthers(): Promise<void> {
    for await (const { record, known } of this.#recordsOfOthers()) {
      if (this.#isFinished(known)) {
        // Its process has ended or is idle. An idle one creates a new record with its next transaction.
        await this.#znodes.remove(known.path, known.version);
        this.#finished.delete(known.path);
      } else {
        await this.#lock.run(() => this.#finishOther(record, known));
        this.#finished.set(known.path, known.version);
      }
    }
  }

  /** Resolves once this process's transactions that have begun are finished. */
  async finishOwn(): Promise<void> {
    await this.#lock.settled();
  }

  /** Like `finishOthers`, for these producers only. It removes no idle record, which would cost its process a commit. */
  async finishThoseOf(producerIds: readonly bigint[]): Promise<void> {
    for await (const { record, known } of this.#recordsOfOthers()) {
      if (record === null || !producerIds.includes(record.producerId) || this.#isFinished(known)) continue;
      await this.#lock.run(() => this.#finishOther(record, known));
    }
  }

  #isFinished({ path, version }: KnownRecord): boolean {
    return this.#finished.get(path) === version;
  }

  async *#recordsOfOthers(): AsyncGenerator<{ record: TransactionRecord | null; known: KnownRecord }> {
    await this.#whenOpen;
    const directory = directoryOf(await this.#layout());
    for (const name of await this.#znodes.children(directory)) {
      const path = `${directory}/${name}`;
      const znode = name === this.#transactionalId ? null : await this.#znodes.read(path);
      if (znode !== null) yield { record: parseRecord(znode.data), known: { path, version: znode.version } };
    }
  }

  /** Waits for the open transaction, and removes its record. */
  async close(): Promise<void> {
    const end = await this.#lock.acquire();
    try {
      await Promise.all([this.#removeOwn(), this.#copies.close()]);
    } finally {
      end();
    }
  }

  /** Ends the transactions of a process that has ended. Readers would wait until Kafka aborts them. */
  async #endThoseOf(process: string): Promise<void> {
    await this.finishOthers();
    // The client's types spell the state in capitals, which brokers do not know.
    const request = [['Ongoing'], []];
    for (const node of await this.#cluster.nodes()) {
      const { transactionStates } = await this.#cluster.call<
        typeof request,
        listTransactionsV0.ListTransactionsResponse
      >('ListTransactions', node, request);
      const left = transactionStates.filter(({ transactionalId }) =>
        transactionalId.startsWith(this.#prefixOf(process)),
      );
      for (const { transactionalId } of left) await this.#begin(this.#cluster.signal, transactionalId);
    }
  }

  #prefixOf(process: string): string {
    const { prefix, context } = this.#cluster;
    return `${prefix}threadkeeper-${process}-${context.topic}-`;
  }

  async #keepLooking(): Promise<void> {
    const { signal, context } = this.#cluster;
    await this.#whenOpen;
    while (!signal.aborted) {
      try {
        await this.finishOthers();
        await this.#sweep();
      } catch (error) {
        if (!signal.aborted) context.log.warn(`transactions of other processes are not finished yet: ${String(error)}`);
      }
      await context.clock.wait(LOOK_MS, signal);
    }
  }

  async #sweep(): Promise<void> {
    const directory = directoryOf(await this.#layout());
    await this.#copies.sweep(async (id) => (await this.#znodes.read(`${directory}/${id}`)) !== null);
  }

  #layout(): Promise<TopicLayout> {
    return this.#cluster.withRetries('the topic', () => this.#cluster.layout());
  }

  /** @param kept  the copy of these records that ZooKeeper already names. A new one would replace it */
  async #write(
    records: readonly PartitionedRecord[],
    signal: AbortSignal,
    { kept = null, attemptsMax = Infinity }: { readonly kept?: Copy | null; readonly attemptsMax?: number },
  ): Promise<OpenTransaction> {
    const topic = await this.#copies.topics.forWriting(signal);
    const transactionalId = this.#transactionalId;
    // The copy is written while the transaction begins, so it adds no round trip.
    const copying = kept ?? (topic && this.#copies.write(records, { topic, transactionalId, signal }));
    const [record, copy] = await allEnded([this.#transact(records, { topic, copying, attemptsMax }, signal), copying]);
    return { record, copy };
  }

  async #transact(
    records: readonly PartitionedRecord[],
    { topic, copying, attemptsMax }: TransactionPlan,
    signal: AbortSignal,
  ): Promise<TransactionRecord> {
    for (let attempt = 1; ; attempt += 1) {
      const identity = await this.#begin(signal);
      try {
        await this.#addPartitions(identity, { records, copyTopic: topic }, signal);
        return await this.#send(identity, { records, copy: await copying }, signal);
      } catch (error) {
        const isAborted = error instanceof LostCountError;
        if (isAborted && attempt < attemptsMax) continue;
        // Readers would wait for the open transaction until Kafka aborts it.
        if (!signal.aborted) await this.#end(identity, 'abort');
        if (!isAborted) throw error;
        const text = `Kafka has aborted a transaction of ${records.length} events ${attempt} times: the link may be too slow for so many`;
        throw new Error(text, { cause: error });
      }
    }
  }

  /** Writes the records, and the tombstones of their copy. */
  async #send(
    identity: TransactionIdentity,
    { records, copy }: { readonly records: readonly PartitionedRecord[]; readonly copy: Copy | null },
    signal: AbortSignal,
  ): Promise<TransactionRecord> {
    const sender = { ...identity, sequences: new NumericMap() };
    if (copy === null) return { ...identity, batches: await this.#writer.writeAll(records, sender, signal) };
    // In a state topic, they share a batch. The tombstones come first, because a store knows its topic by the last record.
    const isTogether = copy.topic.cluster === this.#cluster;
    const writing = this.#writer.writeAll(isTogether ? [...copy.tombstones(), ...records] : records, sender, signal);
    const deleting = isTogether ? writing : copy.topic.writer.writeAll(copy.tombstones(), sender, signal);
    const [batches, [deletion]] = await allEnded([writing, deleting]);
    const { topicId, checksum } = copy;
    const place = { topicId, checksum, batches: copy.batches, tombstonesAt: deletion?.offset ?? -1 };
    return { ...identity, batches, copy: place };
  }

  /** A new epoch for each: this aborts an open transaction, and a late end of the one before cannot end this one. */
  async #begin(signal: AbortSignal, transactionalId = this.#transactionalId): Promise<TransactionIdentity> {
    const request: initProducerIdV5.InitProducerIdRequest = [transactionalId, OPEN_MS, -1n, -1];
    const ask = () => this.#ask<typeof request, ProducerIdentity>('InitProducerId', transactionalId, request);
    const { producerId, producerEpoch } = await this.#cluster.withRetries('a transaction', ask, { signal });
    return { transactionalId, producerId, producerEpoch };
  }

  async #addPartitions(
    identity: TransactionIdentity,
    { records, copyTopic }: { readonly records: readonly PartitionedRecord[]; readonly copyTopic: CopyTopic | null },
    signal: AbortSignal,
  ): Promise<void> {
    const { transactionalId } = identity;
    const written = new Map([[this.#cluster.topic, records.map(({ partition }) => partition)]]);
    const copyName = copyTopic?.cluster.topic;
    if (copyName !== undefined) written.set(copyName, [0, ...(written.get(copyName) ?? [])]);
    const topics = Array.from(written, ([name, partitions]) => ({ name, partitions: [...new Set(partitions)] }));
    const request = [[{ ...identity, verifyOnly: false, topics }]];
    const ask = async (): Promise<void> => {
      await this.#withLeaders(records);
      await this.#ask('AddPartitionsToTxn', transactionalId, request).catch(rethrow);
    };
    await this.#cluster.withRetries('a transaction', ask, { signal });
  }

  /** @throws as `KafkaWriter.leaderOf` */
  async #withLeaders(records: readonly PartitionedRecord[]): Promise<readonly PartitionedRecord[]> {
    for (const partition of new Set(records.map((record) => record.partition))) await this.#writer.leaderOf(partition);
    return records;
  }

  /** A request to the coordinator of the transactional id. */
  async #ask<Request extends unknown[], Response>(name: string, id: string, request: Request): Promise<Response> {
    return await this.#cluster.call<Request, Response>(name, await this.#cluster.coordinatorOf(id), request);
  }

  #partOf(
    open: OpenTransaction,
    own: KnownRecord,
    { end, signal }: { readonly end: () => void; readonly signal: AbortSignal },
  ): TransactionPart {
    let isConcluded = false;
    const conclude = (isCommitted: () => Promise<boolean>): void => {
      if (isConcluded) return;
      isConcluded = true;
      signal.removeEventListener('abort', onAbort);
      isCommitted()
        .then((wasCommitted) => this.#conclude(open, own, wasCommitted))
        .catch(() => {}) // the topic closes; the next process finds the znode
        .finally(end);
    };
    // The caller closes without reporting the outcome.
    const onAbort = (): void => conclude(() => this.#findOut(open.record, own));
    signal.addEventListener('abort', onAbort, { once: true });
    return {
      ops: decisionOps(open, own),
      committed: () => conclude(async () => true),
      aborted: () => conclude(async () => false),
    };
  }

  /** Whether ZooKeeper has committed it. If not, it never will: the version that it names is gone. */
  async #findOut(record: TransactionRecord, own: KnownRecord): Promise<boolean> {
    if ((await this.#znodes.commit([recordOp(null, own)])) === 'committed') return false;
    const znode = await this.#znodes.read(own.path);
    const found = znode === null ? null : parseRecord(znode.data);
    // Without a znode, another process has finished the transaction, and aborting it changes nothing.
    return found !== null && isSameProducer(found, record);
  }

  async #conclude(open: OpenTransaction, { path, version }: KnownRecord, wasCommitted: boolean): Promise<void> {
    // Unknown until the transaction has ended. Otherwise `close` would remove a record that the next process needs.
    this.#own = null;
    if (wasCommitted) await this.#finishOwn(open, { path, version: version + 1 });
    else await this.#end(open.record, 'abort');
    await this.#copies.discard();
  }

  /** When this resolves, the transaction's events are in the topic, or another process has taken it over. */
  async #finishOwn({ record, copy }: OpenTransaction, own: KnownRecord): Promise<void> {
    if (await this.#end(record, 'commit')) {
      this.#own = own;
      return this.#copies.onCommitted();
    }
    const again = await this.#writeAgain(record, own, copy);
    if (again === null) return;
    // The old record protects the copy, so this needs no guard. A conflict means that another process was faster.
    const outcome = await this.#znodes.commit([recordOp(again.record, own)]);
    await this.#conclude(again, own, outcome === 'committed');
  }

  /** As `#finishOwn`. An aborted transaction becomes one of this process, with a copy of its own. */
  async #finishOther(record: TransactionRecord | null, known: KnownRecord): Promise<void> {
    if (record === null || (await this.#end(record, 'commit'))) return;
    // A conflict may also come from this process's own znodes, so only a changed record ends the attempts.
    while (await this.#isUnchanged(known)) {
      const again = await this.#writeAgain(record, known, null);
      if (again === null) return;
      const own = await this.#ownRecord(this.#cluster.signal);
      const outcome = await this.#znodes.commit([{ type: 'delete', ...known }, ...decisionOps(again, own)]);
      await this.#conclude(again, own, outcome === 'committed');
      // Its copy may have data that is erased next.
      await this.#sweep();
    }
  }

  /** For a transaction that has ended. @returns null if there is nothing to write */
  async #writeAgain(record: TransactionRecord, known: KnownRecord, kept: Copy | null): Promise<OpenTransaction | null> {
    for (;;) {
      const aborted = await this.#abortedRecords(record, known);
      if (aborted.length === 0) return null;
      try {
        return await this.#write(aborted, this.#cluster.signal, { kept });
      } catch (error) {
        if (!(error instanceof PartitionGoneError)) throw error;
      }
    }
  }

  async #isUnchanged({ path, version }: KnownRecord): Promise<boolean> {
    return (await this.#znodes.read(path))?.version === version;
  }

  /** @returns false if it had ended before, and so may have been aborted */
  #end(identity: TransactionIdentity, how: 'commit' | 'abort'): Promise<boolean> {
    const { transactionalId, producerId, producerEpoch } = identity;
    const request: endTxnV4.EndTxnRequest = [transactionalId, producerId, producerEpoch, how === 'commit'];
    return this.#cluster.withRetries('a transaction', async () => {
      try {
        await this.#ask('EndTxn', transactionalId, request);
        return true;
      } catch (error) {
        if (ENDED.has(kafkaCode(error) ?? '')) return false;
        throw error;
      }
    });
  }

  /** None if Kafka has committed the transaction, or its topic has been deleted since. */
  async #abortedRecords(record: TransactionRecord, known: KnownRecord): Promise<readonly PartitionedRecord[]> {
    const layout = await this.#layout();
    if (!known.path.startsWith(directoryOf(layout))) return [];
    const { topic, context } = this.#cluster;
    const records: PartitionedRecord[] = [];
    let missing: WrittenRange | null = null;
    for (const range of record.batches) {
      const found = await batchAt(this.#cluster, { ...range, topicId: layout.topicId });
      if (found === 'deleted') return [];
      if (typeof found === 'string' || !isSameProducer(found.batch, record)) missing ??= range;
      else if (!found.isAborted) return [];
      else for (const one of recordsOf(found.batch, topic, range.partition)) records.push(one);
    }
    if (missing === null) return records;
    const copied = record.copy === undefined ? null : await this.#copies.read(record.copy);
    if (copied === null) await this.#reportMissing(missing, known);
    else if (copied.length > 0) context.log.warn(`topic ${topic}: an unfinished commit is written again from its copy`);
    return copied ?? records;
  }

  async #reportMissing({ partition, offset }: WrittenRange, known: KnownRecord): Promise<void> {
    // Replies are meant to expire. If the record has changed, another process has finished the commit meanwhile.
    if (this.#cluster.context.purpose === 'replies' || !(await this.#isUnchanged(known))) return;
    this.#cluster.reportLoss(
      partition,
      `the records of the commit at offset ${offset} may be lost. Its process may not have finished it, Kafka has removed them since, and there is no copy`,
    );
  }

  /** Other processes look for it under the topic's present id. Writes name their topic, so they don't show that it was created again. */
  async #ownRecord(signal: AbortSignal): Promise<KnownRecord> {
    const layout = await this.#cluster.withRetries('a transaction', () => this.#cluster.layout(RECENT), {
      signal,
    });
    const path = `${directoryOf(layout)}/${this.#transactionalId}`;
    if (this.#own?.path === path) return this.#own;
    await this.#removeOwn();
    await this.#znodes.ensure(directoryOf(layout));
    this.#own = { path, version: (await this.#znodes.read(path))?.version ?? -1 };
    return this.#own;
  }

  async #removeOwn(): Promise<void> {
    const own = this.#own;
    if (own !== null && own.version >= 0) await this.#znodes.remove(own.path, own.version);
  }
}

function directoryOf(layout: TopicLayout): string {
  return `${znodesOf(layout)}/transactions`;
}

function isSameProducer(a: ProducerIdentity, b: ProducerIdentity): boolean {
  return a.producerId === b.producerId && a.producerEpoch === b.producerEpoch;
}

function recordsOf(batch: RecordsBatch, topic: string, partition: number): readonly PartitionedRecord[] {
  return batch.records
    .filter(({ key }) => !isCopy(topic, key))
    .map(({ key, value, headers, timestampDelta }) => {
      const timestamp = batch.firstTimestamp + timestampDelta;
      return { topic, partition, timestamp, headers: new Map(headers), key, value } as PartitionedRecord;
    });
}

function decisionOps({ record, copy }: OpenTransaction, own: KnownRecord): readonly ZnodeOp[] {
  return copy === null ? [recordOp(record, own)] : [copy.guard, recordOp(record, own)];
}

/** @param record  null: there is nothing to finish */
function recordOp(record: TransactionRecord | null, { path, version }: KnownRecord): ZnodeOp {
  const text = record === null ? '' : JSON.stringify({ ...record, producerId: String(record.producerId) });
  const data = Buffer.from(text);
  return version < 0 ? { type: 'create', path, data } : { type: 'set', path, data, version };
}

function parseRecord(data: Uint8Array): TransactionRecord | null {
  if (data.length === 0) return null;
  const record = JSON.parse(Buffer.from(data).toString());
  return { ...record, producerId: BigInt(record.producerId) };
}
