/**
 * Takes a pipeline's state back to the time of a restored backup (E182). The restore has taken its offsets back, which are znodes, but
 * Kafka has lost nothing. So the events in between would count twice.
 *
 * Each transaction in the state topic begins with a stamp, and stores the stamp's id in a znode. After a restore, everything from the
 * stamp after the znode's is undone, by writing the earlier value of each key again. Stamps share one key: as long as the znode's stamp is
 * in the topic, compaction has not reached a later transaction, and the earlier values are there too.
 *
 * Each partition of a split topic has its own stamps and its own znode, and goes back by itself.
 */

import { randomUUID } from 'node:crypto';
import type { CloudEvent, Restore, TransactionPart, ZnodeAccess, ZnodeOp } from 'threadkeeper/plugin';
import { isFinal, type KafkaCluster, znodesOf } from './cluster.ts';
import type { KafkaOptions } from './options.ts';
import type { PartitionOf } from './producer.ts';
import { MOVED_EVENTS } from './reading.ts';
import { OWN_TYPE as STAMP } from './split-mark.ts';
import type { KafkaTransactions } from './transactions.ts';

const UNDONE_AT_ONCE = 200;

/** The content of the znode. */
interface LastCommit {
  readonly stamp: string;
  /** The `firstOffset` of the last restore that the topic has followed. */
  readonly restore: number | null;
}

interface KnownZnode {
  readonly path: string;
  readonly last: LastCommit;
}

interface StateUndoOptions extends Pick<KafkaOptions, 'afterRestore'> {
  readonly cluster: KafkaCluster;
  readonly transactions: KafkaTransactions;
  readonly znodes: ZnodeAccess;
  readonly restore: Restore | null;
  /** All committed records of a partition, or with null of the topic. */
  readonly scan: (partition: number | null) => AsyncIterable<readonly CloudEvent[]>;
  /** False if the topic's keys are hashed over several partitions. */
  readonly isOrdered: () => Promise<boolean>;
}

/** What was written after the backup. */
interface LaterRecords {
  readonly first: CloudEvent | null;
  /** By key. */
  readonly types: ReadonlyMap<string, string>;
  readonly isCompacted: boolean;
}

export class StateUndo {
  readonly #options: StateUndoOptions;
  readonly #partitions = new Map<number | null, PartitionUndo>();
  #isRestored = false;

  constructor(options: StateUndoOptions) {
    this.#options = options;
  }

  /** Resolves once the topic agrees with the znodes. @throws KafkaRefusal if it cannot */
  async beforeRead(signal: AbortSignal): Promise<void> {
    const { cluster, restore, isOrdered } = this.#options;
    if (restore === null || this.#isRestored) return;
    const { partitions } = await cluster.withRetries('the topic', () => cluster.layout(), { signal });
    for (const partition of (await isOrdered()) ? partitions.keys() : [null])
      await this.#of(partition).whenReady(signal);
    this.#isRestored = true;
  }

  /** @param partitionOf  null: by their keys */
  async prepare(
    events: readonly CloudEvent[],
    signal: AbortSignal,
    partitionOf: PartitionOf | null,
  ): Promise<TransactionPart> {
    await this.beforeRead(signal);
    const stamps = new Map<CloudEvent, number>();
    const ops: ZnodeOp[] = [];
    for (const partition of partitionOf === null ? [null] : new Set(events.map(partitionOf))) {
      const undo = this.#of(partition);
      const { path, last } = await undo.whenReady(signal);
      const stamp = undo.stamp();
      stamps.set(stamp, partition ?? 0);
      ops.push(setOp(path, { ...last, stamp: stamp.id }, -1));
    }
    const place = partitionOf && ((event: CloudEvent) => stamps.get(event) ?? partitionOf(event));
    const part = await this.#options.transactions.prepare([...stamps.keys(), ...events], signal, place);
    return { ...part, ops: [...part.ops, ...ops] };
  }

  #of(partition: number | null): PartitionUndo {
    const undo = this.#partitions.getOrInsertComputed(partition, () => new PartitionUndo(this.#options, partition));
    return undo;
  }
}

class PartitionUndo {
  readonly #options: StateUndoOptions;
  /** Null for all, if the keys are hashed. */
  readonly #partition: number | null;
  #ready: Promise<KnownZnode> | null = null;

  constructor(options: StateUndoOptions, partition: number | null) {
    this.#options = options;
    this.#partition = partition;
  }

