/**
 * Gives the definition the state and the values of its backfill, while it stands still (E753). Each line is one commit or several:
 *
 *     note the switch            from here on, the next start repeats it after a crash
 *     copy the steps' entries    into their next generation, which nothing reads yet. A failure takes both steps back
 *     change the generation      in one commit for all partitions
 *     write the differences      each key and each window in one record
 *     close the counted letters  from here on, the definition runs between the commits
 *     delete the old entries
 *     remove the note
 */

import { tablesIn } from '../../../../core/events/backfill/branch.ts';
import type { Difference } from '../../../../core/events/backfill/new-values.ts';
import type { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import { DEFINITION_ENTRY } from '../../../../core/events/operators/state-log.ts';
import type { StateTable } from '../../../../core/events/operators/state-table.ts';
import { bytesOf } from '../../../../core/events/operators/state-values.ts';
import { roundAfter } from '../../../../core/events/reprocess/round.ts';
import { placeOfKey } from '../../../../core/events/state/kept-values.ts';
import type { StepMove, SwitchPlan, WantedSwitch } from '../../../../core/hooks/backfill-access.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { roomCheckOf } from '../../event-path/commit/key-records.ts';
import { checkRows } from './compacted-rows.ts';
import type { Cut, LiveDefinition } from './live.ts';
import type { Plan } from './plan.ts';
import type { Shadow } from './shadow.ts';
import { BYTES_MAX, ownEntriesOf, type Puts, requireCommit, TableEdits } from './table-edits.ts';

interface SwitchParts {
  readonly plan: Plan;
  readonly shadow: Shadow;
  readonly cut: Cut;
  readonly options: WantedSwitch['options'];
}

interface Partition extends SwitchPlan {
  readonly state: PartitionState;
  /** The backfill's. */
  readonly table: StateTable;
}

/** The switch has failed before the definition had anything of the backfill. */
export class TakenBack extends Error {}

export class Switch {
  readonly #live: LiveDefinition;
  readonly #parts: SwitchParts;
  readonly #partitions: readonly Partition[];
  readonly #edits: TableEdits;
  readonly #rest = this.#lastCommits();
  #isFinished = false;

  constructor(live: LiveDefinition, parts: SwitchParts) {
    const { plan, shadow, cut, options } = parts;
    this.#live = live;
    this.#parts = parts;
    this.#edits = new TableEdits(live);
    const wanted = { ...plan, options, round: roundAfter('', live.services.seams.clock.now()) };
    this.#partitions = cut.states.map((state) => ({
      ...live.recipe.planSwitch(cut.lists.get(state.partition) ?? {}, wanted),
      state,
      table: shadow.states.get(state.partition)?.tables[0] as StateTable,
    }));
  }

  /** @throws if it would lose a row, or if a topic or the store of keys would refuse what the switch has to write */
  async check(): Promise<void> {
    const { intake } = this.#live.sink;
    this.#parts.shadow.checkSizes();
    for await (const _ of checkRows(this.#live, this.#parts));
    if (intake.store.mirror.isOnDisk) return;
    const checkRoom = roomCheckOf(intake);
    for await (const { key, change } of this.#differences()) if (change.type === 'replace') checkRoom(key, change.text);
  }

  /** Call it while the definition stands still. @returns how many values have changed */
  async run(): Promise<number> {
    await this.#editAll(({ lists }) => [[DEFINITION_ENTRY, lists.begun]]);
    await this.#copyAll();
    await this.#editAll((partition) => [
      [DEFINITION_ENTRY, partition.lists.switched],
      ...ownEntriesOf(this.#parts.cut, partition.state.partition, partition.table),
    ]);
    await this.#forEachMove(async (partition, move) => move.isAdded && (await this.#copy(partition, move)));
    const changed = await this.#writeDifferences();
    await this.#finishIfStopping();
    return changed;
  }

  async #copyAll(): Promise<void> {
    const clear = async (partition: Partition, { own, isAdded }: StepMove): Promise<void> => {
      if (!isAdded) for await (const _ of this.#edits.drop(partition.state, own));
    };
    try {
      // An earlier switch may have been interrupted here.
      await this.#forEachMove(clear);
      await this.#forEachMove(async (partition, move) => move.isAdded || (await this.#copy(partition, move)));
    } catch (cause) {
      await this.#forEachMove(clear);
      await this.#editAll(({ state }) => [[DEFINITION_ENTRY, this.#parts.cut.lists.get(state.partition)]]);
      throw new TakenBack(this.#reasonOf(cause), { cause });
    }
  }

  /** On Kafka, only a refusal shows a topic's limit. */
  #reasonOf(cause: unknown): string {
    try {
      this.#parts.shadow.checkSizes();
      return messageOf(cause);
    } catch (error) {
      return messageOf(error);
    }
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
      for (const range of partition.moves.flatMap(({ others }) => others))
        yield* this.#edits.drop(partition.state, range);
    await this.#editAll(({ lists }) => [[DEFINITION_ENTRY, lists.finished]]);
  }

  async #forEachMove(act: (partition: Partition, move: StepMove) => Promise<unknown>): Promise<void> {
    for (const partition of this.#partitions) for (const move of partition.moves) await act(partition, move);
  }

  async #copy({ state, table }: Partition, { from: prefix, to }: StepMove): Promise<void> {
    for (let from = prefix; ;) {
      const puts: [string, unknown][] = [];
      let bytes = 0;
      for (const name of table.names(from, this.#edits.recordsMax)) {
        if (!name.startsWith(prefix) || bytes >= BYTES_MAX) break;
        const value = table.peek(name);
        puts.push([to + name.slice(prefix.length), value]);
        bytes += name.length + bytesOf(value);
        from = `${name}\0`;
      }
      if (puts.length === 0) return;
      await this.#edits.commit(new Map([[state, { puts }]]));
    }
  }

  async #editAll(putsOf: (partition: Partition) => Puts): Promise<void> {
    await this.#edits.commit(new Map(this.#partitions.map((one) => [one.state, { puts: putsOf(one) }])));
  }

  async *#differences(): AsyncGenerator<Difference> {
    const { plan, shadow } = this.#parts;
    const { mirror } = this.#live.sink.intake.store;
    const { clock } = this.#live.services.seams;
    for (const one of shadow.values.differences((use) => mirror.read(use), tablesIn(plan.branch.stored), plan.cutoff)) {
      if (isTurnOver(clock)) await takeTurn(clock);
      if (one !== null) yield one;
    }
  }

  async #writeDifferences(): Promise<number> {
    let [changed, chars] = [0, 0];
    const page: Difference[] = [];
    for await (const one of this.#differences()) {
      page.push(one);
      changed += Number(one.isOfValue);
      chars += one.change.text?.length ?? 0;
      // A key may also lose the note of its deletion.
      if (2 * page.length < this.#edits.recordsMax && chars < BYTES_MAX) continue;
      await this.#write(page.splice(0));
      chars = 0;
    }
    if (page.length > 0) await this.#write(page);
    return changed;
  }

  async #write(differences: readonly Difference[]): Promise<void> {
    requireCommit((await this.#live.sink.parts.kept?.replace(differences, this.#live.partitions)) === true);
    if (this.#parts.plan.cutoff !== null) await this.#forgetWindows(differences);
  }

  /** A table that lacks events has kept its entries, also those for the windows that are deleted now. */
  async #forgetWindows(differences: readonly Difference[]): Promise<void> {
    for (const { state, lists } of this.#partitions) {
      const names = differences.flatMap(({ key, change }) =>
        change.type === 'window' && change.text === null
          ? (this.#live.recipe.entryOfWindow(lists.switched, placeOfKey(key), change.name) ?? [])
          : [],
      );
      if (names.length > 0)
        await this.#edits.commit(new Map([[state, { puts: names.map((name) => [name, undefined] as const) }]]));
    }
  }
}
