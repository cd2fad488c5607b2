import { rmSync } from 'node:fs';
import { writeTxnBody, writeTxnHeader } from '../../../../../core/ensemble/jute/txn.ts';
import { batchOf } from '../../../../../core/ensemble/jute/txn-batch.ts';
import { DataTree } from '../../../../../core/ensemble/tree/data-tree.ts';
import { SnapshotWriter } from '../../../../../core/ensemble/tree/snapshot-writer.ts';
import { CompactedError, EnsembleError } from '../../../../../core/kit/errors.ts';
import { JuteWriter } from '../../../../../core/kit/jute-writer.ts';
import { epochOf, firstZxidOf, makeZxid, toEpoch, toZxid, type Zxid } from '../../../../../core/kit/zxid.ts';
import { HistoryReader, PastTrees } from '../../../../../runtime/ensemble/storage/history-reader.ts';
import type { StorageSettings } from '../../../../../runtime/ensemble/storage/storage-settings.ts';
import { type FileSystem, nodeFileSystem } from '../../../../../runtime/kit/files/file-system.ts';
import { LogCorruptionError } from '../../../../../runtime/kit/files/storage-errors.ts';
import { historyIn, ReplicaDirectory, TestReplica } from '../../../../support/storage.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { RandomTxns } from '../../../core/ensemble/tree/random-txns.ts';

const t = suite('storage/history-reader');
let directory = new ReplicaDirectory();
t.before.each(() => {
  directory.remove();
  directory = new ReplicaDirectory();
});
t.after(() => directory.remove());

/** Every znode with everything that clients can see, in the order of the paths. */
function content(tree: DataTree): string {
  const lines: string[] = [];
  const visit = (path: string): void => {
    const row = tree.find(path);
    const data = tree.data(row);
    const bytes = data === null ? 'null' : Buffer.from(data).toString('base64').slice(0, 40);
    lines.push([path, bytes, JSON.stringify(tree.stat(row)), JSON.stringify(tree.acl(row))].join(' '));
    for (const name of tree.childNames(row).sort()) visit(path === '/' ? `/${name}` : `${path}/${name}`);
  };
  visit('/');
  return lines.join('\n');
}

/** A replica that takes snapshots while it continues, and remembers all its states. */
class LivedReplica {
  readonly tree = new DataTree();
  /** By zxid. */
  readonly states = new Map<Zxid, string>([[toZxid(0), content(this.tree)]]);
  readonly #replica: TestReplica;
  readonly #source: RandomTxns;
  readonly #writer = new JuteWriter(1024);

  constructor(seed: number, settings: Partial<StorageSettings> = {}) {
    this.#replica = new TestReplica(directory, { settings });
    this.#source = new RandomTxns(this.tree, seed, 'legal');
  }

  get zxid(): Zxid {
    return this.tree.lastProcessedZxid;
  }

  async live(count: number): Promise<void> {
    for (let step = 0; step < count; step++) {
      const { header, txn } = this.#source.next();
      const writer = this.#writer.reset();
      writeTxnHeader(writer, header);
      writeTxnBody(writer, txn);
      this.#replica.storage.append(batchOf(header.zxid, writer.copy()));
      this.tree.apply(header, txn, false);
      this.states.set(header.zxid, content(this.tree));
    }
    this.#replica.storage.flush();
    await this.#replica.durableUpTo(this.zxid);
  }

  /** Takes a snapshot while `count` txns are applied. */
  async snapshotDuring(count: number): Promise<void> {
    const sink = this.#replica.storage.beginSnapshot(this.zxid);
    const writer = new SnapshotWriter(this.tree, 'file');
    for (let step = 0; step < count; step++) {
      const bytes = writer.next(200);
      if (bytes !== null) sink.write(bytes);
      await this.live(1);
    }
    for (let bytes = writer.next(1 << 16); bytes !== null; bytes = writer.next(1 << 16)) sink.write(bytes);
    assert.is(await new Promise((resolve) => sink.commit(resolve)), null);
  }

  beginEpoch(epoch: number): void {
    this.tree.lastProcessedZxid = firstZxidOf(toEpoch(epoch));
  }

  close(): Promise<void> {
    return this.#replica.storage.close();
  }
}

