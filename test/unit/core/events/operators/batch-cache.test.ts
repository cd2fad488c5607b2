/** The cache of the steps, against a table that has none (E725). */

import { slotsIn, uncacheSlots } from '../../../../../core/events/operators/slots.ts';
import { StateFullError, type StateStore, StateTable } from '../../../../../core/events/operators/state-table.ts';
import { TimeIndex } from '../../../../../core/events/operators/time-index.ts';
import { StepStates } from '../../../../../plugins/streams/step-state.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('unit/core/events/operators/batch-cache');

const PREFIX = 'scan:only:0\0';
const INDEX = new TimeIndex({ prefix: 'w' });

function stepStateIn(table: StateTable): StateStore {
  const steps = [{ kind: 'scan', name: 'only', isNamed: true, checksums: [] }];
  const states = new StepStates({ isMerged: false, steps }, { info() {}, warn() {} });
  return states.read(table).states[0] as StateStore;
}

const entriesOf = (table: StateTable, prefix = '') =>
  table.names().map((name) => [name.slice(prefix.length), table.peek(name)]);

/** One call of a step, for any state. It returns what it has read. */
function randomCall(random: Prng, number: number): (state: StateStore) => unknown {
  const [prefix, name] = [random.pick(['a\0', 'b\0']), `n${random.below(random.pick([3, 14]))}`];
  const [timeMs, rest, max] = [random.below(6), `r${random.below(4)}`, random.between(1, 4)];
  const slotsOf = (state: StateStore) => slotsIn(state, prefix, '\0key');
  const replace = (state: StateStore): void => {
    INDEX.delete(state, timeMs, rest);
    INDEX.add(state, timeMs, rest, number);
  };
  return random.pick<(state: StateStore) => unknown>([
    (state) => slotsOf(state).put(name, number),
    (state) => slotsOf(state).put(name, number),
    (state) => slotsOf(state).delete(name),
    (state) => slotsOf(state).get(name),
    (state) => slotsOf(state).range(name, 'o', max),
    (state) => (max === 1 ? uncacheSlots(state, prefix, 'write') : null),
    replace,
    replace,
    (state) => INDEX.delete(state, timeMs, rest),
    (state) => INDEX.takeFirst(state, timeMs),
    (state) => INDEX.takeDue(state, timeMs, max),
    (state) => [INDEX.firstMs(state), INDEX.firstRest(state), INDEX.peek(state, max)],
  ]);
}

t('a step reads and stores the same with it, through undos, looks inside and rollbacks', () => {
  for (let seed = 1; seed <= 60; seed += 1) {
    const random = new Prng(seed);
    const [table, plain] = [new StateTable({ hasParts: true }), new StateTable()];
    const state = stepStateIn(table);
    let number = 0;
    /** Runs something, and may undo it in both tables. */
    const mayFail = (chance: number, act: () => void): void => {
      const [own, other] = [table.savepoint(), plain.savepoint()];
      act();
      if (!random.chance(chance)) return;
      table.undoTo(own);
      plain.undoTo(other);
    };
    const calls = (): void => {
      for (let left = random.below(5); left > 0; left -= 1) {
        const call = randomCall(random, ++number);
        assert.equal(call(state), call(plain), `seed ${seed}, call ${number}`);
      }
    };
    const event = (): void => {
      calls();
      mayFail(0.3, calls);
      if (random.chance(0.05)) table.flush();
      calls();
    };
    for (let batch = 0; batch < 12; batch += 1) {
      mayFail(0.2, () => {
        for (let left = random.below(12); left > 0; left -= 1) {
          mayFail(0.2, event);
          table.endEvent();
          if (random.chance(0.05)) assert.equal(entriesOf(table, PREFIX), entriesOf(plain), `seed ${seed}`);
        }
      });
      const expected = table.changedKeys;
      assert.ok(table.changes().length <= expected, `seed ${seed}: the cache counts what it will write`);
      const end = random.pick(['seal', 'commit', 'commit', 'rollback'] as const);
      for (const one of [table, plain]) {
        one.seal();
        if (end !== 'seal') one[end]();
      }
      assert.equal(entriesOf(table, PREFIX), entriesOf(plain), `seed ${seed}`);
      table.check();
    }
  }
});

t('what comes and goes within a batch changes no entry', () => {
  const table = new StateTable({ hasParts: true });
  const state = stepStateIn(table);
  INDEX.add(state, 1, 'key', 'value');
  slotsIn(state, 'a').put('piece', 1);
  assert.is(table.changedKeys, 2);
  assert.is(INDEX.takeFirst(state, 1)?.value, 'value');
  slotsIn(state, 'a').delete('piece');
  table.flush();
  assert.is(table.changedKeys, 0);
});

t('a full heap fails the change that needs the room, and never the flush', () => {
  let room: 'free' | 'full' = 'free';
  const table = new StateTable({ hasParts: true, room: () => room });
  const state = stepStateIn(table);
  INDEX.add(state, 1, 'early', 0);
  room = 'full';
  for (const change of [() => INDEX.add(state, 2, 'late', 0), () => slotsIn(state, 'a').put('piece', 1)])
    assert.throws(change, (error: unknown) => error instanceof StateFullError);
  assert.equal(entriesOf(table, PREFIX), [[INDEX.nameOf(1, 'early'), 0]]);
});

t.run();
