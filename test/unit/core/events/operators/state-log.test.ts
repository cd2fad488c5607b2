import { completeEvent, type EventInit } from '../../../../../core/events/envelope/envelope.ts';
import { PartitionState } from '../../../../../core/events/operators/partition-state.ts';
import { readStateEvent, stateEvent } from '../../../../../core/events/operators/state-log.ts';
import { assert, suite } from '../../../../support/suite.ts';

const log = suite('events/state-log');

/** The event as a topic returns it: complete, and converted through JSON. */
function logged(event: EventInit) {
  const text: unknown = JSON.parse(JSON.stringify(event));
  return completeEvent(text, { id: '1', source: '/p', time: '2024-01-01T00:00:00Z' });
}

log('the state of a partition is rebuilt from its events, including null values and deleted keys', () => {
  const operators = ['window', 'dedupe'];
  const before = new PartitionState(3, operators);
  before.tables[0]?.put('a\u0000b', { sum: 1 });
  before.tables[1]?.put('a\u0000b', null);
  before.tables[1]?.put('gone', 1);
  const first = before.changes();
  before.commit();
  before.tables[1]?.delete('gone');
  const events = [...first, ...before.changes()].map((change) => logged(stateEvent(change)));
  const after = new PartitionState(3, operators);
  for (const event of events) {
    const change = readStateEvent(event);
    assert.ok(change);
    assert.is(change.partition, 3);
    after.restore(change);
  }
  assert.equal(after.tables[0]?.range('', '\uffff'), [['a\u0000b', { sum: 1 }]]);
  assert.equal(after.tables[1]?.range('', '\uffff'), [['a\u0000b', null]]);
  assert.equal(after.changes(), []);
});

log('a deleted key is an event without data, which compaction removes', () => {
  const event = logged(stateEvent({ partition: 0, operator: 'window', key: 'k', value: undefined }));
  assert.not('data' in event);
});

log('foreign events, and changes of operators that were removed, are ignored', () => {
  assert.is(readStateEvent(logged({ type: 'order', partitionkey: '[0,"window","k"]' })), null);
  for (const partitionkey of ['window', '[0,"window"]', '["0","window","k"]', '{"a":1}']) {
    assert.is(readStateEvent(logged({ type: 'threadkeeper.state', partitionkey })), null);
  }
  const state = new PartitionState(0, ['window']);
  state.restore({ partition: 0, operator: 'dedupe', key: 'k', value: 1 });
  assert.equal(state.tables[0]?.size, 0);
});

log('all operators of a partition are undone together', () => {
  const state = new PartitionState(0, ['a', 'b']);
  state.tables[0]?.put('k', 1);
  const undo = state.savepoint();
  state.tables[0]?.put('k', 2);
  state.tables[1]?.put('k', 2);
  assert.is(state.changedKeys, 2);
  undo();
  assert.equal([state.tables[0]?.get('k'), state.tables[1]?.get('k'), state.changedKeys], [1, undefined, 1]);
  state.rollback();
  assert.is(state.tables[0]?.get('k'), undefined);
});

log.run();