function readerOf(fileSystem: FileSystem = nodeFileSystem): HistoryReader {
  return new HistoryReader({ fileSystem, place: historyIn(directory.version2) });
}

t('every past state can be read, whatever happened while the snapshots were written', async () => {
  for (const snapshotCompression of ['none', 'gz'] as const) {
    directory.remove();
    directory = new ReplicaDirectory();
    const replica = new LivedReplica(snapshotCompression === 'gz' ? 2 : 1, { snapshotCompression });
    for (let round = 0; round < 3; round++) {
      await replica.live(60);
      await replica.snapshotDuring(15);
    }
    const reader = readerOf();
    const { oldestZxid } = reader.span(replica.zxid);
    let count = 0;
    // Backwards and forwards, to use both cached trees and snapshots.
    const zxids = [...replica.states.keys()].filter((zxid) => zxid >= oldestZxid);
    for (const zxid of [...zxids.toReversed().filter((each) => each % 7 === 0), ...zxids]) {
      assert.is(content(reader.treeAt(zxid, replica.zxid)), replica.states.get(zxid), `${snapshotCompression} ${zxid}`);
      count += 1;
    }
    assert.ok(count > 100, `${count} states`);
    await replica.close();
  }
});

t('a snapshot serves states from its completion on, and older ones are compacted', async () => {
  const replica = new LivedReplica(3, { autopurgeSnapRetainCount: 1 });
  await replica.live(50);
  await replica.snapshotDuring(20);
  await replica.live(10);
  const reader = readerOf();
  const { oldestZxid: complete, oldestTime, lastZxid } = reader.span(replica.zxid);
  assert.ok(complete > 50 && complete <= 70, `it began at 50 and was complete at ${complete}`);
  assert.equal([oldestTime, lastZxid], [1_700_000_000_000 + complete, replica.zxid]);
  const error = assert.throws(() => reader.treeAt(toZxid(complete - 1), replica.zxid), CompactedError);
  assert.ok(error instanceof CompactedError);
  assert.equal([error.code, error.oldestZxid, error.oldestTime], ['COMPACTED', complete, 1_700_000_000_000 + complete]);
  assert.throws(() => reader.zxidAt(1_700_000_000_000 + complete - 1, replica.zxid), CompactedError);
  assert.throws(() => reader.diff({ from: toZxid(1), to: replica.zxid, path: '/' }, replica.zxid), CompactedError);
  await replica.close();
});

t('uncommitted txns are not shown, and a future zxid is an error', async () => {
  const replica = new LivedReplica(4);
  await replica.live(40);
  const reader = readerOf();
  const committed = toZxid(30);
  assert.is(content(reader.treeAt(committed, committed)), replica.states.get(committed));
  const error = assert.throws(() => reader.treeAt(toZxid(31), committed), EnsembleError);
  assert.match(String(error), 'zxid 0x1f is in the future, the last one is 0x1e');
  assert.is(reader.zxidAt(Number.MAX_SAFE_INTEGER, committed), 30);
  await replica.close();
});

t('a time stands for the last txn up to then; before the first one the tree is empty', async () => {
  const replica = new LivedReplica(5);
  await replica.live(20);
  const reader = readerOf();
  assert.is(reader.zxidAt(1_700_000_000_007, replica.zxid), 7);
  assert.is(reader.zxidAt(1_699_999_999_999, replica.zxid), 0);
  assert.is(content(reader.treeAt(toZxid(0), replica.zxid)), content(new DataTree()));
  await replica.close();
});

t('a zxid between two epochs has the state of the last txn before it', async () => {
  const replica = new LivedReplica(6);
  replica.beginEpoch(1);
  await replica.live(30);
  const last = replica.zxid;
  const gap = makeZxid(1, 1000);
  replica.beginEpoch(2);
  assert.is(content(readerOf().treeAt(gap, replica.zxid)), replica.states.get(last), 'no txn of the new epoch yet');
  await replica.snapshotDuring(0);
  await replica.live(30);
  for (const reader of [readerOf(), readerOf()]) {
    assert.is(content(reader.treeAt(gap, replica.zxid)), replica.states.get(last));
    assert.is(content(reader.treeAt(firstZxidOf(toEpoch(2)), replica.zxid)), replica.states.get(last));
    assert.is(content(reader.treeAt(replica.zxid, replica.zxid)), content(replica.tree));
    assert.is(epochOf(replica.zxid), 2);
  }
  await replica.close();
});

