/**
 * Keeps a copy of each transaction's records until Kafka has committed them (E70). Kafka aborts the transaction of a dead process, even
 * if ZooKeeper has committed it, and compaction or retention then removes its batches.
 *
 * The copy is written outside the transaction, to a compacted topic. Its tombstones are part of the transaction. So a copy lasts exactly
 * as long as its records are not in their topic. That still shows the outcome once Kafka has forgotten the transaction and its batches.
 *
 * A writer has one copy at a time, and uses the same keys for each: its slot. A znode names the slot before anything is written to it.
 * If the writer dies before ZooKeeper decides, another process finds the copy by that znode and deletes it, so it cannot outlast an erase.
 */

import { hash, randomUUID } from 'node:crypto';
import type { ZnodeAccess, ZnodeOp } from 'threadkeeper/plugin';
import { type KafkaCluster, KafkaRefusal, RECENT, znodesOf } from './cluster.ts';
import { packRecords, pieceRecords, unpackRecords } from './copy-format.ts';
import type { CopyTopic, CopyTopics } from './copy-topics.ts';
import type { PartitionedRecord } from './partitioned-record.ts';
import type { WrittenRange } from './producer.ts';
import { batchAt } from './reading.ts';

const PIECE_BYTES_MAX = 512 << 10;
const PIECE_BYTES_MIN = 256;

/** A copy that this process has written. */
export interface Copy {
  readonly topic: CopyTopic;
  readonly topicId: string;
  readonly batches: readonly WrittenRange[];
  /** A broker that has lost data may have other records at these offsets. */
  readonly checksum: string;
  /** Write these in the transaction. */
  tombstones(): readonly PartitionedRecord[];
  /** Add this to the decision. It fails if another process has taken this one for dead, and may have deleted the copy. */
  readonly guard: ZnodeOp;
}

/** What a transaction's znode says of its copy. */
export interface CopyPlace extends Pick<Copy, 'topicId' | 'batches' | 'checksum'> {
  readonly tombstonesAt: number;
}

/** The content of a slot's znode. */
interface Slot {
  readonly name: string;
  /** Absent if the process has the ensemble to itself. */
  readonly process?: string | undefined;
  readonly transactionalId: string;
  /** Of the topic that has the copy. */
  readonly topicId: string;
  readonly piecesMax: number;
}

interface CopyRequest {
  readonly topic: CopyTopic;
  readonly transactionalId: string;
  readonly signal: AbortSignal;
}

/** Call `write`, `discard` and `close` one at a time. */
export class CommitCopies {
  readonly topics: CopyTopics;
  readonly #cluster: KafkaCluster;
  readonly #znodes: ZnodeAccess;
  #own: { readonly path: string; readonly slot: Slot } | null = null;
  #isInUse = false;
  #pieceBytes = PIECE_BYTES_MAX;

  constructor(cluster: KafkaCluster, topics: CopyTopics, znodes: ZnodeAccess) {
    this.topics = topics;
    this.#cluster = cluster;
    this.#znodes = znodes;
  }

