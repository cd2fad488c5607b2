/**
 * Keeps the events of erased keys that a pipeline has not read yet away from its scheduler. They may be in memory already, or in a topic
 * that cannot be rewritten.
 *
 *     open ──close──▶ a pull that has such a key waits ──open(ends)──▶ drops the key's events below the ends
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { KeyMatcher } from '../../../../core/events/envelope/key-selection.ts';
import { EraseMarks } from '../../../../core/events/erase/erase-marks.ts';
import type { ErasedEvents, IsErased } from '../../../events/shared/erased-events.ts';
import { erasedKeyHash } from '../../../events/shared/erased-key-hash.ts';

interface PartitionEnd {
  readonly end: number;
  /** A recreated topic has other events at the same offsets. */
  readonly topicId: string | undefined;
  /** So has the next assignment of a stream's ordered inputs. Absent for any other partition. */
  readonly assignment?: number | undefined;
}

interface Backlog {
  readonly keys: KeyMatcher;
  /** By partition, until it is read that far. */
  readonly ends: Map<number, PartitionEnd>;
}

export class KeyGate {
  /** What the store knows of erases, also of those by other or earlier processes. */
  readonly marks = new EraseMarks((text) => erasedKeyHash(text));
  #closed: { readonly keys: KeyMatcher; readonly opened: Promise<void>; open(): void } | null = null;
  readonly #passing = new Set<Promise<void>>();
  #backlogs: readonly Backlog[] = [];
  /** For the erases that were over when a partition was last assigned. Their marks may be gone. */
  #wasErased: IsErased | null = null;
  readonly #assignments = new Map<number, number | undefined>();

  /** Whether any key may pass, so that events need not be decoded for it. */
  get isClear(): boolean {
    return this.#closed === null && this.#knowsNoErase;
  }

  get #knowsNoErase(): boolean {
    return this.#backlogs.length === 0 && this.marks.isEmpty && this.#wasErased === null;
  }

  /** Only a new assignment goes back to events that the pipeline has passed. So it reads the topic's erases once for each. */
  async recall(erased: ErasedEvents, deliveries: readonly Delivery[], signal: AbortSignal): Promise<void> {
    const isKnown = ({ partition, assignment }: Delivery): boolean =>
      this.#assignments.has(partition) && this.#assignments.get(partition) === assignment;
    if (deliveries.every(isKnown)) return;
    this.#wasErased = await erased.check(signal);
    for (const { partition, assignment } of deliveries) this.#assignments.set(partition, assignment);
  }

  close(keys: KeyMatcher): void {
    const { promise: opened, resolve: open } = Promise.withResolvers<void>();
    this.#closed = { keys, opened, open };
  }

  /** Idempotent. */
  open(): void {
    this.#closed?.open();
    this.#closed = null;
  }

  /** Writes an event of the key straight to the pipeline's store, once the gate is open for it. */
  async pass(key: string, write: () => Promise<void>): Promise<void> {
    while (this.#closed?.keys.has(key) === true) await this.#closed.opened;
    const writing = write();
    this.#passing.add(writing);
    await writing.finally(() => this.#passing.delete(writing));
  }

  /** Resolves once the writes that have passed are over. */
  async passed(): Promise<void> {
    await Promise.allSettled(this.#passing);
  }

  /** From now on, `split` finds the events of these keys below the ends. */
  drop(keys: KeyMatcher, ends: ReadonlyMap<number, PartitionEnd>): void {
    if (ends.size > 0) this.#backlogs = [...this.#backlogs, { keys, ends: new Map(ends) }];
  }

  /** Null if the deliveries need not wait. */
  waitFor(deliveries: readonly Delivery[]): Promise<void> | null {
    const closed = this.#closed;
    return closed !== null && deliveries.some(({ key }) => closed.keys.has(key)) ? closed.opened : null;
  }

  /** Whether the event was erased. */
  covers(delivery: Delivery): boolean {
    const isIn = ({ keys, ends }: Backlog): boolean =>
      keys.has(delivery.key) && isBelow(ends.get(delivery.partition), delivery.offset, delivery);
    if (delivery.offset >= 0 && this.#wasErased?.(delivery, delivery.partition)) return true;
    return this.#backlogs.some(isIn) || this.marks.cover(delivery);
  }

  split(deliveries: readonly Delivery[]): Record<'kept' | 'erased', readonly Delivery[]> {
    if (this.#knowsNoErase) return { kept: deliveries, erased: [] };
    const [kept, erased]: [Delivery[], Delivery[]] = [[], []];
    for (const delivery of deliveries) {
      const { partition, offset } = delivery;
      (this.covers(delivery) ? erased : kept).push(delivery);
      for (const { ends } of this.#backlogs)
        if (!isBelow(ends.get(partition), offset + 1, delivery)) ends.delete(partition);
    }
    this.#backlogs = this.#backlogs.filter(({ ends }) => ends.size > 0);
    return { kept, erased };
  }
}

function isBelow(last: PartitionEnd | undefined, offset: number, { topicId, assignment }: Delivery): boolean {
  if (last === undefined || (last.assignment ?? assignment) !== assignment) return false;
  return offset < last.end && topicId?.endsWith(last.topicId ?? '') !== false;
}
