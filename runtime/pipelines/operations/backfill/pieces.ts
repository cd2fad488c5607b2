/**
 * Gives added steps their state and added tables their values, in pieces between which the definition runs on (E796).
 *
 *     copy the steps' entries    into their next generation. What the backfill changes meanwhile is copied again
 *     change the generation      from here on, the definition and the backfill compute the same
 *     write the differences      so each is right at its cut, and the definition keeps it right
 *     delete the old entries, and remove the notes that these were added
 *
 * Until that last commit, the backfill is due. So a crash needs no repair: the next try starts over.
 */

import { hasOwnKeys, withoutAdded } from '../../../../core/events/backfill/added-tables.ts';
import { tablesIn } from '../../../../core/events/backfill/branch.ts';
import { harmlessChange, type Share } from '../../../../core/events/backfill/harmless.ts';
import type { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import { DEFINITION_ENTRY } from '../../../../core/events/operators/state-log.ts';
import type { StateTable } from '../../../../core/events/operators/state-table.ts';
import { bytesOf } from '../../../../core/events/operators/state-values.ts';
import { roundAfter } from '../../../../core/events/reprocess/round.ts';
import type { KeptChange } from '../../../../core/events/results/kept-changes.ts';
import type { StepMove } from '../../../../core/hooks/backfill-access.ts';
import { roomCheckOf } from '../../event-path/commit/key-records.ts';
import { checkRows } from './compacted-rows.ts';
import type { Cut, LiveDefinition } from './live.ts';
import type { Plan } from './plan.ts';
import type { Shadow } from './shadow.ts';
import { BYTES_MAX, ownEntriesOf, requireCommit, TableEdits } from './table-edits.ts';

/** Values that stay need no commit, so a piece may end after so many. */
const LOOKS_MAX = 2000;

interface Partition {
  readonly state: PartitionState;
  /** The backfill's. */
  readonly table: StateTable;
  readonly moves: readonly StepMove[];
  /** The entries that the backfill has changed since the last piece. */
  readonly changed: Set<string>;
}

export class Pieces {
  /** Where the steps have got their new state, and when. */
  switched: { readonly cut: Cut; readonly cutMs: number } | null = null;
  hasValues = false;
  isFinished = false;
  readonly #live: LiveDefinition;
  readonly #plan: Plan;
  readonly #shadow: Shadow;
  readonly #edits: TableEdits;
  /** It yields where a piece may end. */
  readonly #steps = this.#all();
  #partitions: readonly Partition[] = [];
  #cut: Cut | null = null;

  constructor(live: LiveDefinition, plan: Plan, shadow: Shadow) {
    this.#live = live;
    this.#plan = plan;
    this.#shadow = shadow;
    this.#edits = new TableEdits(live);
  }

  /** Call it while the definition stands still. Until `hasValues`, the backfill has to be at that cut too. */
  async write(cut: Cut, forMs: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#live.services.seams;
    const [endMs, hadValues] = [clock.elapsedMs() + forMs, this.hasValues];
    this.#cut = cut;
    this.#shadow.checkSizes();
    for (const partition of this.#partitions) await this.#copyChanged(partition);
    do {
      signal.throwIfAborted();
      this.isFinished = (await this.#steps.next()).done === true;
    } while (!this.isFinished && this.hasValues === hadValues && clock.elapsedMs() < endMs);
  }

  async *#all(): AsyncGenerator<void> {
    yield* checkRows(this.#live, { plan: this.#plan, shadow: this.#shadow, cut: this.#now });
    const partitions = this.#now.states.map((state) => ({
      state,
      table: this.#shadow.states.get(state.partition)?.tables[0] as StateTable,
      moves: this.#switchOf(state).moves,
      changed: new Set<string>(),
    }));
    // An earlier try may have ended here.
    for (const { state, moves } of partitions)
      for (const { own, isAdded } of moves) if (!isAdded) yield* this.#edits.drop(state, own);
    this.#partitions = partitions;
    this.#shadow.onChanged = (at, name) => partitions.find(({ state }) => state.partition === at)?.changed.add(name);
    for (const partition of partitions) for (const move of partition.moves) yield* this.#copy(partition, move);
    await this.#changeGeneration();
    yield* this.#writeValues();
    this.hasValues = true;
    yield;
    for (const { state, moves } of partitions)
      for (const range of moves.flatMap(({ others }) => others)) yield* this.#edits.drop(state, range);
    const finished = (state: PartitionState) => withoutAdded(this.#listOf(state), this.#plan.branch);
    await this.#edits.putInAll(this.#now.states, (state) => [[DEFINITION_ENTRY, finished(state)]]);
  }

  get #now(): Cut {
    return this.#cut as Cut;
  }

  #listOf({ partition }: PartitionState) {
    return this.#now.lists.get(partition) ?? {};
  }

  #switchOf(state: PartitionState) {
    const round = roundAfter('', this.#live.services.seams.clock.now());
    return this.#live.recipe.planSwitch(this.#listOf(state), { ...this.#plan, round, options: { table: '' } });
  }

  async *#copy(partition: Partition, { from: prefix }: StepMove): AsyncGenerator<void> {
    for (let from = prefix; ; yield) {
      const names = partition.table.names(from, this.#edits.recordsMax).filter((name) => name.startsWith(prefix));
      if (names.length === 0) return;
      from = `${names[(await this.#copySome(partition, names)) - 1]}\0`;
    }
  }

  async #copyChanged(partition: Partition): Promise<void> {
    const names = [...partition.changed].filter((name) => partition.moves.some(({ from }) => name.startsWith(from)));
    partition.changed.clear();
    for (let at = 0; at < names.length;)
      at += await this.#copySome(partition, names.slice(at, at + this.#edits.recordsMax));
  }

  /** One commit. An entry that is gone is deleted. @returns how many it has taken */
  async #copySome({ state, table, moves }: Partition, names: readonly string[]): Promise<number> {
    const puts: [string, unknown][] = [];
    let bytes = 0;
    for (const name of names) {
      if (bytes >= BYTES_MAX) break;
      const [{ from, to }, value] = [moves.find((move) => name.startsWith(move.from)) as StepMove, table.peek(name)];
      puts.push([to + name.slice(from.length), value]);
      bytes += name.length + bytesOf(value);
    }
    await this.#edits.commit(new Map([[state, { puts }]]));
    return puts.length;
  }

  async #changeGeneration(): Promise<void> {
    const cut = this.#now;
    await this.#edits.putInAll(cut.states, (state) => {
      const table = this.#shadow.states.get(state.partition)?.tables[0] as StateTable;
      // The notes that they were added stay, so a crash needs no note of a switch.
      const list = { ...this.#switchOf(state).lists.finished, added: this.#listOf(state).added ?? [] };
      return [[DEFINITION_ENTRY, list], ...ownEntriesOf(cut, state.partition, table)];
    });
    [this.#shadow.onChanged, this.#partitions] = [null, []];
    this.switched = { cut, cutMs: this.#live.services.seams.clock.now() };
  }

  async *#writeValues(): AsyncGenerator<void> {
    const { intake, parts } = this.#live.sink;
    const { mirror } = intake.store;
    const { branch, cutoff } = this.#plan;
    const checkRoom = roomCheckOf(intake);
    const page: { readonly key: string; readonly change: KeptChange }[] = [];
    let [looks, chars] = [0, 0];
    const flush = async (): Promise<void> => {
      if (page.length > 0)
        requireCommit((await parts.kept?.replace(page.splice(0), this.#live.partitions, 'spare')) === true);
      [looks, chars] = [0, 0];
    };
    for (const one of this.#shadow.values.differences((use) => mirror.read(use), tablesIn(branch.stored), cutoff)) {
      const change = one && mirror.read((records) => harmlessChange(one, records, this.#shareOf(one.key)));
      if (one !== null && change !== null) {
        if (one.change.type === 'replace') checkRoom(one.key, one.change.text);
        page.push({ key: one.key, change });
        chars += one.change.text?.length ?? 0;
      }
      // A key may also lose the note of its deletion.
      if (++looks < LOOKS_MAX && 2 * page.length < this.#edits.recordsMax && chars < BYTES_MAX) continue;
      await flush();
      yield;
    }
    await flush();
  }

  #shareOf(storedKey: string): Share {
    if (this.#live.hasAllPartitions) return 'all';
    return this.#live.hasKey(storedKey) && !hasOwnKeys(this.#plan.branch) ? 'own key' : 'any key';
  }
}
