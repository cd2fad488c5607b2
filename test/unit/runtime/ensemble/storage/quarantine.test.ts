import { existsSync, mkdirSync, readdirSync, renameSync, unlinkSync, writeFileSync } from 'node:fs';
import { toEpoch } from '../../../../../core/kit/zxid.ts';
import { quarantine } from '../../../../../runtime/ensemble/storage/quarantine.ts';
import { nodeFileSystem } from '../../../../../runtime/kit/files/file-system.ts';
import { isDamage } from '../../../../../runtime/kit/files/storage-errors.ts';
import { ReplicaDirectory, TestReplica } from '../../../../support/storage.ts';
import { assert, suite } from '../../../../support/suite.ts';

const resync = suite('storage/quarantine');
let directory = new ReplicaDirectory();
resync.before.each(async () => {
  directory.remove();
  directory = new ReplicaDirectory();
  const replica = new TestReplica(directory);
  replica.storage.saveAcceptedEpoch(toEpoch(4));
  replica.storage.saveCurrentEpoch(toEpoch(3));
  await replica.log(1, 5);
  await replica.storage.close();
});
resync.after(() => directory.remove());

function place() {
  return { fileSystem: nodeFileSystem, replicaPath: directory.path, logPath: directory.path };
}

resync('a damaged history is moved aside, and the replica starts empty and without a vote', () => {
  const bytes = directory.read('log.1');
  bytes[60] = (bytes[60] ?? 0) ^ 1;
  directory.write('log.1', bytes);
  const error = assert.throws(() => new TestReplica(directory));
  assert.ok(isDamage(error));
  assert.is(quarantine(place()), `${directory.version2}.damaged-1`);
  const { storage, state } = new TestReplica(directory);
  assert.not.ok(storage.mayVote);
  assert.is(state.lastZxid, 0);
  assert.equal(readdirSync(`${directory.version2}.damaged-1`).sort(), [
    'acceptedEpoch',
    'currentEpoch',
    'log.1',
    'snapshot.0',
  ]);
});

resync('keeps acceptedEpoch, but not currentEpoch', () => {
  quarantine(place());
  const { state } = new TestReplica(directory);
  assert.is(state.acceptedEpoch, 4);
  assert.is(state.currentEpoch, 0);
});

resync('may vote again only after completeResync, however often it is restarted', async () => {
  quarantine(place());
  const replica = new TestReplica(directory);
  await replica.log(1, 5);
  await replica.storage.close();
  const restarted = new TestReplica(directory);
  assert.not.ok(restarted.storage.mayVote);
  restarted.storage.completeResync();
  assert.ok(restarted.storage.mayVote);
  assert.ok(new TestReplica(directory).storage.mayVote);
});

resync('can be repeated after a crash at any step', () => {
  // After the mark: version-2 is still the damaged one.
  writeFileSync(`${directory.path}/resync`, '4');
  assert.not.ok(new TestReplica(directory).storage.mayVote);
  // After the move: there is no version-2.
  renameSync(directory.version2, `${directory.version2}.damaged-1`);
  const moved = new TestReplica(directory);
  assert.not.ok(moved.storage.mayVote);
  assert.is(moved.state.acceptedEpoch, 4);
  // After version-2 was made, before it got its epoch.
  unlinkSync(directory.file('acceptedEpoch'));
  assert.is(new TestReplica(directory).state.acceptedEpoch, 4);
  assert.is(quarantine(place()), `${directory.version2}.damaged-2`);
});

resync('works with an unreadable acceptedEpoch, because the mark is enough', () => {
  directory.write('acceptedEpoch', '\u0000\u0000');
  quarantine(place());
  const { storage, state } = new TestReplica(directory);
  assert.not.ok(storage.mayVote);
  assert.is(state.acceptedEpoch, 0);
  assert.ok(existsSync(`${directory.path}/resync`));
});

resync('an undamaged replica votes', () => {
  assert.ok(new TestReplica(directory).storage.mayVote);
  mkdirSync(`${directory.version2}.damaged-1`);
  assert.ok(new TestReplica(directory).storage.mayVote, 'an earlier quarantine does not matter');
});

resync.run();
