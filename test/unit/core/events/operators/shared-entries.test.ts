import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { KeySelection } from '../../../../../core/events/envelope/key-selection.ts';
import { partitionOfKey } from '../../../../../core/events/envelope/partitioner.ts';
import { eventSelector } from '../../../../../core/events/erase/erased-records.ts';
import { movesOutOf, Obstacles } from '../../../../../core/events/operators/growth-plan.ts';
import { PartitionState } from '../../../../../core/events/operators/partition-state.ts';
import { keysIn, SHARED } from '../../../../../core/events/operators/shared-entries.ts';
import { stateEvent } from '../../../../../core/events/operators/state-log.ts';
import { StateTable } from '../../../../../core/events/operators/state-table.ts';
import type { Operator } from '../../../../../core/hooks/operator.ts';
import { systemClock } from '../../../../../runtime/events/shared/seams.ts';
import { EntryErase } from '../../../../../runtime/streams/operators/entry-erase.ts';
import { hostOf } from '../../../../../runtime/streams/operators/links.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('shared entries');
const KEYS = Array.from({ length: 100 }, (_, at) => `key${at}`);
const groupOf = (number: number): string => `step\0${SHARED}${number}`;

/** A key's own entry is `<key>/<group>`. */
const operator: Operator = {
  apply: () => [],
  keyOfEntry: (name) => (name.startsWith('key') ? name.slice(0, name.indexOf('/')) : null),
  splitEntry(name, state) {
    for (const key of keysIn(state.get(name))) state.put(`${key}/${name.split('\0').at(-1)}`, 0);
    state.delete(name);
  },
};
const placed = { name: 'op', at: 0, operator, obstacle: null };

t('an erase splits the entries that have its key, in commits of a bounded size, and leaves the others', async () => {
  const state = new PartitionState(0, ['op']);
  const table = state.tables[0] as StateTable;
  for (let number = 0; number < 30; number += 1) table.put(groupOf(number), { keys: KEYS });
  table.put(groupOf(30), { keys: ['key2'] });
  table.commit();
  const chain = hostOf([{ name: 'op', plugin: 'op', operator }], { complete: (event) => event as CloudEvent });
  const erase = new EntryErase({
    keys: new KeySelection({ keys: ['key1'] }),
    chain,
    changesMax: 1000,
    clock: systemClock,
  });
  while (await erase.deleteSome(state)) {
    assert.ok(table.changedKeys <= 1000);
    table.commit();
  }
  assert.equal(table.names('step'), [groupOf(30)]);
  assert.equal([table.size, table.countRange('key1/', 'key10')], [30 * 99 + 1, 0]);
});

t('it removes only the records that list its key, and only of operators that have erased it', () => {
  const isErased = eventSelector({ keys: ['key1'], content: { type: 'state', entries: [], operators: ['op'] } });
  const record = (name: string, value: unknown) =>
    stateEvent({ partition: 0, operator: name, key: groupOf(1), value }) as CloudEvent;
  const records = [
    record('op', { keys: KEYS }),
    record('op', { keys: ['key2'] }),
    record('op', undefined),
    record('removed', { keys: KEYS }),
  ];
  assert.equal(
    records.map((one) => isErased(one)),
    [true, false, false, false],
  );
});

t('a growth brings each of their keys to its partition', () => {
  const tables = [new StateTable(), new StateTable(), new StateTable()];
  tables[0]?.put(groupOf(1), { keys: KEYS });
  for (const _ of movesOutOf(0, placed, tables, { from: 1, to: 3 }));
  assert.equal(
    tables.map((table) => table.names()),
    tables.map((_, partition) =>
      KEYS.flatMap((key) => (partitionOfKey(key, 3) === partition ? `${key}/1` : [])).sort(),
    ),
  );
});

t('a key in the wrong partition is an obstacle for a growth, until its entry is deleted', () => {
  const stray = KEYS.find((key) => partitionOfKey(key, 2) === 1);
  const obstacles = new Obstacles([placed], { from: 2, to: 4 }, []);
  const keys = [...KEYS.filter((key) => partitionOfKey(key, 2) === 0), stray];
  obstacles.take({ partition: 0, operator: 'op', key: groupOf(1), value: { keys } });
  assert.match(obstacles.refusal ?? '', `key "${stray}" in partition 0`);
  obstacles.take({ partition: 0, operator: 'op', key: groupOf(1), value: undefined });
  assert.is(obstacles.refusal, null);
});

t.run();
