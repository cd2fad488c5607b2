/**
 * One member of a consumer group as its subscriber sees it, for every source of events: it delivers the events of its present partitions,
 * and settles them. Partitions take turns, so that a full one does not starve the others.
 *
 * A pull ends after `PULL_BYTES_MAX`. With `limitUnsettled`, pulls also wait while too many bytes are delivered and not settled.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { LARGE_RECORD_BYTES } from '../../../../core/events/envelope/carried-record.ts';
import type { GroupPosition, OffsetTracker } from '../../../../core/events/groups/offset-tracker.ts';
import type { SeeksBack } from '../../../../core/events/groups/seeks-back.ts';
import { type RemovedRange, SkippedRanges } from '../../../../core/events/progress/removed-offsets.ts';
import { StoredRange, type StoredRecords } from '../../../../core/events/records/stored-range.ts';
import { noteLargeGarbage } from '../../../kit/large-garbage.ts';
import type { HeldOffsets } from '../../shared/batch-commits.ts';
import { type OffsetCommits, type OffsetHolder, offsetsOf, type SettledOffsets } from './offset-commits.ts';
import type { PulledEvent } from './partition-cursor.ts';
import { UnsettledBytes } from './unsettled-bytes.ts';

const PULL_BYTES_MAX = 16 << 20;

/** A partition while it is assigned to the member. */
interface Cursor {
  readonly tracker: OffsetTracker;
  /** The first offset that it has not fetched. */
  readonly readTo: number;
  /** The next event that is not settled yet; null if all are. */
  next(): PulledEvent | null;
  /** Takes the next events undecoded, if it can. */
  nextRecords?(max: number): StoredRecords | null;
  /** Delivers nothing more. */
  revoke(): void;
}

/** What a pull asks for. */
export interface Wanted {
  readonly max: number;
  /** Whether a `StoredRange` may stand for several deliveries. */
  readonly takesRanges: boolean;
}

interface Pull extends Wanted {
  readonly resolve: (deliveries: readonly Delivery[] | null) => void;
  readonly reject: (error: unknown) => void;
}

/** What a pull has got so far. */
interface Taken extends Wanted {
  readonly deliveries: Delivery[];
  count: number;
  bytes: number;
}

interface GroupMemberOptions {
  readonly name: string;
  readonly topic: string;
  /** See `Delivery`. Called once the member has a partition. */
  readonly topicId: () => string | undefined;
  readonly commits: Pick<
    OffsetCommits,
    'settle' | 'savePassed' | 'progress' | 'hurry' | 'seekOf' | 'keptBelowOf' | 'seeksBackOf'
  >;
  readonly onProblem: (text: string) => void;
}

export class GroupMember<Held extends Cursor> implements OffsetHolder {
  readonly name: string;
  readonly topic: string;
  readonly #topicId: GroupMemberOptions['topicId'];
  readonly #commits: GroupMemberOptions['commits'];
  readonly #cursors = new Map<number, Held>();
  /** By partition, the number of the grant with which the member got it. */
  readonly #grants = new Map<number, number>();
  readonly #onProblem: (text: string) => void;
  #unsettled: UnsettledBytes | null = null;
  #removed: SkippedRanges | null = null;
  #noteGaps: (() => Promise<void>) | null = null;
  /** By partition: it waits for this call of `#noteGaps`. */
  readonly #noting = new Map<number, Promise<void>>();
  readonly #listeners = new Set<() => void>();
  #paused: ReadonlySet<number> = new Set();
  #granted = 0;
  #rotation = 0;
  #pending: Pull | null = null;
  #stops: readonly number[] | null = null;
  /** By partition: a gap in the offsets has let the cursor pass its stop with this event. */
  readonly #beyondStop = new Map<number, PulledEvent>();

  constructor({ name, topic, topicId, commits, onProblem }: GroupMemberOptions) {
    this.#onProblem = onProblem;
    this.name = name;
    this.topic = topic;
    this.#topicId = topicId;
    this.#commits = commits;
  }

