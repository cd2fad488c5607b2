import { type Savepoint, StateTable } from '../../../../../core/events/operators/state-table.ts';
import { assert, suite } from '../../../../support/suite.ts';

const state = suite('events/state-table');

function contents(table: StateTable): Readonly<Record<string, unknown>> {
  return Object.fromEntries(table.range('', '\uffff'));
}

state('changes can be undone to a savepoint or to the last commit, and rebuild the table elsewhere', () => {
  let random = 3;
  const pick = (below: number): number => {
    random = (Math.imul(random, 1664525) + 1013904223) >>> 0;
    return Math.floor((random / 2 ** 32) * below);
  };
  const table = new StateTable();
  const follower = new StateTable();
  let committed = contents(table);
  let savepoints: { readonly savepoint: Savepoint; readonly at: Readonly<Record<string, unknown>> }[] = [];
  for (let step = 0; step < 5000; step += 1) {
    const key = `k${pick(12)}`;
    assert.is(table.firstKey('k3', 'k8'), table.range('k3', 'k8', 1)[0]?.[0]);
    switch (pick(9)) {
      case 0:
        for (const change of table.changes()) follower.restore(change);
        table.commit();
        committed = contents(table);
        savepoints = [];
        assert.equal(contents(follower), committed);
        break;
      case 1:
        table.rollback();
        savepoints = [];
        assert.equal(contents(table), committed);
        break;
      case 2:
        savepoints.push({ savepoint: table.savepoint(), at: contents(table) });
        break;
      case 3: {
        // Later savepoints are no longer valid.
        const to = savepoints.splice(pick(savepoints.length))[0];
        if (to === undefined) break;
        table.undoTo(to.savepoint);
        assert.equal(contents(table), to.at);
        break;
      }
      case 4:
        table.delete(key);
        assert.is(table.get(key), undefined);
        break;
      case 5:
        table.endEvent();
        savepoints = [];
        break;
      default:
        table.put(key, step);
        assert.is(table.get(key), step);
    }
  }
});

state('a key that comes and goes within a batch is no change, unless an earlier batch had it', () => {
  const table = new StateTable();
  table.put('old', 1);
  table.seal();
  table.delete('old');
  for (const key of ['old', 'new']) table.put(key, 2);
  for (const key of ['old', 'new']) table.delete(key);
  assert.equal(table.changes(), [{ key: 'old', value: undefined }]);
  table.commit();
  table.commit();
  assert.is(table.check(), 0, 'no entry stays in memory');
});

state('a full table refuses new keys, and still accepts changes of existing ones', () => {
  const table = new StateTable({ room: ({ size }) => (size < 2 ? 'free' : 'full') });
  table.put('a', 1);
  table.put('b', 1);
  assert.throws(() => table.put('c', 1), /nearly filled the heap/);
  table.put('a', 2);
  table.delete('b');
  table.put('c', 1);
  assert.equal(contents(table), { a: 2, c: 1 });
});

state.run();
