/**
 * Decides which partition of a state topic has a record, and moves the entries of operators when the topic gets more partitions (E573).
 *
 *     partition 0        keys, timers, notes and waiting events; entries that have no log partition
 *     partition P + 1    the entries of the operators for partition P of the input
 *
 * A znode says how many partitions are in use, and each commit with entries checks its version. So changing it stops those commits in all
 * processes. The entries then move, each with its tombstone in one transaction, and any process can finish that after a crash.
 */

import { randomUUID } from 'node:crypto';
import {
  type CloudEvent,
  type Propagator,
  SerialQueue,
  type TransactionPart,
  type ZnodeAccess,
  type ZnodeOp,
} from 'threadkeeper/plugin';
import { type KafkaCluster, RECENT, type TopicLayout, znodesOf } from './cluster.ts';
import { unlessAborted } from './decided-scans.ts';
import { growCommand } from './own-topics.ts';
import type { PartitionOf } from './producer.ts';
import { offsetsAt } from './reading.ts';
import { type SplitClaim, splitPath } from './split-claim.ts';

const ENTRY_TYPE = 'threadkeeper.state';
/** How many entries a move holds in memory. It reads partition 0 again for each such part. */
const FOUND_MAX = 200_000;
const MOVED_AT_ONCE = 1000;
const LOOK_MS = 100;
/** After this time, a process helps the one that has begun a move, although that still runs. */
const PATIENCE_MS = 60_000;

type SplitChangeLog = NonNullable<Propagator['changeLog']>;
type RestoreStart = Parameters<SplitChangeLog['setStart']>[1];

/** The content of the znode. It is empty or absent unless the topic is split. */
interface StoredSplit {
  readonly partitions: number;
  /** Present while entries move: the id of the process that has begun it. */
  readonly mover?: string;
}

interface Placement {
  /** How many partitions are in use. 1 unless the topic is split. */
  readonly partitions: number;
  /** Null if the topic has several partitions, and is not split. Its keys are then hashed. */
  readonly partitionOf: PartitionOf | null;
  readonly path: string;
  /** -1: there is no znode. */
  readonly version: number;
  /** The topic as it was then. */
  readonly layout: TopicLayout;
}

interface SplitStateOptions {
  readonly cluster: KafkaCluster;
  readonly znodes: ZnodeAccess;
  readonly claim: SplitClaim;
  readonly whenOpen: Promise<unknown>;
  /** Whether it may add partitions without being asked. */
  readonly mayGrow: boolean;
  readonly prepare: (
    events: readonly CloudEvent[],
    signal: AbortSignal,
    partitionOf: PartitionOf | null,
  ) => Promise<TransactionPart>;
  /** All that ZooKeeper has committed to partition 0. */
  readonly scanShared: () => AsyncIterable<readonly CloudEvent[]>;
}

export class SplitState implements SplitChangeLog {
  readonly #options: SplitStateOptions;
  readonly #queue = new SerialQueue();
  #known: Placement | null = null;
  #isSplit = false;
  /** The most partitions that Kafka has refused. */
  #refused = 0;

  constructor(options: SplitStateOptions) {
    this.#options = options;
  }

  get isSplit(): boolean {
    return this.#isSplit;
  }

