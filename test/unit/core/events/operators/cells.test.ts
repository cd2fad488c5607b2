/** A table with its cells, timers, rows and drafts, against a plain map (E549, E725). */

import { NamedRows, TimedRows } from '../../../../../core/events/operators/cell-rows.ts';
import { type Cell, opened, pinned } from '../../../../../core/events/operators/cells.ts';
import { timeKey } from '../../../../../core/events/operators/event-clock.ts';
import { StateFullError, StateTable } from '../../../../../core/events/operators/state-table.ts';
import { TableCopy } from '../../../../../core/events/operators/table-copy.ts';
import { TableParts } from '../../../../../core/events/operators/table-parts.ts';
import { TimeIndex } from '../../../../../core/events/operators/time-index.ts';
import { TimedFamily } from '../../../../../core/events/operators/timed-cells.ts';
import { memoryStore } from '../../../../../core/events/store/ordered-store.ts';
import type { StepState } from '../../../../../plugins/streams/step.ts';
import { partOfState } from '../../../../../plugins/streams/step-state.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('unit/core/events/operators/cells');

const PREFIX = 'scan:only:0\0';
const INDEX = new TimeIndex({ prefix: 'w' });
const SETS = NamedRows.opener('a\0', '<row>\0<name>\0<tail>');
const BAGS = NamedRows.opener('p', '<row>\0<name>');
const TOTALS = NamedRows.opener('v', '<name>');
const SIDES = TimedRows.opener('l\0', '<row>\0<time>\0<rest>');
const SESSIONS = TimedRows.opener('s\0', '<row>\0<time>');
const DRAFTS = NamedRows.opener('d', '<name>');
const COUNTER = pinned<number>('!number');

type Model = Map<string, unknown>;

class World {
  readonly random: Prng;
  readonly copy = new TableCopy(memoryStore(), 'steps', 0, new TableParts());
  /** What a change log would have. */
  readonly logged: Model = new Map();
  readonly sealed: { readonly model: Model; readonly changes: ReturnType<StateTable['changes']> }[] = [];
  readonly timesMax: number;
  model: Model = new Map();
  table = new StateTable({ hasParts: true, copy: this.copy });
  state: StepState = partOfState(this.table, PREFIX);
  /** From any earlier call, with its name. */
  handle: readonly [Cell, string] | null = null;
  number = 0;
  edits = 0;

  constructor(seed: number) {
    this.random = new Prng(seed);
    this.timesMax = this.random.pick([3, 12, 400]);
  }

  between(from: string, below: string, max = Infinity): readonly (readonly [string, unknown])[] {
    const entries = [...this.model].filter(([name]) => name >= from && name < below);
    return entries.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, max);
  }

  set(name: string, value: unknown): void {
    if (value === undefined) this.model.delete(name);
    else this.model.set(name, value);
  }

  restart(): void {
    this.table = new StateTable({ hasParts: true, copy: this.copy });
    this.copy.onEvicted();
    this.state = partOfState(this.table, PREFIX);
    this.handle = null;
  }
}

const nameOf = (cell: Cell): string => cell.family.nameOf(cell).slice(PREFIX.length);
const namesOf = (cells: readonly Cell[]) => cells.map((cell) => [nameOf(cell), cell.value]);

