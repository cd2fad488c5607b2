/**
 * Gives the definition the state and the values of its backfill, while it stands still (E753). Each line is one commit or several:
 *
 *     note the switch            from here on, a crash leaves a finding
 *     copy the steps' entries    into their next generation, which nothing reads yet
 *     change the generation      in one commit for all partitions
 *     write the differences      each key and each window in one record
 *     delete the old entries     from here on, the definition runs between the commits
 *     remove the note
 */

import type { Difference } from '../../../../core/events/backfill/new-values.ts';
import { CLOCK_ENTRY } from '../../../../core/events/operators/event-clock.ts';
import type { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import { DEFINITION_ENTRY } from '../../../../core/events/operators/state-log.ts';
import type { StateTable } from '../../../../core/events/operators/state-table.ts';
import { bytesOf } from '../../../../core/events/operators/state-values.ts';
import type { NameRange, TableEdit } from '../../../../core/events/operators/table-edit.ts';
import { placeOfKey } from '../../../../core/events/state/kept-values.ts';
import type { StepMove, SwitchPlan } from '../../../../core/hooks/backfill-access.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { tableMemory } from '../../streams/tables/table-memory.ts';
import type { Cut, LiveDefinition } from './live.ts';
import type { Plan } from './plan.ts';
import type { Shadow } from './shadow.ts';

const RECORDS_MAX = 2000;
const BYTES_MAX = 2 << 20;

interface SwitchParts {
  readonly plan: Plan;
  readonly shadow: Shadow;
  readonly cut: Cut;
}

interface Partition extends SwitchPlan {
  readonly state: PartitionState;
  /** The backfill's. */
  readonly table: StateTable;
}

export class Switch {
  readonly #live: LiveDefinition;
  readonly #parts: SwitchParts;
  readonly #partitions: readonly Partition[];
  readonly #recordsMax: number;
  readonly #rest = this.#lastCommits();
  #isFinished = false;

  constructor(live: LiveDefinition, parts: SwitchParts) {
    const { plan, shadow, cut } = parts;
    this.#live = live;
    this.#parts = parts;
    this.#recordsMax = Math.min(RECORDS_MAX, live.sink.intake.store.topic.batchMax);
    this.#partitions = cut.states.map((state) => ({
      ...live.recipe.planSwitch(cut.lists.get(state.partition) ?? {}, plan.branch, plan.cutoff),
      state,
      table: shadow.states.get(state.partition)?.tables[0] as StateTable,
    }));
  }

  /** Call it while the definition stands still. @returns how many values have changed */
  async run(tables: readonly string[]): Promise<number> {
    await this.#editAll(({ lists }) => [[DEFINITION_ENTRY, lists.begun]]);
    await this.#forEachMove(async (partition, move) => {
      if (move.isAdded) return;
      // An earlier switch may have been interrupted here.
      for await (const _ of this.#drop(partition, move.own));
      await this.#copy(partition, move);
    });
    await this.#editAll((partition) => [
      [DEFINITION_ENTRY, partition.lists.switched],
      ...this.#firstClockOf(partition),
    ]);
    await this.#forEachMove(async (partition, move) => move.isAdded && (await this.#copy(partition, move)));
    const changed = await this.#writeDifferences(tables);
    await this.#finishIfStopping();
    return changed;
  }

  /** Call it after `run`, once the definition runs again. */
  async cleanUp(): Promise<void> {
    const { sink } = this.#live;
    const commitSome = () => this.#commitNext().then(() => this.#finishIfStopping());
    while (!this.#isFinished) await sink.whileStill(commitSome, sink.closing);
  }

  /** A stop waits only while the definition stands still. */
  async #finishIfStopping(): Promise<void> {
    while (this.#live.services.draining.aborted && !this.#isFinished) await this.#commitNext();
  }

  async #commitNext(): Promise<void> {
    this.#isFinished = (await this.#rest.next()).done === true;
  }

  async *#lastCommits(): AsyncGenerator<void> {
    for (const partition of this.#partitions)
      for (const range of partition.moves.flatMap(({ others }) => others)) yield* this.#drop(partition, range);
    await this.#editAll(({ lists }) => [[DEFINITION_ENTRY, lists.finished]]);
  }

  async #forEachMove(act: (partition: Partition, move: StepMove) => Promise<unknown>): Promise<void> {
    for (const partition of this.#partitions) for (const move of partition.moves) await act(partition, move);
  }

  /** A definition has no clock before its first step with state. Its time would otherwise wait for the next event. */
  #firstClockOf({ state, table }: Partition): NonNullable<TableEdit['puts']> {
    return this.#parts.cut.watermarks.has(state.partition) ? [] : [[CLOCK_ENTRY, table.peek(CLOCK_ENTRY)]];
  }

  async #copy({ state, table }: Partition, { from: prefix, to }: StepMove): Promise<void> {
    for (let from = prefix; ; ) {
      const puts: [string, unknown][] = [];
      let bytes = 0;
      for (const name of table.names(from, this.#recordsMax)) {
        if (!name.startsWith(prefix) || bytes >= BYTES_MAX) break;
        const value = table.peek(name);
        puts.push([to + name.slice(prefix.length), value]);
        bytes += name.length + bytesOf(value);
        from = `${name}\0`;
      }
      if (puts.length === 0) return;
      await this.#commit(new Map([[state, { puts }]]));
    }
  }

  /** It yields between its commits. */
  async *#drop({ state }: Partition, { from: first, below }: NameRange): AsyncGenerator<void> {
    for (let from: string | null = first; from !== null; ) {
      from = await this.#commit(new Map([[state, { drop: { from, below, max: this.#recordsMax } }]]));
      if (from !== null) yield;
    }
  }

  async #editAll(putsOf: (partition: Partition) => NonNullable<TableEdit['puts']>): Promise<void> {
    await this.#commit(new Map(this.#partitions.map((partition) => [partition.state, { puts: putsOf(partition) }])));
  }

  /** @returns where a `drop` continues */
  async #commit(edits: ReadonlyMap<PartitionState, TableEdit>): Promise<string | null> {
    const { runner, sink, services } = this.#live;
    await takeTurn(services.seams.clock);
    await tableMemory.makeRoom();
    sink.closing.throwIfAborted();
    for (const state of edits.keys())
      if (!runner.states.has(state)) throw new Error(`partition ${state.partition} has moved`);
    const { outcome, next } = await runner.edit(edits);
    const settled = new Promise<boolean>((resolve) => sink.parts.executor.commitResult(outcome, resolve));
    sink.onChange();
    requireCommit(await raceAbort(settled, sink.closing));
    return next;
  }

  async #writeDifferences(tables: readonly string[]): Promise<number> {
    const { plan, shadow } = this.#parts;
    const { mirror } = this.#live.sink.intake.store;
    const { clock } = this.#live.services.seams;
    let [changed, chars] = [0, 0];
    const page: Difference[] = [];
    for (const one of shadow.values.differences((use) => mirror.read(use), tables, plan.cutoff?.fromMs ?? null)) {
      if (isTurnOver(clock)) await takeTurn(clock);
      if (one === null) continue;
      page.push(one);
      changed += Number(one.isOfValue);
      chars += one.change.text?.length ?? 0;
      // A key may also lose the note of its deletion.
      if (2 * page.length < this.#recordsMax && chars < BYTES_MAX) continue;
      await this.#write(page.splice(0));
      chars = 0;
    }
    if (page.length > 0) await this.#write(page);
    return changed;
  }

  async #write(differences: readonly Difference[]): Promise<void> {
    requireCommit((await this.#live.sink.parts.kept?.replace(differences)) === true);
    if (this.#parts.plan.cutoff !== null) await this.#forgetWindows(differences);
  }

  /** With `from`, a table has kept its entries, also those for the windows that are deleted now. */
  async #forgetWindows(differences: readonly Difference[]): Promise<void> {
    for (const { state, lists } of this.#partitions) {
      const names = differences.flatMap(({ key, change }) =>
        change.type === 'window' && change.text === null
          ? (this.#live.recipe.entryOfWindow(lists.switched, placeOfKey(key), change.name) ?? [])
          : [],
      );
      if (names.length > 0)
        await this.#commit(new Map([[state, { puts: names.map((name) => [name, undefined] as const) }]]));
    }
  }
}

function requireCommit(isCommitted: boolean): void {
  if (!isCommitted) throw new Error('a commit was refused, as on a full disk or in a rebalance');
}
