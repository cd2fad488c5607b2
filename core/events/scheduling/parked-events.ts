/** Records which poison events are parked, and which partitions they stop. The scheduler blocks and frees their queues. */

import { propertiesOf } from '../../kit/properties.ts';
import type { DeadLetter } from '../contracts.ts';
import type { Backlog } from './fair/backlog.ts';
import { type KeyQueue, queueOf } from './key-queue.ts';
import type { PendingEvent } from './pending-event.ts';

/** How many of a parked key's events in the backlog are counted. */
const COUNTED_MAX = 10_000;

/** What a parked event blocks, and its dead letter in case it is given up. */
export interface Poison {
  readonly scope: 'key' | 'partition';
  readonly letter: DeadLetter;
}

/** A poison event that blocks others. */
export interface ParkedKey extends Poison {
  readonly key: string | null;
  readonly partition: number;
  /** The number of waiting events with this key, including the poison event. */
  readonly waiting: number;
}

/** Selects the poison events that match all given fields. With no fields, it selects all of them. */
export interface ParkedSelection {
  /** Null matches events without a key. */
  readonly key?: string | null;
  readonly partition?: number;
  /** The event's id. */
  readonly id?: string;
}

export class ParkedEvents {
  /** Has the events in the order in which they were parked. */
  readonly poisons = new Map<PendingEvent, Poison>();
  /** Has, for each stopped partition, how many parked events stop it, and the queues that wait for them. */
  readonly stopped = new Map<number, { poisons: number; readonly queues: Set<KeyQueue> }>();

  get stoppedPartitions(): readonly number[] {
    return [...this.stopped.keys()].sort((a, b) => a - b);
  }

  /** Lists the parked keys. With a backlog, `waiting` includes the key's stored events. */
  keys(backlog?: Backlog): readonly ParkedKey[] {
    return Array.from(this.poisons, ([event, poison]) => {
      const { key, length } = queueOf(event);
      const stored = key === null ? 0 : (backlog?.countOf(key, COUNTED_MAX) ?? 0);
      return { ...poison, key, partition: event.partition, waiting: length + stored };
    });
  }

  select({ key, partition, id }: ParkedSelection): { readonly event: PendingEvent; readonly letter: DeadLetter }[] {
    return Array.from(this.poisons, ([event, { letter }]) => ({ event, letter })).filter(
      ({ event, letter }) =>
        (key === undefined || queueOf(event).key === key) &&
        (partition ?? event.partition) === event.partition &&
        (id === undefined || propertiesOf(letter.event).id === id),
    );
  }

  /** Whether the event has to wait because its partition is stopped. */
  stops({ partition, kind }: PendingEvent): boolean {
    return this.stopped.size > 0 && !kind.overtakes && this.stopped.has(partition);
  }

  add(event: PendingEvent, poison: Poison): void {
    this.poisons.set(event, poison);
    if (poison.scope !== 'partition') return;
    const stopped = this.stopped.get(event.partition) ?? { poisons: 0, queues: new Set() };
    stopped.poisons += 1;
    this.stopped.set(event.partition, stopped);
  }

  /** @returns the queues that have waited, if this was the last event that stopped its partition; otherwise null */
  remove(event: PendingEvent): ReadonlySet<KeyQueue> | null {
    const stopped = this.poisons.get(event)?.scope === 'partition' ? this.stopped.get(event.partition) : undefined;
    this.poisons.delete(event);
    if (stopped === undefined || --stopped.poisons > 0) return null;
    this.stopped.delete(event.partition);
    return stopped.queues;
  }
}