t('a file that is purged during a read is no error: the rest of the history is read', async () => {
  const replica = new LivedReplica(7);
  for (let round = 0; round < 2; round++) {
    await replica.live(20);
    await replica.snapshotDuring(5);
  }
  await replica.live(5);
  for (const victim of ['snapshot.0', 'log.1']) {
    let isPurged = false;
    const purging: FileSystem = {
      ...nodeFileSystem,
      open(path, mode) {
        // Removed between the listing and the opening.
        if (path.endsWith(`/${victim}`)) {
          isPurged = true;
          rmSync(path, { force: true });
        }
        return nodeFileSystem.open(path, mode);
      },
    };
    const reader = readerOf(purging);
    assert.is(content(reader.treeAt(replica.zxid, replica.zxid)), content(replica.tree));
    // Everything that the log still has.
    assert.is(reader.blame('/nothing', null, replica.zxid).blame.exists, false);
    assert.is(isPurged, true, victim);
  }
  await replica.close();
});

t('a log that ends too early is an error, and not an older state', async () => {
  const replica = new LivedReplica(8);
  await replica.live(40);
  const last = replica.zxid;
  await replica.close();
  const log = directory.read('log.1');
  directory.write('log.1', log.subarray(0, log.length - 30));
  const error = assert.throws(() => readerOf().treeAt(last, last), LogCorruptionError);
  assert.match(String(error), /records between 0x\w+ and 0x28 are missing/);
});

t('an older snapshot replaces a damaged one', async () => {
  const replica = new LivedReplica(9);
  await replica.live(30);
  await replica.snapshotDuring(0);
  const name = `snapshot.${replica.zxid.toString(16)}`;
  await replica.live(10);
  const bytes = Buffer.from(directory.read(name));
  bytes[200] = (bytes[200] ?? 0) ^ 0xff;
  directory.write(name, bytes);
  assert.is(content(readerOf().treeAt(replica.zxid, replica.zxid)), content(replica.tree));
  await replica.close();
});

t('each row of a diff has the ACL that protects it: the current one, or the last one of a deleted znode', async () => {
  const replica = new LivedReplica(10);
  await replica.live(120);
  const from = toZxid(40);
  const rows = readerOf().diff({ from, to: replica.zxid, path: '/' }, replica.zxid);
  assert.ok(rows.length > 5);
  for (const { change, acl } of rows) {
    const row = replica.tree.find(change.path);
    if (change.type === 'deleted') assert.not.equal(acl, null, change.path);
    else assert.equal(acl, replica.tree.acl(row), change.path);
  }
  await replica.close();
});

t('the cache of trees drops the least recently used one', () => {
  const at = (zxid: number): DataTree => {
    const tree = new DataTree();
    tree.lastProcessedZxid = toZxid(zxid);
    return tree;
  };
  const trees = new PastTrees({ treesMax: 2 });
  for (const zxid of [10, 20, 30]) trees.keep(at(zxid));
  assert.is(trees.size, 2);
  assert.is(trees.take(toZxid(15), toZxid(0)), undefined, '10 was dropped');
  assert.is(trees.take(toZxid(25), toZxid(21)), undefined, 'older than the snapshot');
  assert.is(trees.take(toZxid(25), toZxid(0))?.lastProcessedZxid, 20);
  const small = new PastTrees({ bytesMax: 1 });
  for (const zxid of [1, 2]) small.keep(at(zxid));
  assert.is(small.size, 1, 'the newest one stays, however large');
});

t('blame covers the txns that the log still has', async () => {
  const replica = new TestReplica(directory);
  await replica.log(1, 20);
  const { blame } = readerOf().blame('/n7', null, toZxid(20));
  assert.equal([blame.created?.zxid, blame.created?.cxid, blame.created?.time], [7, 7, 1007]);
  assert.is(readerOf().blame('/n7', null, toZxid(6)).blame.created, null, 'not after the last txn to show');
  await replica.storage.close();
});

t.run();