  whenReady(signal: AbortSignal): Promise<KnownZnode> {
    signal.throwIfAborted();
    this.#ready ??= this.#followRestore().catch((error: unknown) => {
      // A refusal stays, because each attempt reads the whole topic.
      if (!isFinal(error)) this.#ready = null;
      throw error;
    });
    return new Promise((resolve, reject) => {
      const onAbort = (): void => reject(signal.reason);
      signal.addEventListener('abort', onAbort, { once: true });
      this.#ready?.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort));
    });
  }

  async #followRestore(): Promise<KnownZnode> {
    const { cluster, znodes, restore } = this.#options;
    const layout = await cluster.withRetries('the topic', () => cluster.layout());
    const path = `${znodesOf(layout)}/last-commit${this.#partition ? `-${this.#partition}` : ''}`;
    await znodes.ensure(path);
    for (;;) {
      const { data = new Uint8Array(), version = 0 } = (await znodes.read(path)) ?? {};
      const known: LastCommit | null = data.length === 0 ? null : JSON.parse(Buffer.from(data).toString());
      if (known !== null && (restore === null || known.restore === restore.firstOffset)) return { path, last: known };
      // Stamps order nothing across partitions.
      const isOrdered = this.#partition !== null;
      const records = restore === null ? [] : await this.#undoing(isOrdered ? known : null, restore, isOrdered);
      const stamp = this.stamp();
      const last = { stamp: stamp.id, restore: restore?.firstOffset ?? null };
      if (await this.#write(records, { type: 'check', path, version }))
        await this.#write([stamp], setOp(path, last, version));
    }
  }

  /** The records that take the topic back. */
  async #undoing(known: LastCommit | null, restore: Restore, isOrdered: boolean): Promise<readonly CloudEvent[]> {
    const { cluster, afterRestore } = this.#options;
    const { first, types, isCompacted } = await this.#findLater(known, restore);
    if (first === null || (types.size === 0 && !isCompacted)) return [];
    const problem = 'has state that is newer than the restored offsets';
    if (afterRestore === 'keep') {
      cluster.context.log.warn(`topic ${cluster.topic} ${problem}, and keeps it: events since the backup count twice`);
      return [];
    }
    if (isCompacted || !isOrdered) {
      const cause = isOrdered ? 'compaction has removed the earlier state' : 'it has several partitions';
      const rebuild =
        "stop the process, delete this topic, and reset the pipeline's group to the start with Kafka's tools";
      const keep = 'To let the events since the backup count twice, set the kafka option afterRestore to "keep"';
      throw cluster.refusal(`it ${problem}, and ${cause}. To build the state again, ${rebuild}. ${keep}`);
    }
    cluster.context.log.warn(`topic ${cluster.topic} ${problem}: ${types.size} of its records go back to the backup`);
    const earlier = await this.#valuesBefore(first, types);
    return Array.from(types, ([partitionkey, type]) =>
      this.#record(earlier.get(partitionkey) ?? { source: first.source, type, partitionkey }),
    );
  }

  /** @param known  null if the backup is from before the topic got its first stamp. Only times can tell then */
  async #findLater(known: LastCommit | null, { backupMs, restoredMs }: Restore): Promise<LaterRecords> {
    const types = new Map<string, string>();
    let first: CloudEvent | null = null;
    let hasStamp = false;
    const isLater = (event: CloudEvent): boolean => {
      if (known !== null) return event.type === STAMP;
      const timeMs = Date.parse(event.time ?? '');
      // A move brings the state together with its offsets, whatever the clock said when that was written.
      return timeMs > backupMs && timeMs < restoredMs && !MOVED_EVENTS.has(event);
    };
    for await (const events of this.#options.scan(this.#partition)) {
      for (const event of events) {
        const { id, type, partitionkey } = event;
        if (!hasStamp && id === known?.stamp) {
          [hasStamp, first] = [true, null];
          types.clear();
        } else if (isLater(event)) first ??= event;
        if (first !== null && type !== STAMP && partitionkey !== undefined) types.set(partitionkey, type);
      }
    }
    return { first, types, isCompacted: known !== null && !hasStamp };
  }

  async #valuesBefore(end: CloudEvent, keys: ReadonlyMap<string, unknown>): Promise<ReadonlyMap<string, CloudEvent>> {
    const values = new Map<string, CloudEvent>();
    for await (const events of this.#options.scan(this.#partition)) {
      for (const event of events) {
        if (event.id === end.id) return values;
        if (event.partitionkey !== undefined && keys.has(event.partitionkey)) values.set(event.partitionkey, event);
      }
    }
    throw new Error(`topic ${this.#options.cluster.topic} was compacted while it was read`);
  }

  /** @returns false if another opening of the topic was faster */
  async #write(records: readonly CloudEvent[], op: ZnodeOp): Promise<boolean> {
    const { transactions, znodes, cluster } = this.#options;
    const partition = this.#partition;
    const place = partition === null ? null : () => partition;
    for (let at = 0; at < records.length; at += UNDONE_AT_ONCE) {
      const part = await transactions.prepare(records.slice(at, at + UNDONE_AT_ONCE), cluster.signal, place);
      if ((await znodes.commit([...part.ops, op])) === 'conflict') {
        part.aborted();
        return false;
      }
      part.committed();
    }
    return true;
  }

  stamp(): CloudEvent {
    return this.#record({ source: '/threadkeeper', type: STAMP, partitionkey: STAMP, data: true });
  }

  #record(content: Pick<CloudEvent, 'source' | 'type' | 'partitionkey' | 'data'>): CloudEvent {
    const time = new Date(this.#options.cluster.context.clock.now()).toISOString();
    return { ...content, specversion: '1.0', id: randomUUID(), time };
  }
}

function setOp(path: string, last: LastCommit, version: number): ZnodeOp {
  return { type: 'set', path, data: Buffer.from(JSON.stringify(last)), version };
}
