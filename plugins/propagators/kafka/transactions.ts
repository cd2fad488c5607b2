/**
 * Publishes events as part of a ZooKeeper transaction, together with a handler's znodes and offsets: all exactly once,
 * or nothing.
 *
 *     prepare    writes the events into an open Kafka transaction: readers do not see them
 *     ZooKeeper  applies znodes, offsets and a record of the Kafka transaction, or nothing
 *     finish     ends the Kafka transaction as ZooKeeper has decided
 *
 * If the process dies before the last step, another one finds the record and finishes the transaction (`finishOthers`). Kafka aborts a
 * transaction that stays open for `OPEN_MS`. If ZooKeeper had committed it, its aborted events are still in the log, and are written again
 * from there. The new record replaces the old one in one step, so that this happens once. Compaction removes aborted events, so a
 * process that still lives takes its own from memory then, and any other can only report the loss. `min.compaction.lag.ms` prevents
 * it, but we set none: it would replace the broker's own, which may be longer, and every new process would have more to read.
 */

import { randomUUID } from 'node:crypto';
import { type endTxnV4, type initProducerIdV5, type listTransactionsV0, NumericMap } from '@platformatic/kafka';
import {
  type CloudEvent,
  SerialQueue,
  type TransactionPart,
  type ZnodeAccess,
  type ZnodeOp,
} from 'threadkeeper/plugin';
import { type KafkaCluster, kafkaCode, RECENT, type TopicLayout } from './cluster.ts';
import type { ProducerIdentity } from './produce-requests.ts';
import {
  type KafkaWriter,
  LostCountError,
  type PartitionedRecord,
  PartitionGoneError,
  rethrow,
  type WrittenRange,
} from './producer.ts';
import { fetchBatches } from './reading.ts';

/** After a crash, readers wait this long for events after an abandoned transaction. */
const OPEN_MS = 15_000;
const LOOK_MS = 10_000;
const READ_BYTES = 4 << 20;
const READ_WAIT_MS = 100;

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
  /** Only in the process that has written them, and not in the znode. */
  readonly written?: readonly PartitionedRecord[] | undefined;
}

interface KnownRecord {
  readonly path: string;
  /** -1: there is no znode. */
  readonly version: number;
}

export class KafkaTransactions {
  readonly #cluster: KafkaCluster;
  readonly #writer: KafkaWriter;
  readonly #znodes: ZnodeAccess;
  readonly #transactionalId: string;
  readonly #whenOpen: Promise<TopicLayout>;
  /** The record of the last transaction, or null if it has to be read. */
  #own: KnownRecord | null = null;
  /** A Kafka producer has one transaction at a time. */
  readonly #lock = new SerialQueue();
  /** The versions of other processes' finished records, by path. */
  readonly #finished = new Map<string, number>();

