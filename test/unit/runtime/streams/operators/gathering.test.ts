import { Gathering } from '../../../../../runtime/streams/operators/gathering.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/operators: gathering');
const MIB = 1 << 20;

const gathering = ({ grows = true, hasLeftovers = false } = {}) =>
  new Gathering({ grows, hasLeftovers: () => hasLeftovers });

t('a commit waits only for large and quick batches, and for more of them the quicker they are', () => {
  const batches = [
    [0, 0.01],
    [249, 0.01],
    [500, 1],
    [500, 0.2],
    [500, 0.04],
    [500, 0.01],
  ] as const;
  assert.equal(
    batches.map(([events, meanMs]) => gathering().batchesPerCommit(events, meanMs)),
    [1, 1, 1, 4, 10, 32],
  );
  assert.is(gathering({ grows: false }).batchesPerCommit(500, 0.01), 4);
});

t('with calls, a commit also waits for slow batches, but never for a small one', () => {
  const calling = new Gathering({ grows: true, hasCalls: true, hasLeftovers: () => false });
  assert.equal([calling.batchesPerCommit(500, 0.5), calling.batchesPerCommit(16, 0.01)], [8, 1]);
});

t('large uncommitted changes end the growth, and large outputs hold up the next batch', () => {
  const one = gathering();
  const settleChanges = one.onStaged({ events: 1, outputs: 0, changes: 64 * MIB });
  assert.equal([one.freeEvents, one.isFull], [0, false]);
  const settleOutputs = one.onStaged({ events: 1, outputs: 32 * MIB, changes: 0 });
  settleChanges();
  assert.equal([one.freeEvents, one.isFull], [0, true]);
  settleOutputs();
  assert.equal([one.freeEvents > 0, one.isFull], [true, false]);
});

t('commits stay small among the events that an earlier process may have had in progress', () => {
  const one = gathering({ hasLeftovers: true });
  const { freeEvents } = gathering();
  one.onStaged({ events: freeEvents - 1, outputs: 0, changes: 0 });
  assert.is(one.freeEvents, 0);
  one.onStaged({ events: 1, outputs: 0, changes: 0 });
  assert.is(one.freeEvents, freeEvents);
});

t.run();
