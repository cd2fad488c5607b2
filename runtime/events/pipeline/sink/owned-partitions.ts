/**
 * Follows the partitions of this member. One that arrives has its state, timers and waiting events loaded before any of its
 * deliveries is taken (E82). One that leaves takes everything with it, and its running events are aborted.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { momentOf } from '../../shared/seams.ts';
import type { SinkParts } from './sink-parts.ts';

export class OwnedPartitions {
  /** Why the last read of the store failed; null once one succeeds. */
  problem: string | null = null;
  /** The elapsed time at which the current load began. */
  loadingSinceMs: number | null = null;
  readonly #parts: SinkParts;
  #loading: Promise<void> | null = null;

  constructor(parts: SinkParts) {
    this.#parts = parts;
  }

  /** Drops the partitions that were taken away or assigned again, by a seek for instance. */
  dropReassigned(): void {
    const { subscription, store, order, runner } = this.#parts;
    const assignments = subscription.assignments?.();
    if (assignments === undefined) return;
    for (const [partition, assignment] of store.assignments) {
      if (assignments.get(partition) === assignment) continue;
      store.dropPartition(partition);
      order.dropPartition(partition);
      runner.recall();
      runner.abort(({ isDropped }) => isDropped, `partition ${partition} has moved, or was assigned again`);
      // It may be back already, and its stored events bring no delivery that would show that.
      void Promise.resolve().then(() => this.load());
    }
  }

  /** Null if all partitions are loaded; otherwise resolves once they were, or the sink has closed. Never rejects. */
  load(): Promise<void> | null {
    this.dropReassigned();
    if (this.#loading === null && !this.#isComplete && !this.#parts.signal.aborted) {
      this.loadingSinceMs = this.#parts.seams.clock.elapsedMs();
      this.#loading = this.#load()
        .catch(() => {}) // closed
        .then(() => {
          this.#loading = this.loadingSinceMs = this.problem = null;
          void this.load();
          this.#parts.onChange();
        });
    }
    return this.#loading;
  }

  /** Without the deliveries whose partition was reassigned while they were on their way. */
  stillAssigned(deliveries: readonly Delivery[]): readonly Delivery[] {
    const assignments = this.#parts.subscription.assignments?.();
    if (assignments === undefined) return deliveries;
    return deliveries.filter(
      ({ partition, assignment }) => assignment === undefined || assignments.get(partition) === assignment,
    );
  }

  get #isComplete(): boolean {
    const { subscription, store } = this.#parts;
    const assignments = subscription.assignments?.();
    return assignments === undefined ? store.isLoaded : assignments.size === store.assignments.size;
  }

  async #load(): Promise<void> {
    const { subscription, store, order, signal, seams } = this.#parts;
    // The partitions of one assignment arrive one by one, within a turn.
    await Promise.resolve();
    const assigned = subscription.assignments?.();
    const wanted = new Map([...(assigned ?? [])].filter(([partition]) => !store.assignments.has(partition)));
    const has = (partition: number): boolean => assigned === undefined || wanted.has(partition);
    const found = await store.read(has, { signal, onFailure: (error) => this.#onFailure(error) });
    signal.throwIfAborted();
    store.isLoaded = true;
    for (const partition of assigned === undefined ? found.keys() : wanted.keys()) {
      const assignment = wanted.get(partition);
      if (subscription.assignments?.().get(partition) !== assignment) continue;
      if (assignment !== undefined) store.assignments.set(partition, assignment);
      const loaded = found.get(partition);
      if (loaded === undefined) continue;
      order.restore(store.install(partition, loaded, subscription.seekOf?.(partition) ?? 0), momentOf(seams.clock));
    }
  }

  #onFailure(error: unknown): void {
    const { seams, store, signal } = this.#parts;
    if (this.problem === null && !signal.aborted)
      seams.log.warn(`cannot read topic ${store.topic.name} yet, and tries again: ${String(error)}`);
    this.problem = String(error);
  }
}
