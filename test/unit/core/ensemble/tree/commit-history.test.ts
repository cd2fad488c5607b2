import { OPEN_ACL } from '../../../../../core/ensemble/jute/acl.ts';
import { readFollowedChange } from '../../../../../core/ensemble/jute/follow.ts';
import { EventType } from '../../../../../core/ensemble/jute/request.ts';
import { type Commit, CommitHistory } from '../../../../../core/ensemble/tree/commit-history.ts';
import { JuteReader } from '../../../../../core/kit/jute-reader.ts';
import { toZxid } from '../../../../../core/kit/zxid.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('tree/commit-history');

const OWN = [{ perms: 1, scheme: 'digest', id: 'own' }];
const PARENTS = [{ perms: 1, scheme: 'digest', id: 'parents' }];

/** A commit that creates one znode named after its zxid. */
function commit(history: CommitHistory, zxid: number, data = 'x'): void {
  history.begin(toZxid(zxid), zxid * 10);
  history.onCreated(`/n${zxid}`, Buffer.from(data), OPEN_ACL, OPEN_ACL);
  history.end();
  history.trim();
}

function zxidsAfter(history: CommitHistory, after: number, countMax = 1000): number[] | null {
  const zxids: number[] = [];
  return history.read(toZxid(after), countMax, ({ zxid }) => zxids.push(zxid)) === null ? null : zxids;
}

t('returns every commit after a zxid in order, with its time, changes and ACLs', () => {
  const history = new CommitHistory();
  commit(history, 1);
  history.begin(toZxid(2), 20);
  history.onCreated('/a', Buffer.from('data'), OWN, PARENTS);
  history.onDataChanged('/a', { data: null, version: 7 }, OWN);
  history.onDeleted('/b', PARENTS, OWN);
  assert.ok(history.end());
  const read: Commit[] = [];
  assert.is(
    history.read(toZxid(1), 10, (each) => read.push(each)),
    2,
  );
  const [found] = read;
  assert.is(read.length, 1);
  assert.is(found?.timeMs, 20);
  assert.equal(
    found?.changes.map(({ type, path, acl, parentAcl }) => [type, path, acl, parentAcl]),
    [
      [EventType.nodeCreated, '/a', OWN, PARENTS],
      [EventType.nodeDataChanged, '/a', OWN, OWN],
      [EventType.nodeDeleted, '/b', PARENTS, OWN],
    ],
  );
  const told = found?.changes.map(({ bytes, start, end }) => readFollowedChange(new JuteReader(bytes, start, end)));
  assert.equal(
    told?.map(({ version, data }) => [version, data === null ? null : Buffer.from(data).toString()]),
    [
      [0, 'data'],
      [7, null],
      [0, null],
    ],
  );
  assert.equal(history.last(), found);
});

t('a txn that changes nothing takes no room, and leaves no gap', () => {
  const history = new CommitHistory();
  history.begin(toZxid(1), 0);
  assert.not.ok(history.end());
  assert.is(history.count, 0);
  commit(history, 2);
  assert.equal(zxidsAfter(history, 0), [2]);
});

t('at the bound of commits the oldest are dropped, and a request for them says so', () => {
  const history = new CommitHistory({ historyCount: 32 });
  for (let zxid = 1; zxid <= 100; zxid++) commit(history, zxid);
  assert.ok(history.count <= 34, `${history.count} commits`);
  assert.ok(history.count > 28, `${history.count} commits`);
  const { oldest } = history;
  assert.is(oldest, 100 - history.count);
  assert.is(zxidsAfter(history, oldest - 1), null);
  assert.equal(zxidsAfter(history, oldest)?.length, history.count);
  assert.is(zxidsAfter(history, oldest)?.[0], oldest + 1);
});

t('the same at the bound of bytes, and a commit larger than the bound drops all before it', () => {
  const history = new CommitHistory({ historyBytes: 16_000 });
  for (let zxid = 1; zxid <= 100; zxid++) commit(history, zxid, 'y'.repeat(1000));
  assert.ok(history.bytes <= 18_000, `${history.bytes} bytes`);
  assert.ok(history.bytes > 13_000, `${history.bytes} bytes`);
  commit(history, 101, 'z'.repeat(20_000));
  assert.is(history.oldest, 101);
  assert.is(history.count, 0);
  commit(history, 102);
  assert.equal(zxidsAfter(history, 101), [102]);
});

t('reading in portions gives the same as reading at once', () => {
  const history = new CommitHistory({ historyCount: 160 });
  for (let zxid = 1; zxid <= 95; zxid++) commit(history, zxid);
  const zxids: number[] = [];
  for (let at = toZxid(3); ;) {
    const next = history.read(at, 7, ({ zxid }) => zxids.push(zxid));
    assert.ok(next !== null);
    if (next === at) break;
    at = next;
  }
  assert.equal(zxids, zxidsAfter(history, 3));
});

t('nothing is recorded until the tree is consistent', () => {
  const history = new CommitHistory();
  history.startAfter(toZxid(5));
  commit(history, 4);
  commit(history, 5);
  assert.is(history.count, 0);
  commit(history, 6);
  assert.is(zxidsAfter(history, 4), null);
  assert.equal(zxidsAfter(history, 5), [6]);
});

t('a zxid in the future returns no commits', () => {
  const history = new CommitHistory();
  commit(history, 1);
  assert.equal(zxidsAfter(history, 50), []);
});

t.run();