  constructor(cluster: KafkaCluster, writer: KafkaWriter, znodes: ZnodeAccess, whenOpen: Promise<TopicLayout>) {
    this.#cluster = cluster;
    this.#writer = writer;
    this.#znodes = znodes;
    this.#whenOpen = whenOpen;
    const { neighbours } = cluster.context;
    this.#transactionalId = `${this.#prefixOf(neighbours?.ownId ?? 'alone')}${randomUUID()}`;
    const stop = neighbours?.onGone((id) => void this.#endThoseOf(id).catch(() => {})); // Kafka does it later
    cluster.signal.addEventListener('abort', () => stop?.(), { once: true });
    this.#keepLooking().catch(() => {}); // closed; or the topic was refused, and `opened` reports that
  }

  /** Resolves once the events are on all in-sync replicas; readers do not see them yet. */
  async prepare(events: readonly CloudEvent[], signal: AbortSignal): Promise<TransactionPart> {
    // Before the lock: an open transaction that waits for a leader would hold up other writers, and the readers of its partitions.
    const place = async () => await this.#withLeaders(await this.#writer.place(events));
    const records = await this.#cluster.withRetries('an event', place, { signal });
    const end = await this.#lock.acquire();
    try {
      const record = await this.#write(records, signal);
      const own = await this.#ownRecord(signal);
      // A closed caller may report no outcome, and the part would miss the abort. It would then keep the lock forever.
      if (signal.aborted) throw signal.reason;
      return this.#partOf(record, own, { end, signal });
    } catch (error) {
      end();
      throw error;
    }
  }

  /** Finishes transactions that ZooKeeper has committed and a dead process has left open. */
  async finishOthers(): Promise<void> {
    await this.#whenOpen;
    const directory = directoryOf(await this.#cluster.withRetries('the topic', () => this.#cluster.layout()));
    for (const name of await this.#znodes.children(directory)) {
      const path = `${directory}/${name}`;
      const znode = name === this.#transactionalId ? null : await this.#znodes.read(path);
      if (znode === null) continue;
      const { version } = znode;
      if (this.#finished.get(path) !== version) {
        const end = await this.#lock.acquire();
        await this.#finish(parseRecord(znode.data), { path, version }).finally(end);
        this.#finished.set(path, version);
      } else {
        // Its process has ended or is idle. An idle one creates a new record with its next transaction.
        await this.#znodes.remove(path, version);
        this.#finished.delete(path);
      }
    }
  }

  /** Waits for the open transaction, and removes its record. */
  async close(): Promise<void> {
    const end = await this.#lock.acquire();
    try {
      await this.#removeOwn();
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
      await this.finishOthers().catch((error: unknown) => {
        if (!signal.aborted) context.log.warn(`transactions of other processes are not finished yet: ${String(error)}`);
      });
      await context.clock.wait(LOOK_MS, signal);
    }
  }

  async #write(records: readonly PartitionedRecord[], signal: AbortSignal): Promise<TransactionRecord> {
    for (;;) {
      const identity = await this.#begin(signal);
      try {
        await this.#addPartitions(identity, records, signal);
        const sender = { ...identity, sequences: new NumericMap() };
        return { ...identity, batches: await this.#writer.writeAll(records, sender, signal), written: records };
      } catch (error) {
        if (error instanceof LostCountError) continue;
        // Readers would wait for the open transaction until Kafka aborts it.
        if (!signal.aborted) await this.#end(identity, 'abort');
        throw error;
      }
    }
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
    records: readonly PartitionedRecord[],
    signal: AbortSignal,
  ): Promise<void> {
    const { transactionalId } = identity;
    const partitions = [...new Set(records.map(({ partition }) => partition))];
    const topics = [{ name: this.#cluster.topic, partitions }];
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
    record: TransactionRecord,
    own: KnownRecord,
    { end, signal }: { readonly end: () => void; readonly signal: AbortSignal },
  ): TransactionPart {
    const op = recordOp(record, own);
    let isConcluded = false;
    const conclude = (isCommitted: () => Promise<boolean>): void => {
      if (isConcluded) return;
      isConcluded = true;
      signal.removeEventListener('abort', onAbort);
      isCommitted()
        .then((wasCommitted) => this.#conclude(record, own, wasCommitted))
        .catch(() => {}) // the topic closes; the next process finds the znode
        .finally(end);
    };
    // The caller closes without reporting the outcome.
    const onAbort = (): void => conclude(() => this.#findOut(record, own));
    signal.addEventListener('abort', onAbort, { once: true });
    return {
      ops: [op],
      committed: () => conclude(async () => true),
      aborted: () => conclude(async () => false),
    };
  }

  /** Whether ZooKeeper has committed it. If not, it never will: the version that it names is gone. */
  async #findOut({ producerId, producerEpoch }: TransactionRecord, own: KnownRecord): Promise<boolean> {
    if ((await this.#znodes.commit([recordOp(null, own)])) === 'committed') return false;
    const znode = await this.#znodes.read(own.path);
    const found = znode === null ? null : parseRecord(znode.data);
    // Without a znode, another process has finished the transaction, and aborting it changes nothing.
    return found !== null && found.producerId === producerId && found.producerEpoch === producerEpoch;
  }

  async #conclude(record: TransactionRecord, { path, version }: KnownRecord, wasCommitted: boolean): Promise<void> {
    this.#own = wasCommitted ? { path, version: version + 1 } : null;
    if (!wasCommitted) return void (await this.#end(record, 'abort'));
    await this.#finish(record, { path, version: version + 1 }).catch((error: unknown) => {
      // Otherwise `close` would remove the record, and the next process would abort the transaction instead of finishing it.
      this.#own = null;
      throw error;
    });
  }

  /** The transaction's events are in the topic when this resolves. */
  async #finish(record: TransactionRecord | null, known: KnownRecord): Promise<void> {
    if (record === null || (await this.#end(record, 'commit'))) return;
    const aborted = await this.#abortedRecords(record, known);
    if (aborted.length === 0) return;
    const { signal } = this.#cluster;
    const again = await this.#write(aborted, signal).catch((error: unknown) => {
      if (error instanceof PartitionGoneError) return null;
      throw error;
    });
    if (again === null) return await this.#finish({ ...record, written: undefined }, known);
    const own = await this.#ownRecord(signal);
    const isOwn = own.path === known.path;
    const ops = isOwn ? [recordOp(again, known)] : [{ type: 'delete', ...known } as const, recordOp(again, own)];
    const outcome = await this.#znodes.commit(ops);
    this.#own = null;
    // A conflict means that another process was faster.
    if (outcome === 'conflict') await this.#end(again, 'abort');
    else await this.#finish(again, { path: own.path, version: own.version + 1 });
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

  /** The records of an aborted transaction that are still in the log, or in memory. */
  async #abortedRecords(
    { producerId, producerEpoch, batches, written }: TransactionRecord,
    known: KnownRecord,
  ): Promise<readonly PartitionedRecord[]> {
    const { topic } = this.#cluster;
    const records: PartitionedRecord[] = [];
    for (const { partition, offset } of batches) {
      const found = await this.#batchAt(partition, offset, known);
      if (found === 'gone') continue;
      // Compaction would empty a committed batch only after later writes to its keys, and those wait for this.
      if (!found?.batch.records.length) {
        if (written !== undefined) return written;
        await this.#reportCompacted(partition, offset, known);
      }
      const isTheirs = found?.batch.producerId === producerId && found.batch.producerEpoch === producerEpoch;
      if (found === null || !isTheirs || !found.isAborted) continue;
      for (const { key, value, headers, timestampDelta } of found.batch.records) {
        const timestamp = found.batch.firstTimestamp + timestampDelta;
        records.push({ topic, partition, timestamp, headers: new Map(headers), key, value } as PartitionedRecord);
      }
    }
    return records;
  }

  async #reportCompacted(partition: number, offset: number, { path, version }: KnownRecord): Promise<void> {
    // Another process has finished it meanwhile.
    if ((await this.#znodes.read(path))?.version !== version) return;
    this.#cluster.reportLoss(
      partition,
      `the records of the commit at offset ${offset} may be lost. Its process has not finished it in time, and compaction has removed them since. To prevent this, set the topic's min.compaction.lag.ms to more than your longest downtime`,
    );
  }

  /** Waits until it is decided. It is `gone` by retention or with its topic, and null if compaction has removed it. */
  async #batchAt(partition: number, offset: number, { path }: KnownRecord) {
    const { call } = this.#cluster;
    const removed = [{ partition, from: offset, batches: [], next: offset + 1 }];
    const { unpacking } = this.#cluster;
    // The batch is written again, so it must be whole.
    const limits = { maxWaitMs: READ_WAIT_MS, bytesMax: READ_BYTES, unpacking, isWhole: true };
    for (;;) {
      const [read] = await this.#cluster.withRetries('a transaction', async () => {
        const layout = await this.#cluster.layout();
        if (!path.startsWith(directoryOf(layout))) return removed;
        return await fetchBatches(call, layout, new Map([[partition, offset]]), limits).catch((error: unknown) => {
          if (kafkaCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error;
          return removed;
        });
      });
      if (read === removed[0]) return 'gone';
      if (read === undefined || read.next <= offset) continue;
      return read.batches.find(({ batch }) => Number(batch.firstOffset) === offset) ?? null;
    }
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

function directoryOf({ cluster, topicId }: TopicLayout): string {
  return `/threadkeeper/brokers/${cluster}/${topicId}/transactions`;
}

/** @param record  null: there is nothing to finish */
function recordOp(record: TransactionRecord | null, { path, version }: KnownRecord): ZnodeOp {
  const text =
    record === null ? '' : JSON.stringify({ ...record, producerId: String(record.producerId), written: undefined });
  const data = Buffer.from(text);
  return version < 0 ? { type: 'create', path, data } : { type: 'set', path, data, version };
}

function parseRecord(data: Uint8Array): TransactionRecord | null {
  if (data.length === 0) return null;
  const record = JSON.parse(Buffer.from(data).toString());
  return { ...record, producerId: BigInt(record.producerId) };
}
