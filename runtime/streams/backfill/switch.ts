/**
 * Gives the steps their new state and the tables their values, in pieces between which the stream runs on (E753).
 *
 *     copy the steps' entries    into their next generation. What the backfill changes meanwhile is copied again
 *     change the generation      in one commit. From here on, the stream and the backfill compute the same
 *     write the differences      so each is right at its cut, and the stream keeps it right
 *     delete the old entries, and remove the notes that the backfill is due
 *
 * A command first writes such a note itself. So a crash needs no repair: the next start begins again.
 */

import { hasOwnKeys, withoutNotes } from '../../../core/events/backfill/added-tables.ts';
import { tablesIn } from '../../../core/events/backfill/branch.ts';
import { harmlessChange, type Share } from '../../../core/events/backfill/harmless.ts';
import type { Difference } from '../../../core/events/backfill/new-values.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import type { StateTable } from '../../../core/events/operators/state-table.ts';
import { bytesOf } from '../../../core/events/operators/state-values.ts';
import { roundAfter } from '../../../core/events/reprocess/round.ts';
import type { KeptChange } from '../../../core/events/results/kept-changes.ts';
import { placeOfKey } from '../../../core/events/state/kept-values.ts';
import type { StepMove, WantedSwitch } from '../../../core/hooks/backfill-access.ts';
import { roomCheckOf } from '../../pipelines/event-path/commit/key-records.ts';
import { checkRows } from './compacted-rows.ts';
import type { Cut, LiveStream } from './live.ts';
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

/** Somebody has asked for the backfill. So it also replaces what `setState` has written. */
export interface Command {
  readonly options: NonNullable<WantedSwitch['options']>;
  /** Called after the checks, before the first write. */
  onBegin(): void;
}

interface SwitchParts {
  readonly plan: Plan;
  readonly shadow: Shadow;
  readonly command: Command | null;
}

type Write = { readonly key: string; readonly change: KeptChange };

export class Switch {
  hasBegun = false;
  /** How many values it has changed. */
  changed = 0;
  /** Where the steps have got their new state, and when. */
  switched: { readonly cut: Cut; readonly cutMs: number } | null = null;
  hasValues = false;
  isFinished = false;
  readonly #live: LiveStream;
  readonly #plan: Plan;
  readonly #shadow: Shadow;
  readonly #command: Command | null;
  readonly #edits: TableEdits;
  /** By partition: the notes of an earlier switch, as it has found them. */
  #found: Cut['lists'] = new Map();
  /** It yields where a piece may end. */
  readonly #steps = this.#all();
  #partitions: readonly Partition[] = [];
  #cut: Cut | null = null;

  constructor(live: LiveStream, { plan, shadow, command }: SwitchParts) {
    this.#command = command;
    this.#live = live;
    this.#plan = plan;
    this.#shadow = shadow;
    this.#edits = new TableEdits(live);
  }

  /** Call it while the stream stands still. Until `hasValues`, the backfill has to be at that cut too. */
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
    yield* this.#checkRoom();
    await this.#begin();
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
    const finished = (state: PartitionState) => withoutNotes(this.#listOf(state), this.#plan.branch);
    await this.#edits.putInAll(this.#now.states, (state) => [[STEP_LIST_ENTRY, finished(state)]]);
  }

