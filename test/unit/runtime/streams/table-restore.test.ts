import { stateEvent } from '../../../../core/events/operators/state-log.ts';
import { NEW_STORE } from '../../../../core/events/state/store-trust.ts';
import { canContinue } from '../../../../runtime/streams/tables/partition-copy.ts';
import { Restore, restoreAll } from '../../../../runtime/streams/tables/table-restore.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('streams/table restore');

t('a copy with entries continues only if it names a record of its log', () => {
  const continues = (position: object, size: number): boolean => {
    const mark = JSON.stringify({ position: { ...NEW_STORE, ...position }, sizes: [['sum', size]] });
    return canContinue(unchecked({ mark }), unchecked({ stateful: ['sum'] }), null);
  };
  assert.equal([continues({}, 1), continues({}, 0), continues({ unreadId: 'a' }, 1)], [false, true, true]);
});

t('a copy learns the last record of a chunk before its changes, because its thread may save between them', async () => {
  const calls: string[] = [];
  const copy = {
    reached: NEW_STORE,
    logPartition: 0,
    failure: null,
    state: { restore: ({ key }: { key: string }) => calls.push(`change ${key}`) },
    onCommitted: (id: string) => calls.push(`record ${id}`),
    moveTo(position: typeof NEW_STORE) {
      copy.reached = position;
    },
  };
  const events = ['a', 'b'].map((key, offset) => ({
    offset,
    event: stateEvent({ partition: 0, operator: 'sum', key, value: 1 }, key),
  }));
  const topic = { hasOffsets: true, scanChanges: () => [{ events, next: 2, end: 2, isGapless: true }] };
  const seams = { clock: { now: () => 0, elapsedMs: () => 0 } };
  const options = { topic, seams, signal: new AbortController().signal, host: { open: () => copy } };
  await restoreAll([new Restore(0, 0)], unchecked(options));
  assert.equal(calls, ['record b', 'change a', 'change b']);
});

t.run();