  /** Resolves once the copy is on all in-sync replicas. Follow it with `onCommitted` or `discard`, also if it throws. */
  async write(records: readonly PartitionedRecord[], request: CopyRequest): Promise<Copy> {
    const { topic, signal } = request;
    const bytes = packRecords(records);
    for (;;) {
      const pieces = cut(bytes, this.#pieceBytes);
      const { path, slot } = await this.#slotFor(pieces.length, request);
      this.#isInUse = true;
      try {
        const batches = await topic.producer.writeAll(recordsIn(topic, slot, pieces), signal);
        const tombstones = () => tombstonesIn(topic, slot, pieces.length);
        const guard = { type: 'check', path, version: 0 } as const;
        return { topic, topicId: slot.topicId, batches, checksum: checksumOf(bytes), tombstones, guard };
      } catch (error) {
        if (!(error instanceof KafkaRefusal) || this.#pieceBytes <= PIECE_BYTES_MIN) throw error;
        // The topic's `max.message.bytes` is lower, and the ACLs may hide it.
        this.#pieceBytes /= 2;
      }
    }
  }

  /** Kafka has committed the copy's tombstones. */
  onCommitted(): void {
    this.#isInUse = false;
  }

  /** Deletes a copy that no record in ZooKeeper needs. The next one gets a new slot, so a late write cannot touch it. */
  async discard(): Promise<void> {
    if (this.#isInUse) await this.#giveUpSlot();
  }

  /** The copy of an unfinished commit stays for the next process. */
  async close(): Promise<void> {
    if (!this.#isInUse) await this.#giveUpSlot();
  }

  /**
   * For a transaction that has ended.
   * @returns its records if it was aborted; none if it was committed; null if the copy's topic has lost the answer
   */
  async read({ topicId, batches, checksum, tombstonesAt }: CopyPlace): Promise<readonly PartitionedRecord[] | null> {
    const topic = await this.topics.find(topicId);
    if (topic === null) return null;
    // The tombstones first. Compaction removes them after the copy, so the other order could see the copy and miss them.
    const deletion = await batchAt(topic.cluster, { topicId, partition: 0, offset: tombstonesAt });
    if (typeof deletion !== 'string' && !deletion.isAborted) return [];
    const pieces: Buffer[] = [];
    for (const range of batches) {
      const found = await batchAt(topic.cluster, { ...range, topicId });
      if (typeof found === 'string') return found === 'compacted' ? [] : null;
      if (found.batch.records.length < range.count) return [];
      for (const { value } of found.batch.records) pieces.push(value ?? Buffer.alloc(0));
    }
    const bytes = Buffer.concat(pieces);
    if (checksumOf(bytes) !== checksum) return null;
    return unpackRecords(bytes, { topic: this.#cluster.topic, nowMs: this.#cluster.context.clock.now() });
  }

  /** Deletes the copies that ended processes have left. @param hasRecord  whether ZooKeeper has a commit of that writer */
  async sweep(hasRecord: (transactionalId: string) => Promise<boolean>): Promise<void> {
    const directory = await this.#directory(this.#cluster.signal);
    for (const name of await this.#znodes.children(directory)) {
      const path = `${directory}/${name}`;
      const znode = path === this.#own?.path ? null : await this.#znodes.read(path);
      if (znode === null) continue;
      const slot: Slot = JSON.parse(Buffer.from(znode.data).toString());
      if (this.#isOfNeighbour(slot) || (await hasRecord(slot.transactionalId))) continue;
      // The process may only be frozen. The new version fails its guard, so it cannot commit after the second look.
      await this.#znodes.commit([{ type: 'set', path, data: znode.data, version: znode.version }]);
      if (await hasRecord(slot.transactionalId)) continue;
      await this.#empty(slot);
      await this.#remove(path);
    }
  }

  #isOfNeighbour({ process }: Slot): boolean {
    const { neighbours } = this.#cluster.context;
    return process !== undefined && process !== neighbours?.ownId && neighbours?.isRunning?.(process) === true;
  }

  async #slotFor(piecesMax: number, { topic, transactionalId, signal }: CopyRequest) {
    const directory = await this.#directory(signal);
    const { cluster } = topic;
    const { topicId } = await cluster.withRetries('a transaction', () => cluster.layout(RECENT), { signal });
    const own = this.#own;
    if (own?.path.startsWith(directory) && own.slot.topicId === topicId && own.slot.piecesMax >= piecesMax) return own;
    await this.#giveUpSlot();
    const process = cluster.context.neighbours?.ownId;
    const slot: Slot = { name: randomUUID(), process, transactionalId, topicId, piecesMax };
    const path = `${directory}/${slot.name}`;
    this.#own = { path, slot };
    await this.#znodes.ensure(directory);
    await this.#znodes.commit([{ type: 'create', path, data: Buffer.from(JSON.stringify(slot)) }]);
    return { path, slot };
  }

  /** If this fails, a sweep finds the slot. */
  async #giveUpSlot(): Promise<void> {
    const own = this.#own;
    const wasInUse = this.#isInUse;
    this.#own = null;
    this.#isInUse = false;
    if (own === null) return;
    if (wasInUse) await this.#empty(own.slot);
    await this.#remove(own.path);
  }

  async #empty(slot: Slot): Promise<void> {
    const topic = await this.topics.find(slot.topicId);
    await topic?.producer.writeAll(tombstonesIn(topic, slot, slot.piecesMax), this.#cluster.signal);
  }

  async #remove(path: string): Promise<void> {
    const znode = await this.#znodes.read(path);
    if (znode !== null) await this.#znodes.remove(path, znode.version);
  }

  async #directory(signal: AbortSignal): Promise<string> {
    const cluster = this.#cluster;
    return `${znodesOf(await cluster.withRetries('the topic', () => cluster.layout(), { signal }))}/copies`;
  }
}

function recordsIn({ cluster }: CopyTopic, { name }: Slot, pieces: readonly (Buffer | null)[]) {
  return pieceRecords(name, pieces, { topic: cluster.topic, nowMs: cluster.context.clock.now() });
}

function tombstonesIn(topic: CopyTopic, slot: Slot, count: number) {
  return recordsIn(topic, slot, new Array(count).fill(null));
}

function checksumOf(bytes: Buffer): string {
  return hash('sha256', bytes, 'base64');
}

function cut(bytes: Buffer, size: number): readonly Buffer[] {
  const length = Math.max(1, Math.ceil(bytes.length / size));
  return Array.from({ length }, (_, index) => bytes.subarray(index * size, (index + 1) * size));
}