  /** The member's partitions, ascending. */
  get partitions(): readonly number[] {
    return [...this.#cursors.keys()].sort((a, b) => a - b);
  }

  get cursors(): ReadonlyMap<number, Held> {
    return this.#cursors;
  }

  cursor(partition: number): Held | null {
    return this.#cursors.get(partition) ?? null;
  }

  /** For pipelines. A program that pulls directly may want any number of events before it settles one. */
  limitUnsettled(bytesMax: number): void {
    // Later, because the caller may be in the middle of revoking partitions.
    const onRoom = (): void => queueMicrotask(() => this.onRoom());
    this.#unsettled = new UnsettledBytes(bytesMax, (text) => this.#onProblem(`${this.topic}: ${text}`), onRoom);
  }

  /** The subscriber no longer holds these events. They stay unsettled, but their bytes stop counting. */
  letGo(deliveries: readonly Delivery[]): void {
    this.#onSettled(offsetsOf(deliveries.filter((delivery) => !this.#isVoid(delivery))));
  }

  protected onRoom(): void {
    this.serve();
  }

  /** Delivers only the events before these offsets, and none of further partitions. Null ends that. */
  stopAt(ends: readonly number[] | null): void {
    this.#stops = ends;
    this.onResumed();
  }

  /** Such a partition must leave the room for fetched events to the others, which may have to reach their stops first. */
  protected isStopped(partition: number): boolean {
    if (this.#stops === null) return false;
    return (this.#cursors.get(partition)?.tracker.position ?? 0) >= (this.#stops[partition] ?? 0);
  }

  hold(partition: number, cursor: Held): void {
    this.revoke(partition);
    this.#cursors.set(partition, cursor);
    this.#granted += 1;
    this.#grants.set(partition, this.#granted);
    for (const listener of this.#listeners) listener();
  }

  revoke(partition: number): void {
    this.#cursors.get(partition)?.revoke();
    this.#cursors.delete(partition);
    this.#beyondStop.delete(partition);
    if (this.#grants.delete(partition)) for (const listener of this.#listeners) listener();
    this.#unsettled?.revoke(partition);
  }

  onAssigned(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** From now on, exactly these partitions deliver nothing. */
  pausePartitions(partitions: ReadonlySet<number>): void {
    const isResumed = [...this.#paused].some((partition) => !partitions.has(partition));
    this.#paused = partitions;
    // Later, because the caller may be in the middle of granting partitions.
    if (isResumed) queueMicrotask(() => this.onResumed());
  }

  protected isPaused(partition: number): boolean {
    return this.#paused.has(partition) || this.isStopped(partition);
  }

  protected onResumed(): void {
    this.serve();
  }

  isFull(): boolean {
    return this.#unsettled?.isFull === true;
  }

  /** Whether a pull waits, and has room for events. */
  protected get isWaiting(): boolean {
    return this.#pending !== null && !this.isFull();
  }

  seekOf(partition: number): number {
    return this.#commits.seekOf(partition);
  }

  seeksBackOf(partition: number): SeeksBack | undefined {
    return this.#commits.seeksBackOf(partition);
  }

  keptBelowOf(partition: number): number {
    return this.#commits.keptBelowOf(partition);
  }

  async positionOf(partition: number): Promise<GroupPosition | null> {
    return this.cursor(partition)?.tracker.placeWith() ?? null;
  }

  readTo(partition: number): number | null {
    return this.cursor(partition)?.readTo ?? null;
  }

  takeRemoved(): readonly RemovedRange[] {
    return this.#removed?.take() ?? [];
  }

  latestRemoved(): readonly RemovedRange[] {
    return this.#removed?.latest ?? [];
  }

  protected onRemoved(range: Omit<RemovedRange, 'topic'>): void {
    this.#removed ??= new SkippedRanges();
    this.#removed.add({ topic: this.topic, ...range });
    this.#holdUntilNoted(range.partition);
  }

  /** @internal See `NotingSubscription`. */
  beforePassingGaps(note: (() => Promise<void>) | null): void {
    this.#noteGaps = note;
    for (const { partition } of this.latestRemoved()) this.#holdUntilNoted(partition);
  }

  /** @internal Whether the partition's position has to stay where it is. */
  protected waitsForNote(partition: number): boolean {
    return this.#noting.has(partition);
  }

  #holdUntilNoted(partition: number): void {
    const noting = this.#noteGaps?.();
    if (noting === undefined) return;
    this.#noting.set(partition, noting);
    const onNoted = (): void => {
      if (this.#noting.get(partition) !== noting) return;
      this.#noting.delete(partition);
      this.onResumed();
    };
    noting.then(onNoted, () => {}); // it closes, and the next reader meets the gap again
  }

  assignments(): ReadonlyMap<number, number> {
    return this.#grants;
  }

  pull(max: number): Promise<readonly Delivery[] | null> {
    return this.pullWanted({ max, takesRanges: false });
  }

  protected pullWanted(wanted: Wanted): Promise<readonly Delivery[] | null> {
    const deliveries = this.#take(wanted);
    if (deliveries.length > 0) return Promise.resolve(deliveries);
    return new Promise((resolve, reject) => {
      this.#pending = { max: wanted.max, takesRanges: wanted.takesRanges, resolve, reject };
    });
  }

  /** Passes new events to the waiting pull. @returns whether it took any */
  serve(): boolean {
    const pending = this.#pending;
    const deliveries = pending === null ? [] : this.#take(pending);
    if (pending === null || deliveries.length === 0) return false;
    this.#pending = null;
    pending.resolve(deliveries);
    return true;
  }

  /** Ends the waiting pull with null or an error. */
  endPull(failure: { readonly error: unknown } | null): void {
    if (failure === null) this.#pending?.resolve(null);
    else this.#pending?.reject(failure.error);
    this.#pending = null;
  }

  /** Whether it was delivered to this member, which may settle it. */
  isOut(delivery: Delivery): boolean {
    const { partition, offset } = delivery;
    return !this.#isVoid(delivery) && this.#cursors.get(partition)?.tracker.isOut(offset) === true;
  }

  /** Resolves once the offsets are committed. Skips partitions that have moved to another member meanwhile. */
  settle(deliveries: readonly Delivery[]): Promise<void> {
    const offsets = offsetsOf(deliveries.filter((delivery) => !this.#isVoid(delivery)));
    const committed = this.#commits.settle(this, offsets);
    this.#onSettled(offsets, committed);
    return committed;
  }

  savePassed(): Promise<void> {
    return this.#commits.savePassed(this, this.partitions);
  }

  /** For a caller that awaits `settle` before it continues: see `CommitPace`. */
  hurry(): void {
    this.#commits.hurry();
  }

  async progress(deliveries: readonly Delivery[], guarded: readonly number[] = []): Promise<HeldOffsets> {
    const isVoid = (): boolean => deliveries.some((delivery) => this.#isVoid(delivery));
    const offsets = offsetsOf(deliveries, guarded);
    const part = await this.#commits.progress(this, offsets, isVoid);
    const committed = (): void => {
      part.committed();
      this.#onSettled(offsets);
    };
    const commitBy: HeldOffsets['commitBy'] = (append) =>
      part.commitBy(append)?.then(() => this.#onSettled(offsets)) ?? null;
    return { ...part, committed, commitBy };
  }

  #onSettled(offsets: SettledOffsets, committed?: Promise<void>): void {
    for (const [partition, settled] of offsets) this.#unsettled?.settle(partition, settled, committed);
  }

  /** Whether its partition was granted again since, after another member had it or after a seek: the event is then delivered again. */
  #isVoid({ partition, assignment }: Delivery): boolean {
    return assignment !== undefined && assignment !== this.#grants.get(partition);
  }

  #take({ max, takesRanges }: Wanted): readonly Delivery[] {
    const taken: Taken = { deliveries: [], max, takesRanges, count: 0, bytes: 0 };
    const cursors = [...this.#cursors];
    // One partition after the other. Each time, the next one is first.
    for (let index = 0; index < cursors.length && this.#hasRoom(taken); index += 1) {
      const [partition, cursor] = cursors[(this.#rotation + index) % cursors.length] ?? [];
      if (partition !== undefined && cursor !== undefined) this.#takeFrom(partition, cursor, taken);
    }
    // A pull that found no room must not cost a partition its turn.
    if (taken.deliveries.length > 0) this.#rotation += 1;
    if (!this.#hasRoom(taken)) this.#commits.hurry();
    return taken.deliveries;
  }

  #hasRoom({ count, max, bytes }: Taken): boolean {
    return count < max && bytes < PULL_BYTES_MAX && this.#unsettled?.isFull !== true;
  }

  #takeFrom(partition: number, cursor: Held, taken: Taken): void {
    const { topic } = this;
    const topicId = this.#topicId();
    const assignment = this.#grants.get(partition);
    if (this.#paused.has(partition) || this.#noting.has(partition)) return;
    while (this.#hasRoom(taken)) {
      const hasStops = this.#stops !== null || this.#beyondStop.size > 0;
      const records = taken.takesRanges && !hasStops ? cursor.nextRecords?.(taken.max - taken.count) : null;
      if (records != null) {
        this.#addRange(new StoredRange({ topic, partition, assignment, topicId }, records), taken);
        continue;
      }
      const pulled = hasStops ? this.#nextBeforeStop(partition, cursor) : cursor.next();
      if (pulled === null) return;
      const { offset, key, event, timeMs, bytes } = pulled;
      taken.deliveries.push({ topic, partition, offset, key, event, timeMs, assignment, topicId });
      taken.count += 1;
      taken.bytes += bytes;
      this.#unsettled?.add(partition, offset, bytes);
      if (bytes >= LARGE_RECORD_BYTES) noteLargeGarbage(bytes);
    }
  }

  #addRange(range: StoredRange, taken: Taken): void {
    const { partition, offset, count, records } = range;
    taken.deliveries.push(range);
    taken.count += count;
    taken.bytes += records.bytes.length;
    const meanBytes = Math.ceil(records.bytes.length / count);
    this.#unsettled?.add(partition, offset, meanBytes, count);
  }

  #nextBeforeStop(partition: number, cursor: Held): PulledEvent | null {
    const kept = this.#beyondStop.get(partition);
    const pulled = kept ?? (this.isStopped(partition) ? null : cursor.next());
    if (pulled === null) return null;
    // The others can use its room.
    if (kept === undefined && this.isStopped(partition)) queueMicrotask(() => this.onResumed());
    if (this.#stops === null || pulled.offset < (this.#stops[partition] ?? 0)) {
      this.#beyondStop.delete(partition);
      return pulled;
    }
    this.#beyondStop.set(partition, pulled);
    return null;
  }
}
