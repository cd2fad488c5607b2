/**
 * The operator state of this member's partitions: loaded when first needed, and dropped when another member may have changed
 * it.
 *
 *     absent ──of──▶ restored from the change log ──▶ current ──partition moved, or drop──▶ absent
 *
 * Each state is stored with the number of its partition's assignment, which differs for a partition that went away and came
 * back. Without a change log, state starts empty and lives in memory only.
 */

import { getHeapStatistics } from 'node:v8';
import type { EmittedEvent } from '../../../../core/events/contracts.ts';
import { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import { stateEvent } from '../../../../core/events/operators/state-log.ts';
import type { WorkAccount } from '../../../../core/kit/memory-budget.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';
import type { CompleteSubscription } from '../plugins/complete-propagator.ts';
import type { StateTopic } from './state-topic.ts';

const BYTES_MAX = getHeapStatistics().heap_size_limit / 2;
/** How many new entries pass between two sums over all tables. */
const SUM_EVERY = 64;

interface OperatorStatesOptions {
  /** Names of the operators in the change log. */
  readonly operators: readonly string[];
  readonly subscription: CompleteSubscription;
  /** Null: the state is kept in memory only. */
  readonly changeLog: StateTopic | null;
  /** Aborted when the operators close. */
  readonly signal: AbortSignal;
}

interface OwnedState {
  readonly state: PartitionState;
  /** Null: the partition was not assigned to this member, so a transaction with this state will be refused. */
  readonly assignment: number | null;
}

export class OperatorStates {
  readonly #options: OperatorStatesOptions;
  readonly #owned = new Map<number, OwnedState>();
  /** Tables cannot be evicted, so caches and other work give way to them. */
  readonly #memory: WorkAccount;
  #unchecked = 0;

  constructor(options: OperatorStatesOptions) {
    this.#options = options;
    this.#memory = threadBudget.workAccount(Infinity, options.signal);
  }

  /** The states of these partitions and of all that are assigned to this member. @throws the signal's reason on closing */
  async of(partitions: Iterable<number>): Promise<ReadonlyMap<number, PartitionState>> {
    this.#dropMoved();
    const assignments = new Map(this.#options.subscription.assignments());
    const absent = [...new Set([...partitions, ...assignments.keys()])].filter((one) => !this.#owned.has(one));
    if (absent.length > 0) {
      for (const [partition, state] of await this.#restored(absent)) {
        this.#owned.set(partition, { state, assignment: assignments.get(partition) ?? null });
      }
    }
    this.#count();
    return new Map([...this.#owned].map(([partition, { state }]) => [partition, state]));
  }

  /** Forgets these states, which may be out of date. They are restored when next needed. */
  drop(partitions: Iterable<number>): void {
    for (const partition of partitions) this.#owned.delete(partition);
  }

  readonly #hasRoom = (): boolean => {
    if (this.#unchecked-- > 0) return true;
    const bytes = this.#count();
    this.#unchecked = bytes < BYTES_MAX ? SUM_EVERY : 0;
    return bytes < BYTES_MAX;
  };

  #count(): number {
    let bytes = 0;
    for (const { state } of this.#owned.values()) for (const table of state.tables) bytes += table.bytes;
    this.#memory.bytes = Math.ceil(bytes);
    return bytes;
  }

  #dropMoved(): void {
    if (!this.#options.subscription.hasAssignments) return;
    const assignments = this.#options.subscription.assignments();
    for (const [partition, { assignment }] of this.#owned) {
      if (assignment === null || assignments.get(partition) !== assignment) this.#owned.delete(partition);
    }
  }

  async #restored(partitions: readonly number[]): Promise<ReadonlyMap<number, PartitionState>> {
    const { operators, changeLog, signal } = this.#options;
    const make = () =>
      new Map(
        partitions.map((partition) => [partition, new PartitionState(partition, operators, undefined, this.#hasRoom)]),
      );
    if (changeLog === null) return make();
    return await changeLog.loadOperators(signal, make, (states, change) =>
      states.get(change.partition)?.restore(change),
    );
  }
}

/** The changes since the last commit, as events for the change log. */
export function changesOf(states: Iterable<PartitionState>, topic: string): readonly EmittedEvent[] {
  const events: EmittedEvent[] = [];
  for (const state of states) for (const change of state.changes()) events.push({ topic, event: stateEvent(change) });
  return events;
}