  /** A store of keys that is only in memory has a limit. */
  async *#checkRoom(): AsyncGenerator<void> {
    const { intake } = this.#live.sink;
    if (intake.store.mirror.isOnDisk) return;
    const checkRoom = roomCheckOf(intake);
    let looks = 0;
    for (const one of this.#differences()) {
      if (one?.change.type === 'replace') checkRoom?.(one.key, one.change.text);
      if (++looks % LOOKS_MAX === 0) yield;
    }
  }

  async #begin(): Promise<void> {
    this.#command?.onBegin();
    this.hasBegun = true;
    this.#found = this.#now.lists;
    if (this.#command !== null)
      await this.#edits.putInAll(this.#now.states, (state) => [[STEP_LIST_ENTRY, this.#switchOf(state).lists.begun]]);
  }

  /** After a failure before the generation has changed. Call it while the stream stands still. */
  async takeBack(cut: Cut): Promise<void> {
    this.#cut = cut;
    for (const state of cut.states)
      for (const { own, isAdded } of this.#switchOf(state).moves)
        if (!isAdded) for await (const _ of this.#edits.drop(state, own));
    await this.#edits.putInAll(cut.states, (state) => {
      const { switching = [], switchOptions } = this.#found.get(state.partition) ?? {};
      return [[STEP_LIST_ENTRY, { ...this.#listOf(state), switching, ...(switchOptions && { switchOptions }) }]];
    });
  }

  get #now(): Cut {
    return this.#cut as Cut;
  }

  #listOf({ partition }: PartitionState) {
    return this.#now.lists.get(partition) ?? {};
  }

  #switchOf(state: PartitionState) {
    const round = roundAfter('', this.#live.services.seams.clock.now());
    return this.#live.recipe.planSwitch(this.#listOf(state), { ...this.#plan, round, options: this.#command?.options });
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
    await this.#edits.commit(new Map([[state, { puts }]])).catch((error: unknown) => {
      // On Kafka, only a refusal shows a topic's limit.
      this.#shadow.checkSizes();
      throw error;
    });
    return puts.length;
  }

  async #changeGeneration(): Promise<void> {
    const cut = this.#now;
    await this.#edits.putInAll(cut.states, (state) => {
      const table = this.#shadow.states.get(state.partition)?.tables[0] as StateTable;
      return [[STEP_LIST_ENTRY, this.#switchOf(state).lists.switched], ...ownEntriesOf(cut, state.partition, table)];
    });
    [this.#shadow.onChanged, this.#partitions] = [null, []];
    this.switched = { cut, cutMs: this.#live.services.seams.clock.now() };
  }

  /** It yields null for each value that stays. */
  #differences(): Generator<Difference | null> {
    const { mirror } = this.#live.sink.intake.store;
    const { branch, cutoff } = this.#plan;
    return this.#shadow.values.differences((use) => mirror.read(use), tablesIn(branch.stored), cutoff);
  }

  async *#writeValues(): AsyncGenerator<void> {
    const { intake } = this.#live.sink;
    const checkRoom = roomCheckOf(intake);
    const page: Write[] = [];
    let [looks, chars] = [0, 0];
    for (const one of this.#differences()) {
      const change = one && this.#changeFor(one);
      if (one !== null && change !== null) {
        if (one.change.type === 'replace') checkRoom?.(one.key, one.change.text);
        page.push({ key: one.key, change });
        chars += one.change.text?.length ?? 0;
        this.changed += Number(one.isOfValue);
      }
      // A key may also lose the note of its deletion.
      if (++looks < LOOKS_MAX && 2 * page.length < this.#edits.recordsMax && chars < BYTES_MAX) continue;
      await this.#write(page.splice(0));
      [looks, chars] = [0, 0];
      yield;
    }
    await this.#write(page);
  }

  /** Null if the stored value stays. */
  #changeFor(one: Difference): KeptChange | null {
    if (this.#command !== null) return one.change;
    return this.#live.sink.intake.store.mirror.read((records) => harmlessChange(one, records, this.#shareOf(one.key)));
  }

  async #write(page: readonly Write[]): Promise<void> {
    if (page.length === 0) return;
    const { sink, partitions } = this.#live;
    requireCommit((await sink.parts.kept?.replace(page, partitions, this.#command ? undefined : 'spare')) === true);
    if (this.#plan.cutoff !== null) await this.#forgetWindows(page);
  }

  /** A table that lacks events has kept its entries, also those for the windows that are deleted now. */
  async #forgetWindows(page: readonly Write[]): Promise<void> {
    for (const state of this.#now.states) {
      const names = page.flatMap(({ key, change }) =>
        change.type === 'window' && change.text === null
          ? (this.#live.recipe.entryOfWindow(this.#listOf(state), placeOfKey(key), change.name) ?? [])
          : [],
      );
      if (names.length > 0)
        await this.#edits.commit(new Map([[state, { puts: names.map((name) => [name, undefined] as const) }]]));
    }
  }

  #shareOf(storedKey: string): Share {
    if (this.#live.hasAllPartitions) return 'all';
    return this.#live.hasKey(storedKey) && !hasOwnKeys(this.#plan.branch) ? 'own key' : 'any key';
  }
}
