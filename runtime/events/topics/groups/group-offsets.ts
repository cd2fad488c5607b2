/**
 * The committed offsets of one group and topic, with the versions of their znodes.
 *
 *     acquire ─▶ read, if it is not known ─▶ opOf, in a transaction ─▶ applied, or forget ─▶ release
 *
 * Everything in this process that changes an offset acquires its partition, in the order of the calls. So a known version is right unless another
 * process has written. Then the znode is read again: if it names another member, the partition was taken from ours.
 */

import { type CommittedOffset, encodeOffset, parseOffset } from '../../../../core/events/groups/group-state.ts';
import type { SeeksBack } from '../../../../core/events/groups/seeks-back.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { offsetPath } from '../../../../core/events/topics/names.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';

/** One offset's znode. */
export interface KnownOffset {
  readonly committed: CommittedOffset;
  readonly version: number;
}

export class GroupOffsets {
  /** Writes the positions that only notes have to the znodes: see position-notes.ts. */
  saveNoted = (): Promise<void> => Promise.resolve();
  readonly #znodes: EventZnodes;
  readonly #pathOf: (partition: number) => string;
  readonly #onApplied: (partition: number, committed: CommittedOffset) => void;
  readonly #known = new Map<number, KnownOffset>();
  readonly #seeks = new Map<number, Pick<CommittedOffset, 'seek' | 'keptBelow' | 'seeksBack'>>();
  /** By partition, the last release. Not `SerialQueues`: a commit locks all its partitions with one promise. */
  readonly #releases = new Map<number, Promise<void>>();
  #accepted: Promise<void> = Promise.resolve();

  /** @param onApplied  called with each offset that was committed; must not throw. Default: does nothing */
  constructor(
    znodes: EventZnodes,
    pathOf: (partition: number) => string,
    onApplied: (partition: number, committed: CommittedOffset) => void = () => {},
  ) {
    this.#znodes = znodes;
    this.#pathOf = pathOf;
    this.#onApplied = onApplied;
  }

  /** As last read or written; null before the first time. */
  known(partition: number): KnownOffset | null {
    return this.#known.get(partition) ?? null;
  }

  /**
   * Resolves once all accepted commits from Kafka clients have finished; some may still be queued. A member that takes
   * over a partition from them starts after these offsets.
   */
  get accepted(): Promise<void> {
    return this.#accepted;
  }

  /** @param over  resolves once this commit and all earlier ones have finished; never rejects */
  accept(over: Promise<void>): void {
    this.#accepted = over;
  }

  /** Waits for exclusive access to all of the partitions, in call order. @returns a function that releases them */
  async acquire(partitions: Iterable<number>): Promise<() => void> {
    const { promise: released, resolve: end } = Promise.withResolvers<void>();
    const before: Promise<void>[] = [];
    for (const partition of partitions) {
      const last = this.#releases.get(partition);
      if (last !== undefined) before.push(last);
      this.#releases.set(partition, released);
    }
    await Promise.all(before);
    return end;
  }

  /** Call it after `acquire`. @returns null if the znode does not exist */
  async read(partition: number): Promise<KnownOffset | null> {
    await this.readAll([partition]);
    return this.known(partition);
  }

  /** Call it after `acquire`. Afterwards, `known` has the offsets that exist. */
  async readAll(partitions: readonly number[]): Promise<void> {
    if (partitions.length === 0) return;
    const found = await this.#znodes.readMany(partitions.map(this.#pathOf));
    for (const [at, partition] of partitions.entries()) {
      const znode = found[at] ?? null;
      if (znode === null) this.#known.delete(partition);
      else {
        const committed = parseOffset(this.#pathOf(partition), znode.data);
        this.#keep(partition, { committed, version: znode.version });
      }
    }
  }

  /** The operation that writes this offset, if the znode still has the known version. */
  opOf(partition: number, committed: CommittedOffset): ZnodeOp {
    const path = this.#pathOf(partition);
    const data = encodeOffset(this.#withSeek(partition, committed));
    const version = this.#known.get(partition)?.version ?? -1;
    return version < 0 ? { type: 'create', path, data } : { type: 'set', path, data, version };
  }

  /** The operation was applied. */
  applied(partition: number, committed: CommittedOffset): void {
    const version = (this.#known.get(partition)?.version ?? -1) + 1;
    this.#keep(partition, { committed: this.#withSeek(partition, committed), version });
    this.#onApplied(partition, committed);
  }

  /** See `Subscription.seekOf`. It survives `forget`, because a seek moves the partition, which is then read again. */
  seekOf(partition: number): number {
    return this.#seeks.get(partition)?.seek ?? 0;
  }

  seeksBackOf(partition: number): SeeksBack | undefined {
    return this.#seeks.get(partition)?.seeksBack;
  }

  keptBelowOf(partition: number): number {
    return this.#seeks.get(partition)?.keptBelow ?? 0;
  }

  /** The value of `seek` for an offset that is set now. */
  nextSeek(partition: number): number {
    return (this.#known.get(partition)?.version ?? -1) + 1;
  }

  #keep(partition: number, known: KnownOffset): void {
    this.#known.set(partition, known);
    this.#seeks.set(partition, known.committed);
  }

  /** Every commit carries `seek`, what that keeps, and `notesFrom` forward. A Kafka client that commits where a pipeline did is a tool that sets the offset. */
  #withSeek(partition: number, committed: CommittedOffset): CommittedOffset {
    const before = this.#known.get(partition)?.committed;
    const isByTool = committed.client !== undefined && before !== undefined && before.client === undefined;
    const seek = isByTool ? this.nextSeek(partition) : (committed.seek ?? before?.seek);
    const notesFrom = committed.notesFrom ?? before?.notesFrom;
    const { keptBelow, seeksBack } = before !== undefined && seek === before.seek ? before : committed;
    if (seeksBack !== undefined) return { ...committed, seek, keptBelow, seeksBack, notesFrom };
    if (keptBelow !== undefined) return { ...committed, seek, keptBelow, notesFrom };
    return seek === committed.seek && notesFrom === committed.notesFrom ? committed : { ...committed, seek, notesFrom };
  }

  /** The znode may have changed: the next use reads it again. */
  forget(partition: number): void {
    this.#known.delete(partition);
  }

  forgetAll(): void {
    this.#known.clear();
  }
}

/**
 * The offsets of all groups. Pipelines, programs and Kafka clients in this process share the known versions and the
 * locks.
 */
export class OffsetsOfGroups {
  readonly #znodes: EventZnodes;
  readonly #groups = new Map<string, Map<string, GroupOffsets>>();

  constructor(znodes: EventZnodes) {
    this.#znodes = znodes;
  }

  of(group: string, topic: string): GroupOffsets {
    const topics = this.#groups.getOrInsertComputed(group, () => new Map<string, GroupOffsets>());
    const known = topics.get(topic);
    if (known !== undefined) return known;
    const offsets = new GroupOffsets(this.#znodes, (partition) => offsetPath(group, topic, partition));
    topics.set(topic, offsets);
    return offsets;
  }

  /** Call it before you show the group's znodes to others. */
  async saveNoted(group: string): Promise<void> {
    for (const offsets of this.#groups.get(group)?.values() ?? []) await offsets.saveNoted();
  }

  /** Its znodes were removed. */
  forgetTopic(topic: string): void {
    for (const topics of this.#groups.values()) topics.get(topic)?.forgetAll();
  }

  /** Its znodes were removed. */
  forgetGroup(group: string): void {
    for (const offsets of this.#groups.get(group)?.values() ?? []) offsets.forgetAll();
  }
}
