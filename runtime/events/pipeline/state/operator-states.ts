/**
 * The operator state of this member's partitions: loaded when first needed, and dropped when another member may have changed
 * it.
 *
 *     absent ──of──▶ restored from the change log ──▶ current ──partition moved, or drop──▶ absent
 *
 * Each state is stored with the number of its partition's assignment, which differs for a partition that went away and came
 * back. Without a change log, state starts empty and lives in memory only.
 */

import type { EmittedEvent } from '../../../../core/events/contracts.ts';
import { PartitionState } from '../../../../core/events/state/partition-state.ts';
import { readStateEvent, stateEvent } from '../../../../core/events/state/state-log.ts';
import type { Subscription } from '../../../../core/hooks/steps.ts';
import { retry } from '../../../kit/retry.ts';
import type { Seams } from '../../shared/seams.ts';
import type { Topic } from '../topic.ts';

interface OperatorStatesOptions {
  /** Names of the operators in the change log. */
  readonly operators: readonly string[];
  readonly subscription: Subscription;
  /** Null: the state is kept in memory only. */
  readonly changeLog: ChangeLog | null;
}

interface OwnedState {
  readonly state: PartitionState;
  /** Null: the partition was not assigned to this member, so a transaction with this state will be refused. */
  readonly assignment: number | null;
}

export class OperatorStates {
  readonly #options: OperatorStatesOptions;
  readonly #owned = new Map<number, OwnedState>();

  constructor(options: OperatorStatesOptions) {
    this.#options = options;
  }

  /** The states of these partitions and of all that are assigned to this member. @throws the signal's reason on closing */
  async of(partitions: Iterable<number>): Promise<ReadonlyMap<number, PartitionState>> {
    this.#dropMoved();
    const assignments = new Map(this.#options.subscription.assignments?.());
    const absent = [...new Set([...partitions, ...assignments.keys()])].filter((one) => !this.#owned.has(one));
    if (absent.length > 0) {
      for (const [partition, state] of await this.#restored(absent)) {
        this.#owned.set(partition, { state, assignment: assignments.get(partition) ?? null });
      }
    }
    return new Map([...this.#owned].map(([partition, { state }]) => [partition, state]));
  }

  /** Forgets these states, which may be out of date. They are restored when next needed. */
  drop(partitions: Iterable<number>): void {
    for (const partition of partitions) this.#owned.delete(partition);
  }

  #dropMoved(): void {
    const assignments = this.#options.subscription.assignments?.();
    if (assignments === undefined) return;
    for (const [partition, { assignment }] of this.#owned) {
      if (assignment === null || assignments.get(partition) !== assignment) this.#owned.delete(partition);
    }
  }

  async #restored(partitions: readonly number[]): Promise<ReadonlyMap<number, PartitionState>> {
    const { operators, changeLog } = this.#options;
    const make = () => new Map(partitions.map((partition) => [partition, new PartitionState(partition, operators)]));
    return changeLog === null ? make() : await changeLog.restore(make);
  }
}

interface ChangeLogOptions {
  readonly topic: Topic;
  readonly seams: Seams;
  /** Aborted when the pipeline closes. */
  readonly signal: AbortSignal;
}

/**
 * The change log of a pipeline's operators: the durable copy of their state.
 *
 * Written by the transactions that change the state. Read from the start, a chunk at a time, when this member is assigned
 * partitions. A failed read starts over, with growing pauses, for as long as the pipeline lives: waiting is better than
 * working with half a state.
 */
export class ChangeLog {
  readonly #options: ChangeLogOptions;

  constructor(options: ChangeLogOptions) {
    this.#options = options;
  }

  /** Changes since the last commit, as events to emit. */
  eventsOf(states: Iterable<PartitionState>): readonly EmittedEvent[] {
    const topic = this.#options.topic.name;
    const events: EmittedEvent[] = [];
    for (const state of states) for (const change of state.changes()) events.push({ topic, event: stateEvent(change) });
    return events;
  }

  /**
   * Fills the empty states that `make` returns, by partition, with everything committed before the call.
   * @throws the signal's reason once the pipeline closes
   */
  restore(make: () => ReadonlyMap<number, PartitionState>): Promise<ReadonlyMap<number, PartitionState>> {
    const { seams, signal } = this.#options;
    return retry(() => this.#fill(make()), {
      time: seams,
      signal,
      passes: () => true,
      onFailure: (error, attempt) => {
        if (attempt === 1)
          seams.log.warn(`cannot read the state of its operators yet, and tries again: ${String(error)}`);
      },
    });
  }

  async #fill(states: ReadonlyMap<number, PartitionState>): Promise<ReadonlyMap<number, PartitionState>> {
    const { topic, signal } = this.#options;
    for await (const events of topic.propagator.scan?.(signal) ?? []) {
      for (const event of events) {
        const change = readStateEvent(event);
        if (change !== null) states.get(change.partition)?.restore(change);
      }
    }
    return states;
  }
}
