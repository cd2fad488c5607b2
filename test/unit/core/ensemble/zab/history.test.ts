import { batchOf } from '../../../../../core/ensemble/jute/txn-batch.ts';
import { Outbox } from '../../../../../core/ensemble/zab/effects.ts';
import { History } from '../../../../../core/ensemble/zab/history.ts';
import { toPeerId } from '../../../../../core/kit/ids.ts';
import { COUNTER_MAX, makeZxid, toEpoch, type Zxid } from '../../../../../core/kit/zxid.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { ENTRY, OPTIONS, zxid } from './driver.ts';

const history = suite('zab/history');

function historyOf(last: Zxid, applied = last): { readonly subject: History; readonly outbox: Outbox } {
  const outbox = new Outbox();
  const options = { ...OPTIONS, id: toPeerId(1), voters: [toPeerId(1)], observers: [] };
  const restored = {
    acceptedEpoch: toEpoch(9),
    currentEpoch: toEpoch(3),
    lastZxid: last,
    appliedZxid: applied,
    recent: [],
    mayVote: true,
  };
  return { subject: new History(options, restored, outbox), outbox };
}

history('the first zxid of an epoch has counter 1, the next is one more', () => {
  const { subject } = historyOf(zxid('2:7'));
  assert.is(subject.nextZxid(toEpoch(3)), zxid('3:1'));
  subject.append(batchOf(zxid('3:1'), ENTRY));
  assert.is(subject.nextZxid(toEpoch(3)), zxid('3:2'));
});

history('counter 0 means that the epoch has no zxid left', () => {
  const { subject } = historyOf(makeZxid(3, COUNTER_MAX));
  assert.is(subject.nextZxid(toEpoch(3)), zxid('3:0'));
  assert.is(subject.nextZxid(toEpoch(4)), zxid('4:1'));
});

history('the next zxid has the next counter, or is the first of a later epoch', () => {
  const { subject } = historyOf(zxid('2:7'));
  const follows = ['2:8', '3:1', '9:1'];
  for (const text of [...follows, '2:7', '2:9', '3:0', '3:2', '1:8', '1:1']) {
    assert.is(subject.isNext(zxid(text)), follows.includes(text), text);
  }
});

history('epochs are saved when they rise, and never fall', () => {
  const { subject, outbox } = historyOf(zxid('2:7'));
  subject.acceptEpoch(toEpoch(10));
  subject.enterEpoch(toEpoch(10));
  subject.enterEpoch(toEpoch(10));
  assert.equal(outbox.take(), [
    { type: 'saveAcceptedEpoch', epoch: 10 },
    { type: 'saveCurrentEpoch', epoch: 10 },
  ]);
  assert.throws(() => subject.acceptEpoch(toEpoch(10)), /I8/);
  assert.throws(() => subject.enterEpoch(toEpoch(9)), /I8/);
  assert.throws(() => subject.enterEpoch(toEpoch(11)), /I8/);
});

history('only logged txns can be committed', () => {
  const { subject } = historyOf(zxid('2:7'));
  assert.throws(() => subject.commitThrough(zxid('2:8')), /I12/);
});

history('a tree that lacks txns before the recent log is refused at once', () => {
  assert.throws(() => historyOf(zxid('2:7'), zxid('2:5')), /txns that are not applied yet are in the recent log/);
});

history('the log before a truncation is durable when the truncation is', () => {
  const { subject } = historyOf(zxid('2:7'));
  subject.append(batchOf(zxid('3:1'), ENTRY));
  subject.append(batchOf(zxid('3:2'), ENTRY));
  subject.truncate(zxid('3:1'));
  assert.not.ok(subject.isDurable);
  subject.onRewritten(zxid('3:1'));
  assert.ok(subject.isDurable);
  assert.is(subject.lastSynced, zxid('3:1'));
  assert.throws(() => subject.onRewritten(zxid('3:1')), /ends once/);
});

history.run();