  /** Whether partition 0 has all records but the entries of operators. */
  async isOrdered(signal: AbortSignal): Promise<boolean> {
    if (this.isSplit || (await this.#layout(signal)).partitions.length === 1) return true;
    return (await this.#placement(signal)).partitionOf !== null;
  }

  async prepare(events: readonly CloudEvent[], signal: AbortSignal): Promise<TransactionPart> {
    const { prepare } = this.#options;
    const hasEntries = events.some(({ type }) => type === ENTRY_TYPE);
    if (!hasEntries && (await this.#layout(signal)).partitions.length === 1)
      return await prepare(events, signal, () => 0);
    const known = await this.#placement(signal, { needsZnode: hasEntries });
    const part = await prepare(events, signal, known.partitionOf);
    if (!hasEntries) return part;
    const aborted = (): void => {
      this.#known = null;
      part.aborted();
    };
    return { ...part, ops: [...part.ops, checkOf(known)], aborted };
  }

  async logPartitionsOf(partitions: readonly number[], signal: AbortSignal): Promise<readonly number[]> {
    const { cluster } = this.#options;
    // Reads of znodes may lag. New partitions show a move too.
    await cluster.withRetries('the topic', () => cluster.layout({ forceUpdate: true }), { signal });
    let { partitions: used } = await unlessAborted(() => this.#queue.run(() => this.#read()), signal);
    if (used > 1 && partitions.some((partition) => logPartitionOf(partition, used) === 0)) {
      await unlessAborted(() => this.#growFor(Math.max(...partitions) + 1), signal);
      used = (await this.#placement(signal)).partitions;
    }
    return partitions.map((partition) => logPartitionOf(partition, used));
  }

  async #growFor(needed: number): Promise<void> {
    const { cluster, mayGrow } = this.#options;
    const inputs = Math.max(needed, (await cluster.context.split?.inputPartitions()) ?? 0);
    await this.#queue.run(async () => {
      if (inputs <= this.#refused) return;
      const refusal = await this.#split(inputs, mayGrow);
      if (refusal === null) return;
      this.#refused = inputs;
      cluster.reportRisk(`${refusal}, and restart. Until then, every process reads the state of the new partitions`);
    });
  }

  async split(inputPartitions: number): Promise<void> {
    const refusal = await this.#queue.run(() => this.#split(inputPartitions, true));
    if (refusal !== null) throw new RangeError(`${refusal}, and repeat this command`);
  }

  /** @returns why the topic has not got enough partitions, and what to do; null if it has */
  async #split(inputs: number, mayGrow: boolean): Promise<string | null> {
    const { cluster, znodes, claim } = this.#options;
    const { path, partitionOf } = await this.#read({ needsZnode: true });
    if (partitionOf === null) throw hashedError(cluster.topic);
    const refusal = await claim.grow(inputs + 1, mayGrow);
    for (;;) {
      const { partitions, version, layout } = await this.#read();
      if (layout.partitions.length <= partitions) break;
      if (partitions === 1) throw hashedError(cluster.topic);
      await znodes.commit([this.#beginOp(path, version, layout)]);
    }
    return (
      refusal &&
      `topic ${cluster.topic} needs ${inputs + 1} partitions: ${refusal}. Run "${growCommand(cluster, inputs + 1)}"`
    );
  }

  async endOf(logPartition: number, signal = this.#options.cluster.signal): Promise<number> {
    const { cluster } = this.#options;
    const ends = await cluster.withRetries('reading', () => offsetsAt(cluster, [logPartition], 'written end'), {
      signal,
    });
    return ends.get(logPartition) ?? 0;
  }

  async startOf(logPartition: number): Promise<RestoreStart | null> {
    const start = parse<RestoreStart>(await this.#options.znodes.read(await this.#startPath(logPartition)));
    // The brokers may have lost the end of the partition.
    return start !== null && start.offset <= (await this.endOf(logPartition)) ? start : null;
  }

  async setStart(logPartition: number, start: RestoreStart): Promise<void> {
    const { znodes } = this.#options;
    const path = await this.#startPath(logPartition);
    await znodes.ensure(path);
    await znodes.commit([setOp(path, start, -1)]);
  }

  async #startPath(logPartition: number): Promise<string> {
    return `${znodesOf(await this.#layout())}/restore-starts/${logPartition}`;
  }

  async #layout(signal = this.#options.cluster.signal): Promise<TopicLayout> {
    const { cluster, whenOpen } = this.#options;
    await unlessAborted(() => whenOpen, signal);
    return await cluster.withRetries('the topic', () => cluster.layout(RECENT), { signal });
  }

  async #placement(signal: AbortSignal, { needsZnode = false } = {}): Promise<Placement> {
    const { topicId, partitions } = await this.#layout(signal);
    const current = (): Placement | null => {
      const known = this.#known;
      const isSame = known?.layout.topicId === topicId && known.layout.partitions.length >= partitions.length;
      return isSame && (known.version >= 0 || !needsZnode) ? known : null;
    };
    const read = () => this.#queue.run(() => current() ?? this.#read({ needsZnode }));
    return current() ?? (await unlessAborted(read, signal));
  }

  /** Resolves once no entries move. */
  async #read({ needsZnode = false } = {}): Promise<Placement> {
    const { cluster, znodes, claim } = this.#options;
    const sinceMs = cluster.context.clock.elapsedMs();
    for (;;) {
      const path = splitPath(await this.#layout());
      const znode = await znodes.read(path);
      const { partitions = 1, mover }: Partial<StoredSplit> = parse(znode) ?? {};
      const version = znode?.version ?? -1;
      const layout = await claim.layoutWith(partitions);
      const count = layout.partitions.length;
      this.#isSplit = partitions > 1;
      if (mover !== undefined) await this.#finishMove({ path, version, partitions, mover, sinceMs });
      else if (partitions === 1 && count > 1 && (await claim.take())) {
        await znodes.ensure(path);
        await znodes.commit([this.#beginOp(path, Math.max(0, version), layout)]);
      } else if (znode === null && needsZnode) await znodes.ensure(path);
      else {
        const isHashed = partitions === 1 && count > 1;
        const partitionOf = isHashed ? null : (event: CloudEvent) => partitionOfRecord(event, partitions);
        this.#known = { partitions, partitionOf, path, version, layout };
        return this.#known;
      }
    }
  }

  #beginOp(path: string, version: number, { partitions }: TopicLayout): ZnodeOp {
    const mover = this.#options.cluster.context.neighbours?.ownId ?? '';
    return setOp(path, { partitions: partitions.length, mover }, version);
  }

  async #finishMove(move: Required<StoredSplit> & Pick<Placement, 'path' | 'version'> & { sinceMs: number }) {
    const { cluster, znodes } = this.#options;
    const { clock, neighbours } = cluster.context;
    const { path, version, partitions, mover, sinceMs } = move;
    const isOthers = mover !== neighbours?.ownId && neighbours?.isRunning?.(mover) === true;
    if (isOthers && clock.elapsedMs() - sinceMs < PATIENCE_MS) return await clock.wait(LOOK_MS, cluster.signal);
    for (let hasMore = true; hasMore;) {
      const found = await this.#findStrays(partitions);
      hasMore = found.hasMore;
      for (let at = 0; at < found.entries.length; at += MOVED_AT_ONCE)
        if (!(await this.#moveEntries(found.entries.slice(at, at + MOVED_AT_ONCE), partitions, checkOf(move)))) return;
    }
    await znodes.commit([setOp(path, { partitions }, version)]);
  }

  /** The live entries in partition 0 that have a log partition. */
  async #findStrays(partitions: number): Promise<{ readonly entries: CloudEvent[]; readonly hasMore: boolean }> {
    const live = new Map<string | undefined, CloudEvent>();
    let hasMore = false;
    for await (const events of this.#options.scanShared()) {
      for (const event of events) {
        const { partitionkey: key, data } = event;
        if (partitionOfRecord(event, partitions) === 0) continue;
        if (data === undefined) live.delete(key);
        else if (live.size < FOUND_MAX || live.has(key)) live.set(key, event);
        else hasMore = true;
      }
    }
    return { entries: [...live.values()], hasMore };
  }

  /** @returns false if ZooKeeper has refused it, as after another process has ended the move */
  async #moveEntries(entries: readonly CloudEvent[], partitions: number, check: ZnodeOp): Promise<boolean> {
    const { cluster, znodes, prepare } = this.#options;
    const time = new Date(cluster.context.clock.now()).toISOString();
    const events = entries.flatMap(({ specversion, source, type, partitionkey = '', data }) => {
      const common = { specversion, source, type, partitionkey, time };
      return [
        { ...common, id: randomUUID(), data },
        { ...common, id: randomUUID() },
      ];
    });
    const partitionOf = (event: CloudEvent) => (event.data === undefined ? 0 : partitionOfRecord(event, partitions));
    const part = await prepare(events, cluster.signal, partitionOf);
    const isCommitted = (await znodes.commit([...part.ops, check])) === 'committed';
    if (isCommitted) part.committed();
    else part.aborted();
    return isCommitted;
  }
}

function hashedError(topic: string): RangeError {
  return new RangeError(`topic ${topic} cannot be split, because its keys are already hashed over several partitions`);
}

/** An entry's key is a JSON list that begins with the partition of the input. */
function partitionOfRecord({ type, partitionkey = '' }: CloudEvent, partitions: number): number {
  return type === ENTRY_TYPE ? logPartitionOf(Number.parseInt(partitionkey.slice(1, 12), 10), partitions) : 0;
}

function logPartitionOf(inputPartition: number, partitions: number): number {
  return inputPartition >= 0 && inputPartition + 1 < partitions ? inputPartition + 1 : 0;
}

function checkOf({ path, version }: Pick<Placement, 'path' | 'version'>): ZnodeOp {
  return { type: 'check', path, version };
}

function setOp(path: string, content: StoredSplit | RestoreStart, version: number): ZnodeOp {
  return { type: 'set', path, data: Buffer.from(JSON.stringify(content)), version };
}

function parse<Content>(znode: { readonly data: Uint8Array } | null): Content | null {
  return znode === null || znode.data.length === 0 ? null : JSON.parse(Buffer.from(znode.data).toString());
}
