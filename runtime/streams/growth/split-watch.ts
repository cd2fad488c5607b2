/** Notices keys that have changed their partition without their state, and notes that for the findings of all processes. */

import type { Delivery } from '../../../core/events/contracts.ts';
import { partitionOfKey } from '../../../core/events/envelope/partitioner.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { GrowthParts } from './parts.ts';
import type { Placement, PlacementZnode } from './placement.ts';

/** Kafka's producers learn of new partitions within five minutes, by default. */
const STALE_PRODUCERS_MS = 600_000;
const SHOWN_MS = 3_600_000;

export class SplitWatch {
  readonly #parts: GrowthParts;
  readonly #znode: PlacementZnode;
  #placement: Placement = {};
  #isChecking = false;

  constructor(parts: GrowthParts, znode: PlacementZnode) {
    this.#parts = parts;
    this.#znode = znode;
  }

  /** Says which open state was split lately. */
  get split(): string | null {
    const { split } = this.#placement;
    return split !== undefined && this.#ageOf(split) < SHOWN_MS ? split.text : null;
  }

  /** Call it whenever the znode or the partitions may have changed, unless a growth is open. */
  follow(placement: Placement): void {
    this.#placement = placement;
    this.#watchProducers();
    void this.#checkPartitions();
  }

  close(): void {
    this.#parts.sink.intake.scheduler.onFinished = null;
  }

  #ageOf({ atMs }: { readonly atMs: number }): number {
    return this.#parts.services.seams.clock.now() - atMs;
  }

  /** We can pause only the app's own producers. Another one sends a key to its old partition until it learns of the new ones. */
  #watchProducers(): void {
    const { sink, states, round } = this.#parts;
    const { moved, split } = this.#placement;
    this.close();
    // A reprocess reads the events from before the growth again.
    if (moved === undefined || moved.round !== undefined || moved.during !== round) return;
    if ((split?.atMs ?? 0) >= moved.atMs) return;
    sink.intake.scheduler.onFinished = ({ delivery }) => {
      const { key, partition } = delivery;
      if (this.#ageOf(moved) > STALE_PRODUCERS_MS) return this.close();
      if (key === null || partitionOfKey(key, moved.to) === partition) return;
      if (partitionOfKey(key, moved.from) !== partition) return;
      // Operators that store nothing have no state to miss.
      if ([...states.ready().values()].every(({ tables }) => tables.every(({ size }) => size === 0))) return;
      this.close();
      this.#report(staleText(delivery), {}).catch(() => {}); // closed
    };
  }

  /** Notices partitions that were added with the broker's own tools. Never rejects. */
  async #checkPartitions(): Promise<void> {
    const { sink, services, isReplaying } = this.#parts;
    const { topic, subscription } = sink.intake;
    const [from, to] = [this.#placement.partitions, topic.propagator.partitionCount()];
    if (topic.propagator.external === undefined || !subscription.assignments().has(0)) return;
    if (to === null || (from ?? 0) >= to || isReplaying() || this.#isChecking) return;
    this.#isChecking = true;
    try {
      const text = from && (await (await import('./obstacles.ts')).splitBy(this.#parts, { from, to }));
      const leftBehindBy = [...(this.#placement.leftBehindBy ?? []), from ?? to];
      if (text) await this.#report(text, { partitions: to, leftBehindBy });
      else await this.#znode.update(({ partitions = 0 }) => ({ partitions: Math.max(partitions, to) }));
      this.#placement = { ...this.#placement, partitions: to };
    } catch (error) {
      if (!sink.closing.aborted)
        services.seams.log.warn(`cannot tell whether new partitions split its state: ${messageOf(error)}`);
      return;
    } finally {
      this.#isChecking = false;
    }
    await this.#checkPartitions();
  }

  async #report(text: string, changed: Placement): Promise<void> {
    const { log, clock } = this.#parts.services.seams;
    const split = { text, atMs: clock.now() };
    log.warn(text);
    await this.#znode.update(() => ({ ...changed, split }));
    this.#placement = { ...this.#placement, ...changed, split };
  }
}

/** It names no key, because an erase would not find that in the znode. */
function staleText({ topic, partition, offset }: Delivery): string {
  const event = `the event at offset ${offset} of partition ${partition}`;
  return `a producer has not learned that topic ${topic} has grown, so ${event} has missed the state of its key. Restart your Kafka producers`;
}