/** One call of a step, or of an erase. */
function call(world: World): void {
  const { random, state, model } = world;
  const [row, rest, timeMs] = [random.pick(['1', '2']), `r${random.below(12)}`, random.below(world.timesMax)];
  const [max, value] = [random.between(1, 5), random.chance(0.3) ? undefined : ++world.number];
  const names = {
    timer: INDEX.nameOf(timeMs, rest),
    set: `a\0${row}\0${rest}\0key\0${row}`,
    bag: `p${row}\0${rest}`,
    total: `v${rest}`,
    side: `l\0${row}\0${timeKey(timeMs)}\0${rest}`,
    session: `s\0${row}\0x\0${timeKey(timeMs)}`,
    plain: `q${rest}`,
    pinned: '!number',
  };
  const write = (name: string, cell: Cell | undefined, add: () => Cell): void => {
    assert.is(cell?.value, model.get(name));
    if (cell !== undefined) cell.set(value);
    else if (value !== undefined) world.handle = [add(), name];
    world.set(name, value);
  };
  const ofDraft = (): void => {
    const [rows, next] = [opened(state, DRAFTS), { number: ++world.number }];
    const cell = rows.find<typeof next>('', row);
    assert.equal(cell?.value, model.get(`d${row}`));
    if (cell?.value === undefined) rows.add('', row, { ...next });
    else if (cell.draft === undefined) cell.set({ ...next }, true);
    else {
      cell.beforeEdit(cell.value, ['number']);
      cell.value.number = next.number;
      world.edits += 1;
    }
    model.set(`d${row}`, next);
  };
  const anyName = random.pick(Object.values(names));
  const ofTimer = () => write(names.timer, INDEX.in(state).find(timeMs, rest), () => put(INDEX.in(state)));
  const put = (timer: ReturnType<TimeIndex['in']>) => timer.put(timeMs, rest, value);
  const ofRows = (name: string, rows: NamedRows, id: string, tail?: string) =>
    write(name, rows.find(id, rest, tail), () => rows.add(id, rest, value, tail));
  random.pick<() => void>([
    ofTimer,
    ofTimer,
    () => {
      INDEX.add(state, timeMs, rest, 0);
      world.set(names.timer, 0);
    },
    () => {
      const due = world.between('w', `w${timeKey(timeMs + 1)}`, max);
      const { entries } = INDEX.takeDue(state, timeMs, max);
      assert.equal(
        entries.map((one) => [INDEX.nameOf(one.timeMs, one.rest), one.value]),
        due,
      );
      for (const [name] of due) model.delete(name);
    },
    () => assert.equal(namesOf(INDEX.in(state).oldest(Infinity, max)), world.between('w', 'x', max)),
    () => ofRows(names.set, opened(state, SETS), row, `key\0${row}`),
    () => ofRows(names.bag, opened(state, BAGS), row),
    () => ofRows(names.total, opened(state, TOTALS), ''),
    () => {
      const found = opened(state, BAGS).range(row, rest, 's', max);
      assert.equal(
        found.map(([name, stored]) => [`p${row}\0${name}`, stored]),
        world.between(names.bag, `p${row}\0s`, max),
      );
    },
    () => {
      const all = world.between(`a\0${row}\0`, `a\0${row}\u0001`);
      assert.is(opened(state, SETS).clear(row, max), Math.min(max, all.length));
      for (const [name] of all) if (world.table.peek(PREFIX + name) === undefined) model.delete(name);
      if (all.length < max) opened(state, SETS).begin(row);
    },
    () => {
      const rows = opened(state, SIDES);
      write(names.side, rows.find(row, timeMs, rest), () => rows.put(row, timeMs, rest, value));
    },
    () => {
      opened(state, SESSIONS).put(`${row}\0x`, timeMs, '', 0);
      world.set(names.session, 0);
    },
    () => {
      const [rows, toMs] = [opened(state, SIDES), timeMs + random.below(world.timesMax)];
      const all = world.between(`l\0${row}\0${timeKey(timeMs)}`, `l\0${row}\0${timeKey(toMs + 1)}`);
      assert.equal(namesOf(rows.between(row, timeMs, toMs, max)), all.slice(0, max));
      assert.is(rows.hasAtLeast(row, timeMs, toMs, max), all.length >= max);
    },
    () => {
      const found = opened(state, SESSIONS).between(`${row}\0x`, timeMs, 8e15, max);
      assert.equal(namesOf(found), world.between(names.session, `s\0${row}\0y`, max));
    },
    () => write('!number', opened(state, COUNTER), () => opened(state, COUNTER)),
    () => {
      const [cell, name] = world.handle ?? [];
      if (cell?.value === undefined) return;
      // A family by time may have reused it.
      write(cell.family instanceof TimedFamily ? nameOf(cell) : String(name), cell, () => cell);
    },
    ofDraft,
    ofDraft,
    () => {
      state.put(anyName, value);
      world.set(anyName, value);
    },
    () => assert.is(state.get(anyName), model.get(anyName)),
    () => assert.is(state.firstKey?.('q', 'r'), world.between('q', 'r')[0]?.[0]),
    () => random.chance(0.2) && assert.equal(state.range(anyName, 'z', max), world.between(anyName, 'z', max)),
  ])();
}

/** Runs something, and may undo it. Whatever gives the timer another first entry has to show in `headChanges`. */
function mayFail(world: World, chance: number, act: () => void): void {
  const { table, random, state } = world;
  const [savepoint, model] = [table.savepoint(), new Map(world.model)];
  const looks = random.chance(0.3);
  if (looks) INDEX.firstMs(state);
  const [head, { headChanges }] = [world.between('w', 'x')[0]?.[0], state.counters];
  act();
  if (random.chance(chance)) {
    table.undoTo(savepoint);
    world.model = model;
  }
  if (!looks) return;
  const first = world.between('w', 'x')[0]?.[0];
  if (first !== head) assert.is.not(state.counters.headChanges, headChanges);
  assert.is(INDEX.firstMs(state), first === undefined ? Infinity : Number(first.slice(1, 17)) - 1e15);
}

