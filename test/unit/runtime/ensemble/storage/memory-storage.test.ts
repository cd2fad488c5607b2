import { batchOf } from '../../../../../core/ensemble/jute/txn-batch.ts';
import { toEpoch, toZxid } from '../../../../../core/kit/zxid.ts';
import { openMemoryStorage, snapshotOf } from '../../../../../runtime/ensemble/storage/memory-storage.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { createEntry } from '../../../../support/txn-entries.ts';

const memory = suite('storage/memory-storage');

function open(start: 'first' | 'restart' = 'first') {
  const durable: number[] = [];
  const storage = openMemoryStorage({
    start,
    listener: { onDurable: (zxid) => void durable.push(zxid), onFenced: () => assert.unreachable() },
  });
  return { storage, durable };
}

memory('starts empty', () => {
  const { tree, ...state } = open().storage.recover();
  assert.is(tree.lastProcessedZxid, 0);
  assert.is(state.lastZxid, 0);
  assert.is(state.currentEpoch, 0);
});

memory('reports flushed entries as durable later, together and once', async () => {
  const { storage, durable } = open();
  storage.append(batchOf(toZxid(1), createEntry(1)));
  storage.append(batchOf(toZxid(2), createEntry(2)));
  storage.flush();
  storage.flush();
  assert.equal(durable, []);
  await Promise.resolve();
  assert.equal(durable, [2]);
  storage.flush();
  await Promise.resolve();
  assert.equal(durable, [2]);
});

memory('continues after a truncation and after an installation', async () => {
  const { storage, durable } = open();
  storage.append(batchOf(toZxid(5), createEntry(5)));
  await new Promise((resolve) => storage.truncate(toZxid(3), resolve));
  storage.append(batchOf(toZxid(4), createEntry(4)));
  storage.flush();
  await Promise.resolve();
  const sink = storage.beginInstall(toZxid(9));
  sink.write(Buffer.from('ZKSN'));
  assert.is(await new Promise((resolve) => sink.commit(resolve)), null);
  storage.append(batchOf(toZxid(10), createEntry(10)));
  storage.flush();
  await Promise.resolve();
  assert.equal(durable, [5, 4, 10]);
});

memory('may vote at the first start, and after a restart only once it is up to date', () => {
  assert.ok(open().storage.mayVote);
  const { storage } = open('restart');
  assert.not.ok(storage.mayVote);
  storage.saveAcceptedEpoch(toEpoch(1));
  storage.completeResync();
  assert.ok(storage.mayVote);
});

memory('reports nothing after it was closed', async () => {
  const { storage, durable } = open();
  storage.append(batchOf(toZxid(1), createEntry(1)));
  storage.flush();
  await storage.close();
  await Promise.resolve();
  assert.equal(durable, []);
});

memory('can start from a snapshot, after its epoch or a later one that was used', () => {
  const before = open().storage.recover().tree;
  const { zxid, bytes } = snapshotOf(before);
  const listener = { onDurable: () => undefined, onFenced: () => undefined };
  const history = { zxid: toZxid(3 * 2 ** 32 + 7), bytes };
  assert.is(zxid, 0);
  const ofHistory = openMemoryStorage({ start: 'first', listener, history, epoch: 2 }).recover();
  assert.is(ofHistory.lastZxid, history.zxid);
  assert.equal([ofHistory.acceptedEpoch, ofHistory.currentEpoch], [3, 3]);
  const told = openMemoryStorage({ start: 'first', listener, history, epoch: 9 }).recover();
  assert.equal([told.acceptedEpoch, told.currentEpoch], [9, 9]);
});

memory.run();
