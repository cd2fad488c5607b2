/**
 * One member of a consumer group as its subscriber sees it, for every source of events: it delivers the events of its present partitions,
 * and settles them. Partitions take turns, so that a full one does not starve the others.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { OffsetTracker } from '../../../../core/events/groups/offset-tracker.ts';
import type { TransactionPart } from '../../../../core/hooks/steps.ts';
import { type OffsetCommits, type OffsetHolder, offsetsOf } from './offset-commits.ts';
import type { PulledEvent } from './partition-cursor.ts';

/** One partition while the member has it. */
interface Cursor {
  readonly tracker: OffsetTracker;
  /** The next event that is not settled yet; null if all are. */
  next(): PulledEvent | null;
  /** Delivers nothing more. */
  revoke(): void;
}

interface Pull {
  readonly max: number;
  readonly resolve: (deliveries: readonly Delivery[] | null) => void;
  readonly reject: (error: unknown) => void;
}

interface GroupMemberOptions {
  readonly name: string;
  readonly topic: string;
  /** See `Delivery`. Called once the member has a partition. */
  readonly topicId: () => string | undefined;
  readonly commits: Pick<OffsetCommits, 'settle' | 'progress' | 'hurry'>;
}

export class GroupMember<Held extends Cursor> implements OffsetHolder {
  readonly name: string;
  readonly topic: string;
  readonly #topicId: GroupMemberOptions['topicId'];
  readonly #commits: GroupMemberOptions['commits'];
  readonly #cursors = new Map<number, Held>();
  /** By partition, the number of the grant with which the member got it. */
  readonly #grants = new Map<number, number>();
  #granted = 0;
  #turn = 0;
  #pending: Pull | null = null;

  constructor({ name, topic, topicId, commits }: GroupMemberOptions) {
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

  hold(partition: number, cursor: Held): void {
    this.revoke(partition);
    this.#cursors.set(partition, cursor);
    this.#granted += 1;
    this.#grants.set(partition, this.#granted);
  }

  revoke(partition: number): void {
    this.#cursors.get(partition)?.revoke();
    this.#cursors.delete(partition);
    this.#grants.delete(partition);
  }

  assignments(): ReadonlyMap<number, number> {
    return this.#grants;
  }

  pull(max: number): Promise<readonly Delivery[] | null> {
    const deliveries = this.#take(max);
    if (deliveries.length > 0) return Promise.resolve(deliveries);
    return new Promise((resolve, reject) => {
      this.#pending = { max, resolve, reject };
    });
  }

  /** Gives new events to the pull that waits. @returns whether it took any */
  serve(): boolean {
    const pending = this.#pending;
    const deliveries = pending === null ? [] : this.#take(pending.max);
    if (pending === null || deliveries.length === 0) return false;
    this.#pending = null;
    pending.resolve(deliveries);
    return true;
  }

  /** Ends the pull that waits: with null, or with an error. */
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
    return this.#commits.settle(this, offsetsOf(deliveries.filter((delivery) => !this.#isVoid(delivery))));
  }

  /** For a caller that waits for `settle` before it goes on: see `CommitPace`. */
  hurry(): void {
    this.#commits.hurry();
  }

  progress(deliveries: readonly Delivery[], guarded: readonly number[] = []): Promise<TransactionPart> {
    const isVoid = (): boolean => deliveries.some((delivery) => this.#isVoid(delivery));
    return this.#commits.progress(this, offsetsOf(deliveries, guarded), isVoid);
  }

  /** Whether its partition was granted again since, after another member had it or after a seek: the event is then delivered again. */
  #isVoid({ partition, assignment }: Delivery): boolean {
    return assignment !== undefined && assignment !== this.#grants.get(partition);
  }

  #take(max: number): readonly Delivery[] {
    const deliveries: Delivery[] = [];
    const cursors = [...this.#cursors];
    // One partition after the other. Each time, the next one is first.
    for (let index = 0; index < cursors.length && deliveries.length < max; index += 1) {
      const [partition, cursor] = cursors[(this.#turn + index) % cursors.length] ?? [];
      if (partition !== undefined && cursor !== undefined) this.#takeFrom(partition, cursor, max, deliveries);
    }
    this.#turn += 1;
    if (deliveries.length === max) this.#commits.hurry();
    return deliveries;
  }

  #takeFrom(partition: number, cursor: Held, max: number, deliveries: Delivery[]): void {
    const { topic } = this;
    const topicId = this.#topicId();
    const assignment = this.#grants.get(partition);
    while (deliveries.length < max) {
      const pulled = cursor.next();
      if (pulled === null) return;
      const { offset, key, event, timeMs } = pulled;
      deliveries.push({ topic, partition, offset, key, event, timeMs, assignment, topicId });
    }
  }
}
