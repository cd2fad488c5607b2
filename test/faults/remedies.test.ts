/**
 * Advice is tested. Each case harms a sound data directory, reads what `verify`, `doctor` or a refused start advises, does exactly
 * that, and ends with a pipeline that runs and has its state. Accepted losses are in damaged-state.test.ts.
 */

import { existsSync, mkdirSync, readFileSync, renameSync, truncateSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { basename } from 'node:path';
import { completeEvent } from '../../core/events/envelope/envelope.ts';
import { encodeRecord } from '../../core/events/log/journal-record.ts';
import { decodeCheckpoint, encodeCheckpoint } from '../../core/events/log/partition/segment-checkpoint.ts';
import { JuteWriter } from '../../core/kit/jute-writer.ts';
import { type Layout, SEGMENT, Shop } from '../support/damaged-shop.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('faults/remedies');
const directory = makeTemporaryDirectory('remedies');
const shop = new Shop(`${directory.path}/shop`);
t.after.each(() => shop.stop());
t.after(() => directory.remove());

const ONE: Layout = { replicas: 1 };
const THREE: Layout = { replicas: 3 };
const APART: Layout = { replicas: 3, hasLogDir: true };
const STATE = 'data/events/keep.state/0';
const SECRET = 'data/threadkeeper.session-secret';
const FOREIGN_TOPIC = 'version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ\n';

const write = (path: string, content: string | Buffer): void => writeFileSync(shop.at(path), content);
const move = (from: string, to: string): void => renameSync(shop.at(from), shop.at(to));
const restore = (): void => shop.copy('nightly', 'data');
const damageLog = (replica: string): void => shop.flip(shop.historyFile(replica, 'log.'), 'keep.state');

async function verifySays(advice: string | RegExp, level: 'damage' | 'note' = 'damage', folder = 'data') {
  const { exitCode, stdout } = await shop.verify(folder);
  assert.match(stdout, advice);
  assert.is(exitCode, level === 'damage' ? 1 : 0, stdout);
}

async function doctor(ensemble: object = {}) {
  write('doctor.json', JSON.stringify({ ensemble: { ...shop.ensemble, ...ensemble } }));
  return await shop.type('doctor', shop.at('doctor.json'));
}

/** `doctor` must foresee the refusal. It passes only beside a running process. */
async function startSays(advice: RegExp, { doctorExitCode = 1 } = {}): Promise<void> {
  const { exitCode, stdout } = await doctor();
  assert.match(stdout, advice);
  assert.is(exitCode, doctorExitCode);
  await assert.rejects(() => shop.start(), advice);
}

/** @param follow  may start the process itself, and then returns `running` */
function remedy(claim: string, layout: Layout, follow: () => Promise<unknown>): void {
  t(claim, async () => {
    await shop.reset(layout);
    if ((await follow()) !== 'running') await shop.start();
    assert.equal([await shop.get('ada'), await shop.get('cy')], ['current', 'last']);
    assert.is((await shop.runtime.status()).damaged, undefined);
    await shop.stop();
    const { exitCode, stdout } = await shop.verify();
    assert.is(exitCode, 0, stdout);
  });
}

remedy('lost records: restore a backup', ONE, async () => {
  shop.flip(`${STATE}/${SEGMENT}`, 'current');
  await verifySays(/are lost\n +restore the data directory from a backup/);
  restore();
});

remedy('files that a start rebuilds are no damage', ONE, async () => {
  for (const name of ['partition.metadata', 'leader-epoch-checkpoint', 'synced-end', 'clean-shutdown']) {
    write(`${STATE}/${name}`, '');
  }
  for (const name of ['segment-checkpoint', 'accepted-losses']) write(`${STATE}/${name}`, 'noise');
  await verifySays(/partition\.metadata\n.*\n +no record is lost: the next start rebuilds it/, 'note');
  await shop.start();
  await shop.get('ada');
  assert.equal(
    readFileSync(shop.at(`${STATE}/partition.metadata`)),
    readFileSync(shop.at('sound/events/keep.state/0/partition.metadata')),
  );
  return 'running';
});

remedy('metadata of another topic: remove the file', ONE, async () => {
  write(`${STATE}/partition.metadata`, FOREIGN_TOPIC);
  await verifySays('if the folder belongs to this topic, remove this file');
  shop.remove(`${STATE}/partition.metadata`);
});

remedy('the folder of another topic: move it away, and put the missing one back', ONE, async () => {
  shop.copy('data/events/in/0', STATE);
  await verifySays('if not, move the folder away');
  move(STATE, 'away');
  await verifySays(/the folder is missing.*\n +put it back/);
  shop.copy('sound/events/keep.state/0', STATE);
});

remedy('a missing partition: restore a backup', ONE, async () => {
  shop.remove(STATE);
  await verifySays(/the folder is missing.*\n.*or restore the data directory from a backup/);
  restore();
});

remedy('a missing partition: remove its note, and seek', ONE, async () => {
  shop.remove('data/events/in/0');
  await verifySays(/remove \S+@partitions\/in\/0 to begin at offset 0 again.*events seek/);
  shop.remove('data/events/@partitions/in/0');
  await shop.start();
  assert.is((await shop.ask('events', 'seek', 'keep', 'in', '--to', 'start')).exitCode, 0);
  return 'running';
});

remedy('an index of an earlier release that lacks an aborted transaction: remove the snapshots', ONE, async () => {
  await shop.start();
  const aborted = completeEvent(
    { type: 'set', partitionkey: 'ada', data: 'aborted' },
    { id: '1', source: '/test', time: new Date(0).toISOString() },
  );
  const topic = await (await shop.runtime.eventLog()).openTopic('in');
  await shop.runtime.pipelines.pause('keep');
  await (await topic.prepare([aborted], new AbortController().signal)).aborted();
  await eventually(async () => (await topic.partition(0).latestEnd()) === 7);
  await shop.stop();
  const folder = 'data/events/in/0';
  shop.remove(`${folder}/${SEGMENT.replace('log', 'txnindex')}`);
  const closed = decodeCheckpoint(readFileSync(shop.at(`${folder}/clean-shutdown`)));
  assert.ok(closed);
  const segments = closed.segments.map(({ abortedChecksum: _, indexChecksum: __, ...facts }) => facts);
  write(`${folder}/clean-shutdown`, encodeCheckpoint({ ...closed, segments }));
  await verifySays("remove the partition's .snapshot files");
  shop.remove(`${folder}/${'7'.padStart(20, '0')}.snapshot`);
  await shop.start();
  await shop.runtime.pipelines.resume('keep');
  return 'running';
});

/** As after a kill: the state's segment is open, and a journal has its batches in `copies` records. */
function leaveJournal(copies: number): string {
  shop.remove(`${STATE}/clean-shutdown`);
  shop.remove(`${STATE}/${'10'.padStart(20, '0')}.snapshot`);
  const bytes = readFileSync(shop.at(`${STATE}/${SEGMENT}`));
  const piece = { topic: 'keep.state', partition: 0, baseOffset: 0, position: 0, size: bytes.length };
  const record = encodeRecord(new JuteWriter(), [piece], (_, target) => bytes.copy(target));
  mkdirSync(shop.at('data/events/@journal'), { recursive: true });
  write('data/events/@journal/1.left.1.journal', Buffer.concat(Array(copies).fill(record)));
  return 'data/events/@journal/1.left.1.journal';
}

remedy('a damaged journal: start as it is, and remove what is put aside', ONE, async () => {
  const journal = leaveJournal(2);
  shop.flip(journal, 'current');
  await verifySays('start as it is: the segments have the same events');
  await shop.start();
  await shop.stop();
  await verifySays('remove it once you no longer need it', 'note');
  shop.remove(`${journal}.damaged`);
});

remedy('an unfinished journal, and batches that the journal brings back, are no damage', ONE, async () => {
  const journal = leaveJournal(2);
  truncateSync(shop.at(journal), readFileSync(shop.at(journal)).length - 10);
  shop.flip(`${STATE}/${SEGMENT}`, 'current');
  await verifySays(/unfinished write[\s\S]*brings them back from the journal/, 'note');
});

remedy('a file that cannot be checked: fix it, and verify again', ONE, async () => {
  shop.remove(`${STATE}/leader-epoch-checkpoint`);
  mkdirSync(shop.at(`${STATE}/leader-epoch-checkpoint`));
  await verifySays(/EISDIR.*\n +check the permissions and the disk, then verify again/);
  shop.remove(`${STATE}/leader-epoch-checkpoint`);
});

remedy('one replica of three is damaged: start as it is', THREE, async () => {
  damageLog('data/2');
  await verifySays('start as it is: the replica gets the history from the others');
});

remedy('one replica of three has a foreign file: move its folders out', APART, async () => {
  shop.flip(shop.historyFile('logs/2', 'log.'), 0);
  await verifySays(/move \S+data\/2 and \S+logs\/2 out of the data directory, and start/);
  move('data/2', 'away');
  move('logs/2', 'logs-away');
});

remedy('one replica is damaged while another has not caught up: restore a backup', THREE, async () => {
  damageLog('data/2');
  write('data/3/resync', '1');
  await verifySays('restore the data directory from a backup: too few replicas are whole');
  restore();
});

remedy('two replicas of three are damaged: restore their folders', THREE, async () => {
  for (const replica of ['data/1', 'data/3']) damageLog(replica);
  await assert.rejects(() => shop.start(), /restore \S+data\/1, \S+data\/3 from a backup/);
  for (const replica of ['1', '3']) shop.copy(`nightly/${replica}`, `data/${replica}`);
});

remedy('the only replica is damaged: restore a backup', ONE, async () => {
  damageLog('data');
  await verifySays('restore the data directory from a backup');
  restore();
});

remedy('a snapshot that no start needs is damaged: remove it', ONE, async () => {
  const sound = shop.historyFile('data', 'snapshot.');
  write('data/version-2/snapshot.100000002', readFileSync(shop.at(sound)).subarray(0, 40));
  await verifySays(/snapshot\.100000002\n.*\n +remove it: the replica starts without it/);
  shop.remove('data/version-2/snapshot.100000002');
});

for (const [layout, path] of [
  [ONE, 'data/myid'],
  [THREE, 'data/2/myid'],
] as const) {
  remedy(`an empty ${path} is no damage, and is written again`, layout, async () => {
    write(path, layout === ONE ? '' : '\0\0');
    await verifySays('no damage', 'note');
    await shop.start();
    assert.is(readFileSync(shop.at(path), 'utf8'), layout === ONE ? '1\n' : '2\n');
    return 'running';
  });

  remedy(`a wrong ${path}: remove it`, layout, async () => {
    write(path, 'q\n');
    await verifySays('remove its myid');
    await startSays(/remove its myid/);
    shop.remove(path);
  });
}

for (const step of ['restore', 'remove'] as const) {
  remedy(`a damaged session secret: ${step} it`, ONE, async () => {
    write(SECRET, 'noise');
    await verifySays('restore it, or remove it');
    await startSays(/restore it, or remove it/);
    if (step === 'remove') shop.remove(SECRET);
    else write(SECRET, JSON.stringify({ version: 1, madeAtMs: 0, key: '0'.repeat(64) }));
  });
}

remedy('a single server as an ensemble: set one replica', ONE, async () => {
  shop.layout = THREE;
  await startSays(/set ensemble\.replicas \(--replicas\) to 1/);
  shop.layout = ONE;
});

remedy('a single server as an ensemble: copy version-2 to each replica', ONE, async () => {
  shop.layout = THREE;
  await startSays(/first copy version-2 to the directory of each replica .*, and move the old one away/);
  for (const replica of [1, 2, 3]) shop.copy('data/version-2', `data/${replica}/version-2`);
  move('data/version-2', 'away');
});

remedy('two replicas of three are gone: copy version-2 to each', THREE, async () => {
  shop.remove('data/1', 'data/2');
  await startSays(/first copy its version-2 to the directory of each replica/);
  for (const replica of [1, 2]) shop.copy('data/3/version-2', `data/${replica}/version-2`);
});

remedy('too many new replicas, and later too few: go by the step that is named', THREE, async () => {
  shop.layout = { replicas: 7 };
  await startSays(/first start at most 5 replicas/);
  shop.layout = { replicas: 5 };
  await shop.start();
  assert.is(await shop.get('ada'), 'current');
  await eventually(() => ['4', '5'].every((replica) => !existsSync(shop.at(`data/${replica}/resync`))));
  await shop.stop();
  shop.layout = THREE;
  await startSays(/first start at least 4 replicas/);
  shop.layout = { replicas: 4 };
});

remedy(
  'a backup with dataLogDir: move logs and snapshots to where they belong',
  { ...ONE, hasLogDir: true },
  async () => {
    restore();
    shop.remove('logs');
    mkdirSync(shop.at('logs/version-2'), { recursive: true });
    const [log, snapshot] = [shop.historyFile('data', 'log.'), shop.historyFile('data', 'snapshot.')];
    await startSays(/txn logs belong in \S+logs\/version-2: move it there/);
    for (const path of [log, snapshot]) move(path, `logs/version-2/${basename(path)}`);
    await startSays(/snapshots belong in \S+data\/version-2: move it there/);
    move(`logs/version-2/${basename(snapshot)}`, snapshot);
  },
);

for (const step of ['copy it again', 'remove threadkeeper.backup']) {
  remedy(`an incomplete copy of a backup: ${step}`, ONE, async () => {
    restore();
    shop.remove(`${STATE}/partition.metadata`);
    await startSays(new RegExp(`incomplete copy of a backup .*${step}`));
    if (step === 'copy it again') restore();
    else shop.remove('data/threadkeeper.backup');
  });
}

async function backUpAndRestore(folder: string): Promise<void> {
  await shop.start();
  assert.is((await shop.ask('backup', shop.at(folder))).exitCode, 0);
  await shop.stop();
  await verifySays(/^\d+ files.*no damage/, 'note', folder);
  shop.copy(folder, 'data');
}

remedy('an unfinished first backup: run it again', ONE, async () => {
  mkdirSync(shop.at('first/backup.partial'), { recursive: true });
  await assert.rejects(() => shop.start({ dataDir: shop.at('first') }), /run threadkeeper backup again/);
  await backUpAndRestore('first');
});

remedy('an unfinished later backup is no damage: run it again', ONE, async () => {
  mkdirSync(shop.at('nightly/backup.partial'));
  await verifySays(/still holds the one before\n +run the backup again/, 'note', 'nightly');
  await backUpAndRestore('nightly');
});

remedy('a backup that was interrupted in its last step: start on it', ONE, async () => {
  restore();
  mkdirSync(shop.at('data/backup.partial'));
  move('data/threadkeeper.backup', 'data/backup.partial/manifest');
  const { exitCode, stderr } = await shop.verify();
  assert.is(exitCode, 2);
  assert.match(stderr, 'or a start on it, completes that step');
});

remedy('a backup that lacks a file: take a new one into an empty folder', ONE, async () => {
  shop.remove(`nightly/events/keep.state/0/${SEGMENT}`);
  await verifySays('take a new backup into an empty folder', 'damage', 'nightly');
  await backUpAndRestore('new');
});

remedy('a directory with other files: choose another one', ONE, async () => {
  move('data', 'ours');
  mkdirSync(shop.at('data'));
  write('data/thesis.txt', 'four years of work');
  await startSays(/it holds other files .*: choose another directory/);
  shop.copy('ours', 'data');
});

remedy('a port in use: choose another one, or stop its process', ONE, async () => {
  const [clientPort = 0] = await findFreePorts(1);
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(clientPort, '127.0.0.1', resolve));
  try {
    assert.match(
      (await doctor({ clientPort })).stdout,
      /stop the process that uses the port .*, or choose another port/,
    );
    await assert.rejects(() => shop.start({ clientPort }), /in use/);
    await shop.start();
    assert.is(await shop.get('ada'), 'current');
    await shop.stop();
  } finally {
    await new Promise((resolve) => server.close(resolve));
  }
  await shop.start({ clientPort });
  return 'running';
});

remedy('a directory in use: end its process; verify a backup meanwhile', ONE, async () => {
  const other = await startThreadkeeper([
    '--no-pipelines',
    '--replicas',
    '1',
    '--client-port',
    '0',
    '--data-dir',
    shop.at('data'),
  ]);
  try {
    await startSays(new RegExp(`in use by process ${other.pid}`), { doctorExitCode: 0 });
    assert.match((await shop.verify()).stderr, 'verify a backup of it');
    assert.is(
      (await shop.type('backup', shop.at('nightly'), '--client-port', String(other.clientPorts[0]))).exitCode,
      0,
    );
    await verifySays('no damage', 'note', 'nightly');
  } finally {
    await other.kill9();
  }
});

t.run();