function runEvent(world: World): void {
  const { random, table } = world;
  const calls = (): void => {
    for (let left = random.below(6); left > 0; left -= 1) call(world);
  };
  mayFail(world, 0.15, () => {
    calls();
    mayFail(world, 0.3, calls);
    calls();
  });
  if (random.chance(0.9)) table.endEvent();
  if (random.chance(0.1)) commitOldest(world);
  if (random.chance(0.1)) Array.from(table.save());
  if (random.chance(0.1)) Array.from(table.evict(random.pick([0, table.bytes / 2])));
}

function commitOldest(world: World): void {
  const batch = world.sealed.shift();
  if (batch === undefined) return;
  world.table.commit();
  for (const { key, value, isNew } of batch.changes) {
    const name = key.slice(PREFIX.length);
    assert.is(world.logged.has(name), isNew !== true);
    if (value === undefined) world.logged.delete(name);
    else world.logged.set(name, value);
  }
  assert.equal(Object.fromEntries(world.logged), Object.fromEntries(batch.model));
}

function runBatch(world: World): void {
  const { random, table } = world;
  mayFail(world, 0.1, () => {
    for (let left = random.below(12); left > 0; left -= 1) runEvent(world);
  });
  if (random.chance(0.1)) {
    table.rollback();
    world.sealed.length = 0;
    world.model = new Map(world.logged);
  }
  const changes = table.changes();
  assert.is(table.changedKeys, changes.length);
  table[changes.length === 0 ? 'skip' : 'seal']();
  if (changes.length > 0) world.sealed.push({ model: new Map(world.model), changes });
  if (random.chance(0.5)) return;
  const entries = table.names().map((name) => [name.slice(PREFIX.length), table.peek(name)]);
  assert.equal(entries, world.between('', '\uffff'));
  table.check();
  if (random.chance(0.8)) return;
  while (world.sealed.length > 0) commitOldest(world);
  Array.from(table.save());
  world.restart();
}

t('handles, timers, rows and names show the same entries, through undos, rollbacks, evictions and restarts', () => {
  for (const seed of seedsToPlay(40)) {
    const world = new World(seed);
    try {
      for (let batch = 0; batch < 30; batch += 1) runBatch(world);
      assert.ok(world.edits > 0);
    } catch (cause) {
      throw new Error(`seed ${seed}: ${(cause as Error).stack}`, { cause });
    }
  }
});

t('a timer with thousands of entries gives them by time and name, however they have come', () => {
  const [random, table] = [new Prng(1), new StateTable()];
  const names = new Set<string>();
  for (let left = 5000; left > 0; left -= 1) {
    const [timeMs, rest] = [random.below(40), String(random.below(100))];
    const isAdded = random.chance(0.8);
    if (isAdded) INDEX.add(table, timeMs, rest, 0);
    else INDEX.delete(table, timeMs, rest);
    names[isAdded ? 'add' : 'delete'](INDEX.nameOf(timeMs, rest));
  }
  const taken = Array.from(names, () => INDEX.takeFirst(table, Infinity));
  assert.equal(
    taken.map((one) => one && INDEX.nameOf(one.timeMs, one.rest)),
    [...names].sort(),
  );
});

t('what comes and goes within a batch gets no name, and changes no key', () => {
  const table = new StateTable({ hasParts: true });
  const state = partOfState(table, PREFIX);
  const cells = [INDEX.in(state).put(1, 'key', 'value'), opened(state, BAGS).add('bag', 'piece', 1)];
  assert.is(table.changedKeys, 2);
  for (const cell of cells) cell.set(undefined);
  assert.equal([table.changedKeys, table.changes(), cells.map(({ name }) => name)], [0, [], [null, null]]);
});

t('a full heap fails the change that needs the room, and never the end of the batch', () => {
  let room: 'free' | 'full' = 'free';
  const table = new StateTable({ hasParts: true, room: () => room });
  const state = partOfState(table, PREFIX);
  INDEX.add(state, 1, 'early', 'x'.repeat(5000));
  room = 'full';
  for (const change of [() => INDEX.add(state, 2, 'late', 0), () => opened(state, BAGS).add('bag', 'piece', 1)])
    assert.throws(change, (error: unknown) => error instanceof StateFullError);
  table.commit();
  assert.equal(table.names(), [PREFIX + INDEX.nameOf(1, 'early')]);
  assert.ok(table.bytes > 5000);
});

t.run();
