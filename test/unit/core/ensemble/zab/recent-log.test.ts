import { batchOf } from '../../../../../core/ensemble/jute/txn-batch.ts';
import type { LogEntry } from '../../../../../core/ensemble/zab/peer.ts';
import { RecentLog } from '../../../../../core/ensemble/zab/recent-log.ts';
import { ZXID_ZERO, type Zxid } from '../../../../../core/kit/zxid.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { entriesOf } from '../../../../support/txn-entries.ts';
import { zxid } from './driver.ts';

const recentLog = suite('zab/recent-log');

const GENEROUS = { count: 500, bytes: 1_000_000 };

function entry(text: string, size = 1): LogEntry {
  return { zxid: zxid(text), entry: Buffer.alloc(size) };
}

function list(log: RecentLog, after = '0:0', limit = '9:9'): string[] {
  return log
    .between(zxid(after), zxid(limit))
    .flatMap(entriesOf)
    .map((found) => `${Math.floor(found.zxid / 2 ** 32)}:${found.zxid % 2 ** 32}`);
}

recentLog('begins before its first entry if the zxid before that is known, else with it', () => {
  assert.is(new RecentLog([entry('1:3'), entry('1:4')], zxid('1:4'), GENEROUS).baseZxid, zxid('1:2'));
  assert.is(new RecentLog([entry('2:1'), entry('2:2')], zxid('2:2'), GENEROUS).baseZxid, zxid('2:1'));
  assert.is(new RecentLog([], zxid('2:2'), GENEROUS).baseZxid, zxid('2:2'));
});

recentLog('refuses entries that do not end where the log ends', () => {
  assert.throws(() => new RecentLog([entry('1:3')], zxid('1:4'), GENEROUS), /ends where the log ends/);
});

recentLog('drops the oldest beyond its count, but only committed ones', () => {
  const log = new RecentLog([], ZXID_ZERO, { count: 2, bytes: 1000 });
  for (const text of ['1:1', '1:2', '1:3', '1:4']) log.append(batchOf(zxid(text), Buffer.alloc(1)));
  log.trim(zxid('1:1'));
  assert.equal(list(log), ['1:2', '1:3', '1:4']);
  log.trim(zxid('1:4'));
  assert.equal(list(log), ['1:3', '1:4']);
  assert.is(log.baseZxid, zxid('1:2'));
});

recentLog('drops the oldest beyond its bytes', () => {
  const log = new RecentLog([], ZXID_ZERO, { count: 500, bytes: 50 });
  for (const text of ['1:1', '1:2', '1:3']) log.append(batchOf(zxid(text), Buffer.alloc(10)));
  log.trim(zxid('1:3'));
  assert.equal(list(log), ['1:2', '1:3']);
});

recentLog('drops, lists and truncates single txns of a batch', () => {
  const log = new RecentLog([], ZXID_ZERO, { count: 4, bytes: 1000 });
  log.append(batchOf(zxid('1:1'), ...[1, 2, 3, 4].map((size) => Buffer.alloc(size))));
  log.append(batchOf(zxid('1:5'), ...[5, 6].map((size) => Buffer.alloc(size))));
  log.trim(zxid('1:6'));
  assert.equal([log.baseZxid, log.length], [zxid('1:2'), 4]);
  assert.not(log.holds(zxid('1:1')));
  assert.equal(list(log, '1:3', '1:5'), ['1:4', '1:5']);
  log.truncateAfter(zxid('1:5'));
  const sizes = log
    .between(ZXID_ZERO, zxid('9:9'))
    .flatMap(entriesOf)
    .map(({ entry }) => entry.length);
  assert.equal(sizes, [3, 4, 5]);
  assert.equal([log.lastZxid, log.length], [zxid('1:5'), 3]);
});

recentLog('a truncation below the range in memory leaves only its zxid', () => {
  const log = new RecentLog([entry('1:3'), entry('1:4')], zxid('1:4'), GENEROUS);
  log.truncateAfter(zxid('1:1'));
  assert.is(log.lastZxid, zxid('1:1'));
  assert.is(log.length, 0);
});

// Compared with a plain array, for every truncation and every lookup.
recentLog('finds, truncates and lists like a plain array', () => {
  const texts = ['1:2', '1:3', '3:1', '3:2', '4:1'];
  const asked = ['1:1', '1:2', '1:3', '1:9', '2:0', '3:1', '3:2', '3:7', '4:1', '5:1'];
  for (const cut of ['9:9', ...texts]) {
    const log = new RecentLog(
      texts.map((text) => entry(text)),
      zxid('4:1'),
      GENEROUS,
    );
    log.truncateAfter(zxid(cut));
    const left = texts.map(zxid).filter((found) => found <= zxid(cut));
    assert.is(log.lastZxid, left.at(-1));
    for (const text of asked) {
      const at = zxid(text);
      const held: readonly Zxid[] = [zxid('1:1'), ...left];
      assert.is(log.holds(at), held.includes(at), `holds ${text} after a cut at ${cut}`);
      assert.is(
        log.floor(at),
        held.findLast((found) => found <= at),
        `floor of ${text} after a cut at ${cut}`,
      );
      assert.equal(
        log
          .between(at, zxid('9:9'))
          .flatMap(entriesOf)
          .map((found) => found.zxid),
        left.filter((found) => found > at),
      );
    }
  }
});

recentLog.run();
