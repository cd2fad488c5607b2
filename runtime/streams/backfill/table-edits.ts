/** Commits a backfill's changes to the tables of its stream. Use it only while the stream stands still. */

import { joinedRecords, READ_ENTRY, type ReadRecord } from '../../../core/events/backfill/read-record.ts';
import { CLOCK_ENTRY } from '../../../core/events/operators/event-clock.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { StateTable } from '../../../core/events/operators/state-table.ts';
import type { NameRange, TableEdit } from '../../../core/events/operators/table-edit.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { takeTurn } from '../../kit/take-turn.ts';
import { tableMemory } from '../tables/table-memory.ts';
import type { Cut, LiveStream } from './live.ts';

const RECORDS_MAX = 2000;
/** Of one commit. */
export const BYTES_MAX = 2 << 20;

export type Puts = NonNullable<TableEdit['puts']>;

export class TableEdits {
  /** Of one commit. */
  readonly recordsMax: number;
  readonly #live: LiveStream;

  constructor(live: LiveStream) {
    this.#live = live;
    this.recordsMax = Math.min(RECORDS_MAX, live.sink.intake.store.topic.batchMax);
  }

  /** It yields between its commits. */
  async *drop(state: PartitionState, { from: first, below }: NameRange): AsyncGenerator<void> {
    for (let from: string | null = first; from !== null;) {
      from = await this.commit(new Map([[state, { drop: { from, below, max: this.recordsMax } }]]));
      if (from !== null) yield;
    }
  }

  /** In one commit. */
  async putInAll(states: readonly PartitionState[], putsOf: (state: PartitionState) => Puts): Promise<void> {
    await this.commit(new Map(states.map((state) => [state, { puts: putsOf(state) }])));
  }

  /** @returns where a `drop` continues */
  async commit(edits: ReadonlyMap<PartitionState, TableEdit>): Promise<string | null> {
    const { runner, sink, services } = this.#live;
    await takeTurn(services.seams.clock);
    await tableMemory.makeRoom();
    sink.closing.throwIfAborted();
    for (const state of edits.keys())
      if (!runner.states.has(state)) throw new Error(`partition ${state.partition} has moved`);
    const { outcome, next } = await runner.edit(edits);
    const settled = new Promise<boolean>((resolve) => sink.parts.fates.commitResult(outcome, resolve));
    sink.onChange();
    requireCommit(await raceAbort(settled, sink.closing));
    return next;
  }
}

/** The stream's own entries that change with the generation of its steps. @param table  the backfill's */
export function ownEntriesOf({ watermarks, records }: Cut, partition: number, table: StateTable): Puts {
  const [own, read] = [records.get(partition), table.peek(READ_ENTRY) as ReadRecord | undefined];
  return [
    // A stream has no clock before its first step with state. Its time would otherwise wait for the next event.
    ...(watermarks.has(partition) ? [] : [[CLOCK_ENTRY, table.peek(CLOCK_ENTRY)] as const]),
    // The new state may also have events that the stream has skipped, or has never read.
    ...(own === undefined || read === undefined ? [] : [[READ_ENTRY, joinedRecords(own, read)] as const]),
  ];
}

export function requireCommit(isCommitted: boolean): void {
  if (!isCommitted) throw new Error('a commit was refused, as on a full disk or in a rebalance');
}
