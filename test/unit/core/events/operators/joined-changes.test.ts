import { completeEvent } from '../../../../../core/events/envelope/envelope.ts';
import { JoinedChanges } from '../../../../../core/events/operators/joined-changes.ts';
import { PartitionState } from '../../../../../core/events/operators/partition-state.ts';
import { readStateEvent, stateEvent } from '../../../../../core/events/operators/state-log.ts';
import type { StateTable } from '../../../../../core/events/operators/state-table.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/operators/joined-changes');
const STAMP = { source: '/pipelines/p', time: '2027-01-01T00:00:00.000Z' };
const IDS = { prefix: 'x', first: 7 };

t('a record is the state event of its change, attribute by attribute', () => {
  for (const value of [{ a: 1 }, null, undefined]) {
    const change = { partition: 3, operator: 'a "b"#2', key: '\0"é\ud800', value };
    const joined = new JoinedChanges();
    joined.add([{ ...change, changes: [change] }]);
    const expected = completeEvent(stateEvent(change), { ...STAMP, id: 'x7' });
    assert.is(JSON.stringify(joined.records(STAMP, IDS).events()), JSON.stringify([expected]));
  }
});

t('a commit writes each entry at most once, deletes only what the log has, and leaves the log like the table', () => {
  for (const seed of seedsToPlay(50)) {
    const prng = new Prng(seed);
    const state = new PartitionState(0, ['count']);
    const table = state.tables[0] as StateTable;
    const log = new Map<string, unknown>();
    for (let commit = 0; commit < 10; commit += 1) {
      const joined = new JoinedChanges();
      let counted = 0;
      for (let call = 0; call < 12; call += 1) {
        table.put(prng.pick([...'abcd']), prng.chance(0.5) ? undefined : call);
        if (call < 11 && prng.chance(0.5)) continue;
        counted += joined.growthBy(state.changedTables());
        joined.add(state.changedTables());
        state.seal();
      }
      const changes = joined
        .records(STAMP, IDS)
        .events()
        .flatMap((record) => readStateEvent(record) ?? []);
      assert.equal(
        [changes.length, new Set(changes.map(({ key }) => key)).size, joined.size],
        [counted, counted, counted],
      );
      for (const { key, value } of changes) {
        if (value === undefined) assert.ok(log.delete(key), `seed ${seed}`);
        else log.set(key, value);
      }
      assert.equal([...log].sort(), table.range('', 'z'), `seed ${seed}`);
    }
  }
});

t.run();
